/** Makes one file unusable for the code in this process, on any system and under any account. @module */
import { join } from "@std/path";
import { imitate } from "./imitated_system.ts";

/** The columns of a table of faults. */
export const FILE_FAULTS = ["missing", "empty", "denied", "EIO on opening", "EIO on reading"] as const;
export type FileFault = typeof FILE_FAULTS[number] | "EIO on stat" | "EMFILE";

const ERRORS = {
  EACCES: () => new Deno.errors.PermissionDenied("Permission denied (os error 13)"),
  EIO: () => new Error("Input/output error (os error 5)"),
  EMFILE: () => new Error("Too many open files (os error 24)"),
};

const READERS = [
  "readFile",
  "readFileSync",
  "readTextFile",
  "readTextFileSync",
  "readDir",
  "readDirSync",
] as const;
const OPENERS = ["open", "openSync"] as const;
const STATS = ["stat", "statSync", "lstat", "lstatSync"] as const;
type Call = typeof READERS[number] | typeof OPENERS[number] | typeof STATS[number];

/** Whether the call with this index fails. Only calls that the fault affects are counted. */
export type Timing = (index: number) => boolean;

/** Removes or empties the file for good, or makes calls on it fail until the result is disposed of. */
export function spoil(path: string, fault: FileFault, fails: Timing = () => true): Disposable {
  if (fault === "missing") Deno.removeSync(path, { recursive: true });
  if (fault === "empty") empty(path);
  if (fault === "missing" || fault === "empty") return new DisposableStack();
  const code = fault === "denied" ? "EACCES" : fault === "EMFILE" ? fault : "EIO";
  let count = 0;
  const strike = (): void => {
    if (fails(count++)) throw Object.assign(ERRORS[code](), { code });
  };
  const before = <T>(call: () => T): T => (strike(), call());
  if (fault === "EIO on stat") return imitate(Deno.build.os, around(path, STATS, before));
  const withBadReads = (file: Deno.FsFile): Deno.FsFile => {
    const readSync = file.readSync.bind(file);
    return Object.assign(file, { readSync: (buffer: Uint8Array) => before(() => readSync(buffer)) });
  };
  const open = (call: () => unknown): unknown => {
    if (fault !== "EIO on reading") return before(call);
    const opened = call() as Deno.FsFile | Promise<Deno.FsFile>;
    return opened instanceof Promise ? opened.then(withBadReads) : withBadReads(opened);
  };
  return imitate(Deno.build.os, { ...around(path, READERS, before), ...around(path, OPENERS, open) });
}

function empty(path: string): void {
  if (Deno.statSync(path).isFile) return Deno.truncateSync(path);
  for (const { name } of [...Deno.readDirSync(path)]) Deno.removeSync(join(path, name), { recursive: true });
}

/** Stand-ins for functions of `Deno` that pass their calls on `path` through `wrap`. */
function around(path: string, names: readonly Call[], wrap: (call: () => unknown) => unknown): object {
  return Object.fromEntries(names.map((name) => {
    const real = Deno[name] as (...args: unknown[]) => unknown;
    const standIn = (...args: unknown[]): unknown =>
      args[0] === path ? wrap(() => real(...args)) : real(...args);
    if (name.endsWith("Sync")) return [name, standIn];
    if (name !== "readDir") return [name, (...args: unknown[]) => Promise.try(standIn, ...args)];
    return [name, async function* (directory: string): AsyncGenerator<unknown> {
      yield* standIn(directory) as AsyncIterable<unknown>;
    }];
  }));
}
