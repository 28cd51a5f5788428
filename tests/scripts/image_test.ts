/**
 * Tests of the container image: its files run without those of this machine, and `buildah` builds it. The
 * tests need the compiled binary in `QUARTET_BINARY`, Linux and root.
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { exists } from "../../src/cli/cluster/default_file.ts";
import { hasProgram, unless } from "../harness/abilities.ts";
import { LoneMachine, type RunningCommand } from "../harness/lone_machine.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";
import { binaryUnderTest, type CommandResult, runCommand } from "../harness/processes.ts";

const LAB = join(ROOT, "scripts", "lab");
const WHY_NOT = binaryUnderTest() === undefined ? "it needs QUARTET_BINARY" : await whyNoNamespaces();

/** Runs `collect_image`, and returns a build context with its output. */
async function collect(machine: LoneMachine): Promise<string> {
  const context = machine.folder("context");
  await Deno.mkdir(join(context, "dist"));
  const env = { BINARY: binaryUnderTest()!, OUTPUT: join(context, "dist", "image.tar") };
  const { code, stdout, stderr } = await runCommand(join(LAB, "collect_image"), [], "", env);
  assertEquals([code, stdout], [0, `made ${env.OUTPUT}\n`], stderr);
  return context;
}

/** Mounts what a container engine mounts into the root directory $1, and runs the other arguments. */
const MOUNT = 'mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" && shift && exec "$@"';

Deno.test({
  ...unless(
    WHY_NOT,
    "The files of the image run members with VIEW, IPPORT and K, and a replica alone with PORT",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const context = await collect(machine);
    const text = await Deno.readTextFile(join(LAB, "Containerfile"));
    const line = (word: string): string => new RegExp(`^${word} (.*)$`, "m").exec(text)![1]!;
    const command = JSON.parse(line("ENTRYPOINT")) as string[];
    const ownEnv = line("ENV").split(" ").filter((variable) => !variable.startsWith("PATH="));
    const start = async (name: string, ...env: string[]): Promise<RunningCommand> => {
      const root = join(machine.directory, name);
      if (!await exists(root)) {
        machine.folder(name);
        const unpack = ["-xpf", join(context, "dist", "image.tar"), "-C", root];
        assertEquals((await runCommand("tar", unpack)).code, 0);
        for (const mounted of ["proc", "dev"]) Deno.mkdirSync(join(root, mounted));
      }
      const chroot = ["env", ...ownEnv, ...env, "chroot", `--userspec=${line("USER")}:${line("USER")}`, root];
      const all = ["unshare", "--mount", "sh", "-c", MOUNT, "sh", root, ...chroot, ...command];
      return await machine.startCommand(machine.directory, all, "ready ");
    };
    const client = (place: string, ...words: string[]): Promise<CommandResult> =>
      machine.quartet(machine.directory, "client", "--connect", place, ...words);

    const view = ["127.0.0.1:8081", "127.0.0.2:8081", "127.0.0.3:8081"];
    const members = await Promise.all(
      view.map((own, index) => start(`m${index}`, "K=2", `VIEW=${view.join()}`, `IPPORT=${own}`)),
    );
    const up = await client("127.0.0.1:18081", "wait", "up", "--timeout", "20s");
    assertEquals(up.code, 0, up.stderr);
    const put = await client("127.0.0.3:18081", "put", "k", "v", "ALL");
    assertMatch(put.stderr, /^ok +acked \S+ \S+ \(ALL of 2\)/);
    assertEquals((await client("127.0.0.1:18081", "get", "k")).stdout, "v\n");
    for (const member of members) assertEquals(await member.end("SIGTERM"), 0);

    // The address 127.0.0.9 stands for that of the container, which is not known when the image is built.
    for (const value of ["one", "two"]) {
      const alone = await start("m0b", "PORT=7777");
      if (value === "two") assertEquals((await client("127.0.0.9:17777", "get", "k")).stdout, "one\n");
      assertEquals((await client("127.0.0.9:17777", "put", "k", value)).code, 0);
      assertEquals(await alone.end("SIGTERM"), 0);
    }
  },
});

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoBuildah(),
    "buildah builds the image without a network, and the image runs",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const context = await collect(machine);
    const store = join(machine.directory, "store");
    const buildah = async (...args: string[]): Promise<string> => {
      const flags = ["--storage-driver", "vfs", "--root", store, "--runroot", `${store}-run`];
      const { code, stdout, stderr } = await machine.run(context, "buildah", ...flags, ...args);
      assertEquals(code, 0, stderr);
      return stdout.trim();
    };
    await buildah("build", "--isolation", "chroot", "-t", "quartet", "-f", join(LAB, "Containerfile"), ".");
    const container = await buildah("from", "--pull-never", "quartet");
    const version = await buildah("run", "--isolation", "chroot", container, "--", "quartet", "--version");
    assertMatch(version, /^quartet \d/);
    const root = await buildah("mount", container);
    const { uid, mode } = await Deno.stat(join(root, "data"));
    assertEquals([uid, mode! & 0o777], [7411, 0o700]);
    await buildah("rm", container);
  },
});

/** The reason why `buildah` cannot build images here; undefined if it can. */
async function whyNoBuildah(): Promise<string | undefined> {
  if (!await hasProgram("buildah")) return "there is no buildah here";
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  const flags = ["--storage-driver", "vfs", "--root", `${directory}/root`, "--runroot", `${directory}/run`];
  const { code } = await runCommand("buildah", [...flags, "from", "scratch"]);
  await Deno.remove(directory, { recursive: true });
  return code === 0 ? undefined : "buildah cannot create containers here";
}
