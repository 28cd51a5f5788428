/**
 * Checks that Deno is new enough for quartet. This module imports nothing, so that even an old Deno can load it.
 * @module
 */

/** The error message for a Deno that is too old; undefined if `version` is supported. */
export function denoProblem(version: string = Deno.version.deno): string | undefined {
  if (!/^(1\.|2\.[0-7]\.)/.test(version)) return undefined;
  return `quartet needs Deno 2.8 or later, and this is ${version}; run deno upgrade, or write npx -y deno@2.9 in place of deno`;
}

/**
 * The warning for a replica whose runtime ends every process that works long enough (denoland/deno#35126); undefined
 * from Deno 2.9 on.
 */
export function lifetimeWarning(version: string = Deno.version.deno): string | undefined {
  if (!/^(1\.|2\.[0-8]\.)/.test(version)) return undefined;
  const wayOut = Deno.build.standalone
    ? "use a binary that was compiled with Deno 2.9 or later"
    : "restart the replica on Deno 2.9 or later, which deno upgrade or npm install deno@2.9 installs";
  return `Deno ${version} ends a process after 2^31 asynchronous operations, which a replica can reach in a week ` +
    `at 1,000 calls a second; ${wayOut}`;
}

/**
 * On a Deno that is too old, exits with an error if the command runs replicas from the TypeScript sources, and
 * otherwise prints a warning. A compiled binary is not checked, because it contains its own runtime.
 */
export function checkDeno({ runsReplicas }: { readonly runsReplicas: boolean }): void {
  const problem = Deno.build.standalone ? undefined : denoProblem();
  if (problem === undefined) return;
  const isFatal = runsReplicas && Deno.mainModule.endsWith(".ts");
  Deno.stderr.writeSync(new TextEncoder().encode(`${isFatal ? "error" : "warning"}: ${problem}\n`));
  if (isFatal) Deno.exit(1);
}
