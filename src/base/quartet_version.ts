/** The version of quartet. A test checks that `package.json` has the same version. @module */

/** The version that `--version` and `status` show. */
export const QUARTET_VERSION = "0.17.0";

/** A version with its commit, if that is known: `0.17.0 (1f3a07c2)`. */
export function buildText(version: string, commit: string | undefined): string {
  return commit === undefined ? version : `${version} (${commit})`;
}
