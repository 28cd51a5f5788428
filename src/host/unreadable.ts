/**
 * The error with which a replica refuses to start if it cannot read a file. An unreadable file must not be
 * treated as missing or damaged, because the replica would then replace the file, or serve without it.
 * @module
 */
import { dirname, resolve } from "@std/path";
import { attempt } from "../base/attempt.ts";
import { advised, ProblemError } from "../base/problem.ts";
import { codeOf, isDenied, isMissing, isOfNetworkDisk, reasonOf, remedyFor } from "./disk_error.ts";

export interface Unreadable {
  /** How messages name the file: its path, or a description such as `the data directory DIR`. */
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

/**
 * Whether the error is a lack of permission, file descriptors or memory, which says nothing about the state of
 * the file or its disk.
 */
export function isOfProcess(cause: unknown): boolean {
  return isDenied(cause) || ["EMFILE", "ENFILE", "ENOMEM"].includes(codeOf(cause) ?? "");
}

function adviceFor({ directory, wayOut }: Unreadable, cause: unknown): string {
  if (isDenied(cause)) return `${ownerAdvice(directory)}, and start again`;
  if (cause instanceof Deno.errors.NotCapable) return "give Deno that permission";
  if (isOfProcess(cause) || isOfNetworkDisk(cause)) return remedyFor(codeOf(cause));
  return `check the system log (dmesg), and start again. If the error stays, ${wayOut}`;
}

/**
 * Advice for a denied access to `directory`. The path in the `chown` command ends with a slash, so that `chown`
 * follows the path if it is a symbolic link.
 */
function ownerAdvice(directory: string): string {
  let seen = resolve(directory);
  while (attempt(() => Deno.statSync(seen)) === undefined && dirname(seen) !== seen) seen = dirname(seen);
  if (seen === resolve(directory)) {
    return `make the user who runs the replica the owner (chown -R USER ${seen}/)`;
  }
  // `seen` is a parent of the directory. It may be somebody's home directory, whose owner must not change, so
  // suggest `chown` only for the case that root created it.
  return `give the user who runs the replica access to ${seen} (if a start as root has made it: chown -R USER ${seen}/)`;
}

/**
 * Awaits `listing`, which lists a data directory or a part of it. Resolves to undefined if the path does not
 * exist, and throws `UnreadableError` for any other error.
 */
export function unlessMissing<T>(listing: Promise<T>, directory: string): Promise<T | undefined> {
  return listing.catch((cause) => {
    if (isMissing(cause)) return undefined;
    const name = `the data directory ${directory}`;
    const wayOut = "choose another directory with --data DIR";
    // If the path leads to no directory, for example because of a loop of symbolic links, the operator has
    // given a wrong path. A retry cannot help then, unless the error comes from a network file system.
    const isDirectory = attempt(() => Deno.statSync(directory).isDirectory) === true;
    const isRetryable = isOfNetworkDisk(cause) || (isDirectory && !isDenied(cause));
    throw new UnreadableError({ name, directory, wayOut }, cause, { isRetryable });
  });
}
