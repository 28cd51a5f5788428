/** Tests of `scripts/under_wine`, with stand-ins for Wine, git and Deno. @module */
import { assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";
import { runCommand } from "../harness/processes.ts";

const STAND_INS = {
  deno: "",
  wineserver: "",
  wine: 'echo "wine $*"',
  git: '[ "$1" != clone ] || mkdir -p "${@: -1}/scripts/package/types"',
};
const OTHER_ACCOUNT = 1001;

Deno.test({
  ...unless(
    await whyNoNamespaces() ?? await whyNoProgram("unshare"),
    "The script for Wine reaches its tests as root in the closed home of another account, as on GitHub's runners",
  ),
  async fn(): Promise<void> {
    const directory = await Deno.makeTempDir();
    try {
      const home = join(directory, "home");
      for (const path of ["home/scripts", "home/.ci", "bin", "wine/prefix/drive_c/deno"]) {
        await Deno.mkdir(join(directory, path), { recursive: true });
      }
      for (const path of ["scripts/under_wine", ".ci/deno_version", "package.json"]) {
        await Deno.copyFile(join(ROOT, path), join(home, path));
      }
      for (const [name, text] of Object.entries(STAND_INS)) {
        await Deno.writeTextFile(join(directory, "bin", name), `#!/bin/bash\n${text}\n`, { mode: 0o755 });
      }
      await Deno.chown(home, OTHER_ACCOUNT, OTHER_ACCOUNT);
      await Deno.chmod(home, 0o750);
      const env = { PATH: `${join(directory, "bin")}:${Deno.env.get("PATH")}` };
      const args = [join(directory, "wine"), "some_test"];
      const { stdout, stderr } = await runCommand(join(home, "scripts/under_wine"), args, "", env);
      assertStringIncludes(stdout + stderr, "wine deno.exe task test some_test");
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});
