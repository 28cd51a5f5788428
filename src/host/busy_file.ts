/**
 * Retries renames and removals of files. Windows refuses them while another program, such as a virus scanner or
 * the search indexer, has the file open. A missing permission causes the same error but never goes away, so the
 * retries have a time limit.
 * @module
 */

/**
 * The Windows errors that are retried: access denied, sharing violation, lock violation, directory not empty,
 * and file mapped into memory.
 */
const BUSY = /\(os error (5|32|33|145|1224)\)/;

const PAUSE_MS = 20;
const WAIT_MS_MAX = 30_000;
const BLOCKING_MS_MAX = 5000;

export async function retryIfBusy(action: () => Promise<void>): Promise<void> {
  for (let waitedMs = 0;; waitedMs += PAUSE_MS) {
    try {
      return await action();
    } catch (cause) {
      if (!isBusy(cause) || waitedMs >= WAIT_MS_MAX) throw cause;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}

/** Like `retryIfBusy`, but blocks the process between attempts, so a replica must not use it. */
export function retryIfBusySync(action: () => void): void {
  for (let waitedMs = 0;; waitedMs += PAUSE_MS) {
    try {
      return action();
    } catch (cause) {
      if (!isBusy(cause) || waitedMs >= BLOCKING_MS_MAX) throw cause;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
    }
  }
}

function isBusy(cause: unknown): boolean {
  return Deno.build.os === "windows" && cause instanceof Error && BUSY.test(cause.message);
}
