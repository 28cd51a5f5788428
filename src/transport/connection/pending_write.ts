/**
 * What `close` does to a socket whose write is pending, because the other side reads nothing.
 *
 * Deno 2.9.5 cancels the write and frees the socket (denoland/deno#36369). Deno 2.8.3 keeps the socket open, but no
 * longer lets us read from it. A client that sends a long pipeline before it reads would then hang in its send. So
 * on that Deno, a dropped client's input is discarded, and `close` waits until the write has ended.
 *
 * The code checks the version because no single strategy works on both. It cannot call `close` to see what happens,
 * because that cannot be undone. Nor can it close after a period of silence: a client that only pauses in its
 * pipeline looks like a frozen client, and would hang when it continues.
 * @module
 */

/** The oldest Deno on which `close` was seen to cancel a write. */
const CANCELS_SINCE = { major: 2, minor: 9, patch: 5 };

/** Whether `close` frees a socket even while a write is pending. */
export function closeCancelsWrite(denoVersion: string): boolean {
  const [major = 0, minor = 0, patch = 0] = denoVersion.split(".").map((part) => parseInt(part));
  if (major !== CANCELS_SINCE.major) return major > CANCELS_SINCE.major;
  if (minor !== CANCELS_SINCE.minor) return minor > CANCELS_SINCE.minor;
  return patch >= CANCELS_SINCE.patch;
}
