/** A folder in which a test installs and uses the npm package. @module */
import { join } from "@std/path";

/** Runs a command, and returns its output. Throws if it fails. */
export async function run(cwd: string, command: string, ...args: readonly string[]): Promise<string> {
  // The PATH includes this Deno. Why: the command of the package must find Deno.
  const env = {
    PATH: `${cwd}/bin:${Deno.env.get("PATH")}`,
    NO_COLOR: "1",
    // The clusters of the package run its own program.
    QUARTET_BINARY: "",
    QUARTET_BUNDLE: "",
    npm_config_update_notifier: "false",
  };
  const { success, stdout, stderr } = await new Deno.Command(command, { args: [...args], cwd, env }).output();
  const decoder = new TextDecoder();
  if (success) return decoder.decode(stdout);
  throw new Error(`${command} ${args.join(" ")}: ${decoder.decode(stdout)}${decoder.decode(stderr)}`);
}

/** Makes an empty folder whose `bin` has the Deno of this process. */
export async function makeFolder(): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "quartet-test-" });
  await Deno.mkdir(join(folder, "bin"));
  await Deno.symlink(Deno.execPath(), join(folder, "bin", "deno"));
  return folder;
}
