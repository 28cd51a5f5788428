/** Errors of the file system, with advice for the operator. @module */

/** Maps the operating system's error numbers to codes, for the errors to which Deno gives no `code`. */
const LINUX_CODES = { 12: "ENOMEM", 23: "ENFILE", 37: "ENOLCK", 116: "ESTALE", 122: "EDQUOT" };
const BSD_CODES = { 12: "ENOMEM", 23: "ENFILE", 69: "EDQUOT", 70: "ESTALE", 77: "ENOLCK" };
const WINDOWS_CODES = { 8: "ENOMEM", 14: "ENOMEM", 1295: "EDQUOT" };
const UNIX_CODES = ["linux", "android"].includes(Deno.build.os) ? LINUX_CODES : BSD_CODES;
const CODES: Readonly<Record<string, string>> = Deno.build.os === "windows" ? WINDOWS_CODES : UNIX_CODES;

/** Advice for the errors of network file systems. */
const NETWORK_FIXES: Readonly<Record<string, string>> = {
  ENOLCK: "start the lock service of this network file system",
  ESTALE: "the file server has lost or replaced it: enter the directory again, or mount it again",
};

/** An operation on the data directory failed. `cause` is the system's error. */
export class DiskError extends Error {
  override readonly name = "DiskError";
  /** The system's error code, such as `EIO`, if there is one. */
  readonly code: string | undefined;

  constructor(directory: string, cause: unknown) {
    const code = codeOf(cause);
    const what = cause instanceof Error ? cause.message : String(cause);
    super(`a disk operation in the data directory ${directory} failed: ${what}; ${remedyFor(code)}`, {
      cause,
    });
    this.code = code;
  }
}

/** The system's error code; undefined if the error has none. */
export function codeOf(cause: unknown): string | undefined {
  if (!(cause instanceof Error)) return undefined;
  const { code } = cause as { readonly code?: unknown };
  if (typeof code === "string") return code;
  const [, number] = /\(os error (\d+)\)/.exec(cause.message) ?? [];
  return number && CODES[number];
}

/** Whether the error proves that the path does not exist. After any other error, the file may well be there. */
export function isMissing(cause: unknown): boolean {
  const { NotFound, NotADirectory } = Deno.errors;
  return cause instanceof NotFound || cause instanceof NotADirectory || codeOf(cause) === "ENAMETOOLONG";
}

/** Whether the path is known not to exist. */
export function isAbsent(path: string): boolean {
  try {
    Deno.statSync(path);
    return false;
  } catch (cause) {
    return isMissing(cause);
  }
}

export function isDenied(cause: unknown): boolean {
  const code = codeOf(cause);
  return code === "EACCES" || code === "EPERM";
}

/** Whether the disk is full or the user's quota is exceeded. */
export function isDiskFull(cause: unknown): boolean {
  const code = codeOf(cause);
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Whether the user lacks a permission, or the file system is read-only, stale or without locks. */
export function isWriteRefused(cause: unknown): boolean {
  return codeOf(cause) === "EROFS" || isDenied(cause) || isOfNetworkDisk(cause);
}

/** Whether the error comes from a file server, which may recover. */
export function isOfNetworkDisk(cause: unknown): boolean {
  return Object.hasOwn(NETWORK_FIXES, codeOf(cause) ?? "");
}

/** The system's message, without the path that Deno adds. */
export function reasonOf(cause: unknown): string {
  const error = cause instanceof DiskError ? cause.cause : cause;
  return (error instanceof Error ? error.message : String(error)).split(": ")[0]!;
}

/** Advice for the operator on an error for which `isWriteRefused` is true. */
export function writeRefusedMend(cause: unknown): string {
  if (isOfNetworkDisk(cause)) return NETWORK_FIXES[codeOf(cause)!]!;
  return codeOf(cause) === "EROFS"
    ? "mount it read-write"
    : "make the user who runs the replica its owner, with write permission";
}

export function remedyFor(code: string | undefined): string {
  if (code !== undefined && code in NETWORK_FIXES) return `${NETWORK_FIXES[code]}, and start again`;
  if (code === "EROFS") {
    return "a file system becomes read-only when its disk fails: check the system log (dmesg), repair the file " +
      "system or mount it read-write, and start again";
  }
  if (code === "EACCES" || code === "EPERM") {
    return "make the user who runs the replica the owner of the directory, with write permission, and start again";
  }
  if (code === "ENOSPC" || code === "EDQUOT") return "make room, and start again";
  if (code === "ENOMEM") return "the machine is short of memory: close some programs, and start again";
  if (code === "EMFILE") return "raise the limit on open files (ulimit -n), and start again";
  if (code === "ENFILE") return "the machine has too many open files: close some programs, and start again";
  return "check the system log (dmesg); start again when the disk works, or choose another directory with --data DIR, " +
    "which is then rebuilt from the other replicas";
}
