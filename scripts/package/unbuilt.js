/**
 * Stands for every entry of the package until the build has replaced the `exports` of `package.json`.
 * @module
 */

// Export the names of all entries, because Node would report a missing one before it runs this module.
export const connect = undefined;
export const createSessionStore = undefined;
export const KeyvStore = undefined;
export const QuartetError = undefined;
export const RateLimitStore = undefined;
export const RealCluster = undefined;
export const RequestFailedError = undefined;
export const SimCluster = undefined;

throw new Error(
  "quartet-kv was installed from git, but not built, because its prepare script did not run. Remove the package, " +
    "and install it again with --ignore-scripts=false. To install it without scripts, run deno task package in a " +
    "clone, and install the tarball.",
);
