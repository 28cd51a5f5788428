/**
 * The refusal of a start that cannot read a file. The file must not count as missing or damaged: the replica would
 * replace it, or serve without it.
 * @module
 */
import { dirname, resolve } from "@std/path";
import { attempt } from "../base/attempt.ts";
import { advised, ProblemError } from "../base/problem.ts";
import { codeOf, isDenied, isMissing, isOfNetworkDisk, reasonOf, remedyFor } from "./disk_error.ts";

export interface Unreadable {
  /** A path, or other words for the file. */
  readonly name: string;
  /** The directory that the user who runs the replica must own. */
  readonly directory: string;
  /** What to do if the disk keeps failing. */
  readonly wayOut: string;
}

export class UnreadableError extends ProblemError {
  /** Whether the same start may succeed later, without a change by the operator. */
  readonly isRetryable: boolean;

  /** `cause` is the system's error. */
  constructor(file: Unreadable, cause: unknown, { isRetryable = !isDenied(cause) } = {}) {
    super(advised(`${file.name} cannot be read: ${reasonOf(cause)}`, adviceFor(file, cause)), { cause });
    this.isRetryable = isRetryable;
  }
}

/** Whether the error lies with the process or the machine, and so says nothing about the file or its disk. */
export function isOfProcess(cause: unknown): boolean {
  return isDenied(cause) || ["EMFILE", "ENFILE", "ENOMEM"].includes(codeOf(cause) ?? "");
}

function adviceFor({ directory, wayOut }: Unreadable, cause: unknown): string {
  if (isDenied(cause)) return `${ownerAdvice(directory)}, and start again`;
  if (cause instanceof Deno.errors.NotCapable) return "give Deno that permission";
  if (isOfProcess(cause) || isOfNetworkDisk(cause)) return remedyFor(codeOf(cause));
  return `check the system log (dmesg), and start again. If the error stays, ${wayOut}`;
}

/** The slash makes `chown` follow a link. */
function ownerAdvice(directory: string): string {
  let seen = resolve(directory);
  while (attempt(() => Deno.statSync(seen)) === undefined && dirname(seen) !== seen) seen = dirname(seen);
  if (seen === resolve(directory)) {
    return `make the user who runs the replica the owner (chown -R USER ${seen}/)`;
  }
  // It may be somebody's home, which must not get another owner.
  return `give the user who runs the replica access to ${seen} (if a start as root has made it: chown -R USER ${seen}/)`;
}

/** Resolves to the listing of a data directory, or of a part of it; undefined if it is missing. Throws `UnreadableError`. */
export function unlessMissing<T>(listing: Promise<T>, directory: string): Promise<T | undefined> {
  return listing.catch((cause) => {
    if (isMissing(cause)) return undefined;
    const name = `the data directory ${directory}`;
    const wayOut = "choose another directory with --data DIR";
    // A path that leads to no directory, such as a loop of links, counts as a wrong flag.
    const isDirectory = attempt(() => Deno.statSync(directory).isDirectory) === true;
    const isRetryable = isOfNetworkDisk(cause) || (isDirectory && !isDenied(cause));
    throw new UnreadableError({ name, directory, wayOut }, cause, { isRetryable });
  });
}
