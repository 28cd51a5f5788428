/** Names the Deno that the sources need. It imports nothing, so that any Deno gets this far. @module */

/** Undefined if this Deno will do. */
export function denoProblem(version: string = Deno.version.deno): string | undefined {
  if (!/^(1\.|2\.[0-7]\.)/.test(version)) return undefined;
  return `quartet needs Deno 2.8 or later, and this is ${version}; run deno upgrade, or write npx -y deno@2.8.3 in place of deno`;
}

/** On an old Deno, ends a command that cannot work, and warns before any other. A binary brings its own runtime. */
export function checkDeno({ runsReplicas }: { readonly runsReplicas: boolean }): void {
  const problem = Deno.build.standalone ? undefined : denoProblem();
  if (problem === undefined) return;
  const isFatal = runsReplicas && Deno.mainModule.endsWith(".ts");
  Deno.stderr.writeSync(new TextEncoder().encode(`${isFatal ? "error" : "warning"}: ${problem}\n`));
  if (isFatal) Deno.exit(1);
}
