/**
 * Checks that Deno is new enough for quartet. This module imports nothing, so that even an old Deno can load it.
 * @module
 */

/** The error message for a Deno that is too old; undefined if `version` is supported. */
export function denoProblem(version: string = Deno.version.deno): string | undefined {
  if (!/^(1\.|2\.[0-7]\.)/.test(version)) return undefined;
  return `quartet needs Deno 2.8 or later, and this is ${version}; run deno upgrade, or write npx -y deno@2.8.3 in place of deno`;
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
