/** A local cluster in a lab's home directory, which is shared, small, or without locks. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { quartetProgram } from "../../../src/testing/quartet_command.ts";
import { ROOT } from "../../../scripts/repository.ts";
import { unless, whyNoMount, whyNoProgram, whyNoStrace } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { binaryUnderTest } from "../../harness/processes.ts";
import { SmallDisk } from "../../harness/small_disk.ts";

const WHY_NOT = await whyNoNamespaces();
const QUARTET = quartetProgram(binaryUnderTest());

/** Runs a command whose calls of flock have this outcome. */
function withLocks(outcome: string): string[] {
  return [
    "strace",
    "-f",
    "--seccomp-bpf",
    "-o",
    "/dev/null",
    "-e",
    "trace=flock",
    "-e",
    `inject=flock:${outcome}`,
  ];
}

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoStrace(),
    "A second machine names the one that runs the cluster, and changes nothing",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const home = machine.folder("home");
    assertEquals((await machine.quartet(home, "replica", "--local", "1", "-d")).code, 0);
    const second = ["unshare", "-npuf", "--mount-proc", "sh", "-c", 'hostname second; "$@"', "sh"];
    // With the mount option nolock, each machine has locks of its own.
    for (const [word, locks] of [["-d", []], ["stop", []], ["clean", withLocks("retval=0")]] as const) {
      const { code, stderr } = await machine.run(
        home,
        ...second,
        ...locks,
        ...QUARTET,
        "replica",
        "--local",
        word,
      );
      assertStringIncludes(stderr, `runs on the machine ${Deno.hostname()};`);
      assertEquals(code, 5);
    }
    assertEquals((await machine.quartet(home, "replica", "--local", "stop")).stdout, "r1 stopped\n");
  },
});

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoStrace(),
    "Missing locks and stale handles fail the check and the start, with a way out",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const home = machine.folder("home");
    await machine.quartet(home, "client", "init", "--replicas", "1");
    const cases = [
      ["ENOLCK", "--id r1 --check", 64],
      ["ESTALE", "--id r1", 5],
      ["ENOLCK", "--local", 5],
    ] as const;
    for (const [error, words, exit] of cases) {
      const command = [...withLocks(`error=${error}`), ...QUARTET, "replica", ...words.split(" ")];
      const { code, stdout, stderr } = await machine.run(home, ...command);
      assertMatch(stdout + stderr, /data.*(No locks available|Stale file handle).*--data DIR/s);
      assertEquals(code, exit);
    }
  },
});

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoMount(),
    "In 50 MB a new cluster takes puts, or says at its start what it needs",
  ),
  async fn(): Promise<void> {
    await using disk = await SmallDisk.mount(50_000_000);
    await using machine = await LoneMachine.make();
    const home = disk.directory;
    Deno.copyFileSync(join(ROOT, "cluster.toml"), join(home, "own.toml"));
    const refused = await machine.quartet(home, "replica", "--local", "--config", "own.toml", "-d");
    assertMatch(
      refused.stderr,
      /has 50\S* MB free, but this cluster needs 56\S* MB .* segment_bytes = 2097152/,
    );
    await machine.start(home, ["replica", "--local"], "Ctrl-C");
    const put = await machine.quartet(home, "client", "put", "7", "hello");
    assertEquals(put.code, 0, put.stderr);
  },
});

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoProgram("curl"),
    "A private cluster serves only those who can read its secret, and stays private",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const home = machine.folder("home");
    await machine.quartet(home, "replica", "--local", "1", "-d", "--private");
    assertEquals((await machine.quartet(home, "client", "put", "7", "mine")).code, 0);
    await machine.quartet(home, "replica", "--local", "stop");
    const { stdout } = await machine.quartet(home, "replica", "--local", "-d");
    const path = join(home, /others need (.*)/.exec(stdout)![1]!);
    assertEquals(Deno.statSync(path).mode! & 0o777, 0o600);
    const get = ["curl", "-s", "--noproxy", "*", "http://127.0.0.1:8411/v1/keyspaces/main/keys/7"];
    assertStringIncludes((await machine.run(home, ...get)).stdout, "unauthorized");
    const bearer = `Authorization: Bearer ${Deno.readTextFileSync(path).trim()}`;
    assertStringIncludes((await machine.run(home, ...get, "-H", bearer)).stdout, "mine");
  },
});
