/**
 * Checks that Deno is new enough for quartet. This module imports nothing, so that even an old Deno can load it.
 * @module
 */

/**
 * The oldest supported Deno. Before 2.9, Deno ends a process after 2^31 asynchronous operations, which a busy replica
 * reaches within weeks (denoland/deno#35126). Before 2.9.5, `close` does not free a socket whose write is pending
 * (denoland/deno#36369).
 */
export const DENO_VERSION_MIN = "2.9.6";

/** The error message for a Deno that is too old; undefined if `version` is supported. */
export function denoProblem(
  version: string,
  { isBinary }: { readonly isBinary: boolean },
): string | undefined {
  if (rankOf(version) >= rankOf(DENO_VERSION_MIN)) return undefined;
  const wayOut = isBinary
    ? "use a binary that was compiled with a newer Deno"
    : "run deno upgrade, or npm install -g deno@2.9.11";
  return `quartet needs Deno ${DENO_VERSION_MIN} or later, and this is ${version}; ${wayOut}`;
}

/** A number that orders versions. `localeCompare` could order them too, but would slow down every start. */
function rankOf(version: string): number {
  return version.split(".", 3).reduce((rank, part) => 1000 * rank + parseInt(part), 0);
}

/**
 * On a Deno that is too old, exits with an error if the command runs replicas, and otherwise prints a warning.
 * A compiled binary cannot change its runtime, so it only warns, and only if it runs replicas.
 */
export function checkDeno({ runsReplicas }: { readonly runsReplicas: boolean }): void {
  const isBinary = Deno.build.standalone;
  const problem = denoProblem(Deno.version.deno, { isBinary });
  if (problem === undefined || (isBinary && !runsReplicas)) return;
  const isFatal = runsReplicas && !isBinary;
  Deno.stderr.writeSync(new TextEncoder().encode(`${isFatal ? "error" : "warning"}: ${problem}\n`));
  if (isFatal) Deno.exit(1);
}
