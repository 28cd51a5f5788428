/** Recognises the temporary files that a crash may leave in a data directory. @module */

/**
 * The names of the temporary files. Disk format: names may only be added, because the crash may have happened
 * under an earlier release.
 */
const NAMES: ReadonlySet<string> = new Set([
  "identity.tmp",
  "identity.copy.tmp",
  "configuration.json.tmp",
  "manifest.tmp",
  "birth.tmp",
  "segment.tmp",
  "trial.tmp",
]);

/** The file with which `--check` tests the directory. The number is a process id. */
const CHECK_NAME = /^quartet-check-\d+\.tmp$/;

/**
 * Whether this is a temporary file of quartet, which the next startup removes. Other `*.tmp` files do not
 * count: they may belong to a user, and `changes.tmp` is a finished file despite its name.
 */
export function isUnfinishedFile(name: string): boolean {
  return NAMES.has(name) || CHECK_NAME.test(name);
}
