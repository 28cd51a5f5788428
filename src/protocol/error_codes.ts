/** The error codes that clients see. @module */

/**
 * All error codes. `definite` means that the operation did not and will not take effect; `Failure.definite`
 * can override it. `exit` is the default CLI exit code, and `status` is the default HTTP status. Wire format:
 * only append.
 */
export const ERRORS = {
  malformed_request: { definite: true, exit: 2, status: 400 },
  unknown_keyspace: { definite: true, exit: 2, status: 404 },
  key_out_of_range: { definite: true, exit: 2, status: 400 },
  too_large: { definite: true, exit: 2, status: 413 },
  not_found: { definite: true, exit: 4, status: 404 },
  conflict: { definite: true, exit: 3, status: 409 },
  unavailable: { definite: true, exit: 5, status: 503 },
  no_leader: { definite: true, exit: 5, status: 503 },
  overloaded: { definite: true, exit: 5, status: 503 },
  disk_full: { definite: true, exit: 5, status: 507 },
  clock_skew: { definite: true, exit: 5, status: 503 },
  timeout: { definite: false, exit: 6, status: 504 },
  connection_lost: { definite: false, exit: 6, status: 504 },
  session_expired: { definite: false, exit: 6, status: 504 },
  unauthorized: { definite: true, exit: 8, status: 401 },
  wrong_cluster: { definite: true, exit: 8, status: 401 },
  unsupported_version: { definite: true, exit: 8, status: 400 },
  corrupt: { definite: true, exit: 9, status: 500 },
  internal: { definite: false, exit: 70, status: 500 },
  memory_full: { definite: true, exit: 5, status: 507 },
  compacted: { definite: true, exit: 4, status: 410 },
  forbidden: { definite: true, exit: 8, status: 403 },
} as const;

/** One of the codes in `ERRORS`. */
export type ErrorCode = keyof typeof ERRORS;

/** Whether an untrusted value is an error code. */
export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === "string" && Object.hasOwn(ERRORS, value);
}

/** Whether the replica's disk or memory was full. The same request may succeed later. */
export function lacksRoom(code: ErrorCode): boolean {
  return code === "disk_full" || code === "memory_full";
}
