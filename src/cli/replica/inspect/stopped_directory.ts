/**
 * The data directory of a stopped replica, for `verify` and `dump`. While the directory is open, no replica
 * can use it, unless the directory has no lock file.
 * @module
 */
import { join } from "@std/path";
import { codeOf, isOfNetworkDisk, reasonOf, writeRefusedMend } from "../../../host/disk_error.ts";
import { checkpointName, checkpointNumbers } from "../../../storage/recovery/checkpoint.ts";
import { IDENTITY_FILES, LOCK_FILE, type Owner } from "../../../storage/identity.ts";
import { readOwners } from "../../../storage/recovery/inspection.ts";
import { MANIFEST } from "../../../storage/manifest.ts";
import { tableName, tableNumbers } from "../../../storage/table/table_writer.ts";
import { logNumbers } from "../../../storage/log/wal.ts";
import { FAIL_EXIT, failing, type Finding } from "../finding.ts";
import { ReadOnlyDisk } from "../../../host/read_only_disk.ts";

/** Maximum number of file names listed in a message. */
const NAMES_SHOWN = 3;

/** Thrown if a directory cannot be inspected. */
export class InspectionRefusedError extends Error {
  override readonly name = "InspectionRefusedError";
  readonly finding: Finding;

  constructor(text: string, mend: string, exit: number) {
    super(text);
    this.finding = failing("data", text, mend, exit);
  }
}

/** An open directory. Disposing releases its lock. */
export class StoppedDirectory implements Disposable {
  readonly path: string;
  readonly disk: ReadOnlyDisk;
  /** The names of all files. */
  readonly names: readonly string[];
  readonly #lock: Deno.FsFile | undefined;

  private constructor(path: string, names: readonly string[], lock: Deno.FsFile | undefined) {
    this.path = path;
    this.disk = new ReadOnlyDisk(path);
    this.names = names;
    this.#lock = lock;
  }

  /**
   * Opens and locks a directory. Throws `InspectionRefusedError` if it is in use, unreadable, or not a data
   * directory.
   */
  static async open(path: string): Promise<StoppedDirectory> {
    try {
      // Check for a directory explicitly, because operating systems give different errors for listing a regular
      // file.
      if (!(await Deno.stat(path)).isDirectory) throw new Deno.errors.NotADirectory();
      const names = await new ReadOnlyDisk(path).list();
      requireStore(path, names);
      return new StoppedDirectory(path, names, await lock(path, names));
    } catch (cause) {
      throw refusalOf(cause, path);
    }
  }

  /** Size of all tables and checkpoints. */
  async dataBytes(): Promise<number> {
    const files = [
      ...tableNumbers(this.names).map(tableName),
      ...checkpointNumbers(this.names).map(checkpointName),
    ];
    const stats = await Promise.all(files.map((name) => Deno.stat(join(this.path, name))));
    return stats.reduce((sum, { size }) => sum + size, 0);
  }

  [Symbol.dispose](): void {
    this.#lock?.close();
  }
}

/** Converts an operating system error to `InspectionRefusedError`. Returns other errors unchanged. */
export function refusalOf(cause: unknown, path: string): unknown {
  const another = "specify the data directory of a replica with --data DIR";
  if (cause instanceof Deno.errors.NotFound) {
    return new InspectionRefusedError(`${path} does not exist`, another, FAIL_EXIT.change);
  }
  if (cause instanceof Deno.errors.NotADirectory) {
    return new InspectionRefusedError(`${path} is not a directory`, another, FAIL_EXIT.change);
  }
  if (cause instanceof InspectionRefusedError || codeOf(cause) === undefined) return cause;
  const mend = mendOf(cause) ?? another;
  return new InspectionRefusedError(`${path} cannot be read: ${reasonOf(cause)}`, mend, FAIL_EXIT.change);
}

/** The fix for an error that is not caused by a wrong path; undefined if no fix is known. */
function mendOf(cause: unknown): string | undefined {
  if (cause instanceof Deno.errors.PermissionDenied) {
    return "run this command as the user who runs the replica";
  }
  return isOfNetworkDisk(cause) ? writeRefusedMend(cause) : undefined;
}

/** Throws if the directory contains no replica files. Ignores `LOCK`, which other databases also create. */
function requireStore(path: string, names: readonly string[]): void {
  const own = [MANIFEST, ...IDENTITY_FILES];
  const numbered = [logNumbers, tableNumbers, checkpointNumbers];
  if (names.some((name) => own.includes(name)) || numbered.some((numbers) => numbers(names).length > 0)) {
    return;
  }
  const others = names.toSorted().slice(0, NAMES_SHOWN).join(", ");
  const more = names.length > NAMES_SHOWN ? ", …" : "";
  const text = names.length === 0
    ? `${path} has no files, so it is not the data directory of a replica`
    : `${path} is not the data directory of a replica: it has ${others}${more}`;
  throw new InspectionRefusedError(text, "specify another directory with --data DIR", FAIL_EXIT.change);
}

/**
 * Locks the directory until the returned file is closed. If there is no lock file, no replica is using the
 * directory; the function then takes no lock and returns undefined.
 */
async function lock(path: string, names: readonly string[]): Promise<Deno.FsFile | undefined> {
  if (!names.includes(LOCK_FILE)) return undefined;
  const file = await Deno.open(join(path, LOCK_FILE), { read: true });
  // The lock is shared. Why: several checks can run at the same time.
  // deno-lint-ignore no-boolean-literal-for-arguments
  if (await file.tryLock(false)) return file;
  const holder = await holderOf(file);
  file.close();
  const owner = await ownerIn(path, names);
  const replica = owner === undefined ? "a running replica" : `${owner.id} of cluster ${owner.cluster}`;
  const process = holder === undefined ? "" : ` (process ${holder})`;
  throw new InspectionRefusedError(
    `${path} is in use by ${replica}${process}`,
    "stop it first",
    FAIL_EXIT.passes,
  );
}

async function ownerIn(path: string, names: readonly string[]): Promise<Owner | undefined> {
  const owners = await readOwners(new ReadOnlyDisk(path), names);
  return owners.values().find((owner) => owner.ok)?.value;
}

/** The id of the process that has locked a file; undefined if unknown. */
async function holderOf(file: Deno.FsFile): Promise<number | undefined> {
  try {
    const { dev, ino } = await file.stat();
    return lockHolder(await Deno.readTextFile("/proc/locks"), { dev, ino });
  } catch {
    // Leave the holder unknown: only Linux has `/proc/locks`, and a container may hide it.
    return undefined;
  }
}

/** The process with an exclusive lock on this file, according to the content of `/proc/locks`. */
export function lockHolder(
  locks: string,
  { dev, ino }: { readonly dev: number; readonly ino: number | null },
): number | undefined {
  // In a Linux device number, 12 bits of the major number are between the two parts of the minor number.
  const major = Math.floor(dev / 256) & 0xfff;
  const minor = (dev & 0xff) | (Math.floor(dev / 4096) & 0xfff00);
  const hex = (number: number): string => number.toString(16).padStart(2, "0");
  const place = `${hex(major)}:${hex(minor)}:${ino}`;
  for (const line of locks.split("\n")) {
    const [, kind, , mode, process, locked] = line.trim().split(/ +/);
    if (kind === "FLOCK" && mode === "WRITE" && locked === place && Number(process) > 0) {
      return Number(process);
    }
  }
  return undefined;
}
