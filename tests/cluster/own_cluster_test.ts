/** Tests of which cluster a client without a cluster file uses, and of replicas that were started by hand. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { readClusterFile } from "../../src/cli/local/data_directory.ts";
import { isRunning } from "../../src/cli/local/os_process.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { unless } from "../harness/abilities.ts";
import { LoneMachine, type RunningCommand } from "../harness/lone_machine.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";

const WHY_NOT = await whyNoNamespaces();
const OTHER_UID = 61_000;

/** Runs `quartet replica --local WORDS`, which must succeed, and returns its stdout. */
async function local(machine: LoneMachine, directory: string, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await machine.quartet(directory, "replica", "--local", ...words);
  assertEquals(code, 0, stderr);
  return stdout;
}

Deno.test({
  ...unless(
    WHY_NOT,
    "A client without a cluster file uses a running cluster of its account, the nearest first",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [first, second, away] = [machine.folder("first"), machine.folder("second"), machine.folder("away")];
    const below = machine.folder("second/homework");
    await local(machine, first, "1", "-d");
    await local(machine, second, "1", "-d", "--private");
    const putFrom = async (directory: string): Promise<string> => {
      const { code, stdout, stderr } = await machine.quartet(directory, "client", "--json", "put", "7", "x");
      assertEquals([code, JSON.parse(stdout).ok], [0, true], stderr);
      return stderr;
    };
    assertMatch(
      await putFrom(below),
      /^using .*\/second\/quartet-local\/cluster\.toml\), .*:7421; .* here\n$/,
    );
    assertEquals((await machine.quartet(first, "client", "get", "7")).code, 4);
    const link = join(away, "link");
    Deno.symlinkSync(below, link);
    assertMatch(await putFrom(link), /^using .*\/second\//);
    // Scripts that rely on the default ports get nothing on stderr with --json.
    assertEquals(await putFrom(away), "");
    assertMatch(
      (await machine.quartet(away, "client", "get", "7")).stderr,
      /^using .*\/first\/quartet-local.*you run 2\s+local\s+clusters/s,
    );
    assertStringIncludes(
      (await machine.quartet(below, "replica", "--local", "stop")).stderr,
      "there is no cluster here",
    );

    // The cluster on the default ports now looks like that of another account, even from below its directory.
    const path = join(first, "quartet-local/data/cluster.json");
    Deno.chownSync(path, OTHER_UID, null);
    assertMatch(await putFrom(machine.folder("first/homework")), /^using .*\/second\/.* here\n$/);
    Deno.chownSync(path, Deno.uid(), null);

    await using elsewhere = await LoneMachine.make();
    const unreachable = await elsewhere.quartet(below, "client", "get", "7");
    assertStringIncludes(unreachable.stderr, "no replica answers on 127.0.0.1:7411");

    await local(machine, second, "kill", "r1");
    assertEquals((await machine.quartet(below, "client", "put", "7", "x")).code, 5);
    await local(machine, second, "stop");
    assertEquals(await putFrom(below), "");
  },
});

Deno.test({
  ...unless(WHY_NOT, "A forgotten local cluster does not take the writes of a service on the default ports"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [etc, forgotten, away] = [machine.folder("etc"), machine.folder("old"), machine.folder("away")];
    const file = 'cluster = "production"\n[[replica]]\nid = "p1"\naddress = "127.0.0.1:7411"\n' +
      "[keyspace.main]\nreplication = 1\n";
    Deno.writeTextFileSync(join(etc, "cluster.toml"), file);
    const service = await machine.start(etc, ["replica", "--id", "p1", "--log", "p1.log"], "ready");
    await local(machine, forgotten, "1", "-d");
    const putFrom = async (directory: string): Promise<string> => {
      const { stdout, stderr } = await machine.quartet(directory, "client", "put", "7", "x");
      return stdout + stderr;
    };
    assertMatch(await putFrom(away), /acked p1 /);
    assertMatch(await putFrom(machine.folder("old/below")), /acked r1 /);

    await service.end("SIGTERM");
    const { supervisor } = readClusterFile(join(forgotten, "quartet-local/data"))!;
    Deno.kill(supervisor.pid, "SIGKILL");
    await eventually(() => !isRunning(supervisor), { withinMs: 10_000, what: "the supervisor has ended" });
    assertMatch(await putFrom(away), /acked r1 /);
  },
});

Deno.test({
  ...unless(WHY_NOT, "The verbs of a local cluster also control a replica that was started by hand"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const run = (...words: string[]): Promise<string> => local(machine, here, ...words);
    const startByHand = (...flags: string[]): Promise<RunningCommand> =>
      machine.start(here, ["replica", "--id", "r2", "--log", "r2.log", ...flags], "ready");
    await run("2", "-d");
    await run("kill", "r2");
    await startByHand();
    assertEquals(await run("start", "r2"), "r2 is already running\n");
    await run("pause", "r2");
    assertMatch(await run("status"), /^r2 .* \d+ +paused, started by hand /m);
    assertStringIncludes(
      (await machine.quartet(here, "replica", "--local", "clean", "r2")).stderr,
      "stop r2",
    );
    assertEquals(await run("restart", "r2"), "r2 is ready\n");

    await run("kill", "r2");
    await startByHand("--data", "elsewhere");
    assertStringIncludes(await run("kill", "r2"), "r2 was killed");
    await startByHand();
    assertMatch(await run("stop"), /^r1 stopped\nr2 stopped \(process \d+\)\n$/);

    await run("-d");
    await run("kill", "r2");
    await startByHand();
    const { supervisor } = readClusterFile(join(here, "quartet-local/data"))!;
    Deno.kill(supervisor.pid, "SIGKILL");
    await eventually(() => !isRunning(supervisor), { withinMs: 10_000, what: "the supervisor has ended" });
    // This process has the lock file open too, and is no replica.
    using _reader = Deno.openSync(join(here, "quartet-local/data/r2/LOCK"));
    assertMatch(await run("stop"), /^r1 stopped \(process \d+\)\nr2 stopped \(process \d+\)\n$/);

    // A replica of another cluster file is left alone, even in this data directory.
    Deno.copyFileSync(join(here, "quartet-local/cluster.toml"), join(here, "quartet-local/other.toml"));
    const other = await startByHand("--config", "quartet-local/other.toml");
    const refused = await machine.quartet(here, "replica", "--local", "stop");
    assertStringIncludes(refused.stderr, "an unknown process uses quartet-local/data/r2");
    assertEquals(await other.end("SIGTERM"), 0);
    assert((await run("clean")).includes("removed"));
  },
});

Deno.test({
  ...unless(WHY_NOT, "A stop fails if an unknown process uses the data directory of a replica"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    await local(machine, here, "1", "-d");
    await local(machine, here, "kill", "r1");
    using lock = Deno.openSync(join(here, "quartet-local/data/r1/LOCK"), { write: true });
    const isExclusive = true;
    lock.lockSync(isExclusive);
    const { code, stderr } = await machine.quartet(here, "replica", "--local", "stop");
    assertEquals(code, 5);
    assertStringIncludes(stderr, "an unknown process uses quartet-local/data/r1");
  },
});
