/** Runs an action and ignores its error, for callers that need not know why the action failed. @module */

/** The result of an action; undefined if it throws, for example because a file or process no longer exists. */
export function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
