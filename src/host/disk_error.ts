/** Errors of the file system, with advice for the operator. @module */

/** The operating system's error number for an exceeded disk quota. Deno has no error code for it. */
const QUOTA_ERRORS: Partial<Record<typeof Deno.build.os, number>> = {
  linux: 122,
  android: 122,
  windows: 1295,
};
const QUOTA_ERROR = QUOTA_ERRORS[Deno.build.os] ?? 69;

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
  return cause.message.includes(`(os error ${QUOTA_ERROR})`) ? "EDQUOT" : undefined;
}

/** Whether the disk is full or the user's quota is exceeded. */
export function isDiskFull(cause: unknown): boolean {
  const code = codeOf(cause);
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Whether the user lacks a permission, or the file system is read-only. */
export function isWriteRefused(cause: unknown): boolean {
  const code = codeOf(cause);
  return code === "EROFS" || code === "EACCES" || code === "EPERM";
}

/** The system's message, without the path that Deno adds. */
export function reasonOf(cause: unknown): string {
  const error = cause instanceof DiskError ? cause.cause : cause;
  return (error instanceof Error ? error.message : String(error)).split(": ")[0]!;
}

/** Advice for the operator if `isWriteRefused` is true. */
export function writeRefusedMend(cause: unknown): string {
  return codeOf(cause) === "EROFS"
    ? "mount it read-write"
    : "make the user who runs the replica its owner, with write permission";
}

function remedyFor(code: string | undefined): string {
  if (code === "EROFS") {
    return "a file system becomes read-only when its disk fails: check the system log (dmesg), repair the file " +
      "system or mount it read-write, and start again";
  }
  if (code === "EACCES" || code === "EPERM") {
    return "make the user who runs the replica the owner of the directory, with write permission, and start again";
  }
  if (code === "ENOSPC" || code === "EDQUOT") return "make room, and start again";
  if (code === "EMFILE") return "raise the limit on open files (ulimit -n), and start again";
  if (code === "ENFILE") return "the machine has too many open files: close some programs, and start again";
  return "check the system log (dmesg); start again when the disk works, or choose another directory with --data DIR, " +
    "which is then rebuilt from the other replicas";
}
