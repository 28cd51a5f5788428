/** Runs Deno for a build. @module */

/** Thrown if a binary or the npm package could not be made. The message contains the reason. */
export class CompileError extends Error {
  override readonly name = "CompileError";
}

/** Runs Deno. Resolves to undefined on success, and to Deno's output on failure. */
export async function runDeno(
  args: string[],
  cwd: string,
  env: Record<string, string>,
): Promise<string | undefined> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args,
    cwd,
    clearEnv: true,
    env: { ...env, NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  return success ? undefined : decoder.decode(stdout) + decoder.decode(stderr);
}
