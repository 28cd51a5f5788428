/** Tests of which cluster a client without a cluster file uses, and of replicas that were started by hand. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { readSupervisorState } from "../../../src/cli/local/data_directory.ts";
import { isRunning } from "../../../src/cli/local/os_process.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless } from "../../harness/abilities.ts";
import { LoneMachine, type RunningCommand } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

const WHY_NOT = await whyNoNamespaces();
const OTHER_UID = 61_000;
const SYSTEM_UID = 999;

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
      `your cluster runs in ${second};`,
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
  ...unless(
    WHY_NOT,
    "A cluster in another directory is named with the flags that reach it, and is not stopped",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const first = machine.folder("first");
    const below = machine.folder("first/src");
    const second = machine.folder("second");
    const flags = ["--config", join(first, "quartet-local/cluster.toml")];
    const stopIn = async (directory: string): Promise<string> =>
      (await machine.quartet(directory, "replica", "--local", "stop")).stderr;
    await local(machine, first, "1", "-d");
    assertStringIncludes(await stopIn(below), `add ${flags.join(" ")}\n`);
    const command = `replica --local ${flags.join(" ")} stop\n`;
    assertStringIncludes(await stopIn(second), command);
    assertStringIncludes(await local(machine, second, "1", "-d"), command);
    assertStringIncludes(await local(machine, below, "status", ...flags), ":7411");
    await local(machine, second, ...flags, "stop");
    assertStringIncludes(await stopIn(first), "no cluster is running");
    assertStringIncludes(await local(machine, second, "status"), ":7421");
  },
});

Deno.test({
  ...unless(WHY_NOT, "A forgotten local cluster does not take the writes of a service on the default ports"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [forgotten, away] = [machine.folder("old"), machine.folder("away")];
    const service = await startService(machine, "etc");
    await local(machine, forgotten, "1", "-d");
    const putFrom = async (directory: string): Promise<string> => {
      const { stdout, stderr } = await machine.quartet(directory, "client", "put", "7", "x");
      return stdout + stderr;
    };
    assertMatch(await putFrom(away), /acked p1 /);
    assertMatch(await putFrom(machine.folder("old/below")), /acked r1 /);

    await service.end("SIGTERM");
    const { supervisor } = readSupervisorState(join(forgotten, "quartet-local/data"))!;
    Deno.kill(supervisor.pid, "SIGKILL");
    await eventually(() => !isRunning(supervisor), { withinMs: 10_000, what: "the supervisor has ended" });
    assertMatch(await putFrom(away), /acked r1 /);
  },
});

/** Starts the replica p1 of a service in a new directory. `top` is added to its cluster file. */
function startService(machine: LoneMachine, name: string, top = ""): Promise<RunningCommand> {
  const directory = machine.folder(name);
  const file = `cluster = "production"\n${top}\n[[replica]]\nid = "p1"\naddress = "127.0.0.1:7411"\n` +
    "[keyspace.main]\nreplication = 1\n";
  Deno.writeTextFileSync(join(directory, "cluster.toml"), file, { mode: 0o600 });
  return machine.start(directory, ["replica", "--id", "p1", "--log", "p1.log"], "ready");
}

/** Starts a server that accepts connections under this account, and never answers. */
function startSilent(machine: LoneMachine, uid: number, hostname: string): Promise<RunningCommand> {
  const script =
    `process.setuid(${uid}); const listener = Deno.listen({ hostname: "${hostname}", port: 7411 });
    console.log("listens"); setInterval(() => listener, 1000);`;
  return machine.startCommand(machine.directory, [Deno.execPath(), "eval", script], "listens");
}

Deno.test({
  ...unless(
    WHY_NOT,
    "A service that hangs, or wants its secret or TLS, is not passed over for a local cluster",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [forgotten, away] = [machine.folder("old"), machine.folder("away")];
    const assertPut = async (expected: RegExp): Promise<void> => {
      const { stdout, stderr } = await machine.quartet(away, "client", "put", "7", "x", "--timeout", "1s");
      assertMatch(stdout + stderr, expected);
    };
    const secret = `secret = "quartet-secret.${"5e".repeat(32)}"`;
    let server = await startService(machine, "secret", secret);
    await local(machine, forgotten, "1", "-d");
    await assertPut(/^unauthorized: replica p1 requires/);
    await server.end("SIGTERM");
    server = await startService(machine, "tls", `${secret}\n[settings]\ntls = "required"`);
    await assertPut(/^unauthorized: p1 needs TLS/);
    await server.end("SIGTERM");
    server = await startSilent(machine, SYSTEM_UID, "0.0.0.0");
    await assertPut(/7411 accepts\s+connections/);

    // The silent server now counts as the first replica of a service whose second one answers.
    const pair = machine.folder("pair");
    const replicas = [1, 2].map((at) => `[[replica]]\nid = "p${at}"\naddress = "127.0.0.1:741${at}"\n`);
    Deno.writeTextFileSync(
      join(pair, "cluster.toml"),
      `cluster = "pair"\n${replicas.join("")}[keyspace.main]\nreplication = 2\n`,
    );
    const second = await machine.start(pair, ["replica", "--id", "p2", "--log", "p2.log"], "p2");
    await assertPut(/^using cluster "pair", found on 127.0.0.1:7412/);
    await second.end("SIGTERM");
    await server.end("SIGTERM");
    server = await startSilent(machine, OTHER_UID, "127.0.0.1");
    await assertPut(/acked r1 /);
  },
});

Deno.test({
  ...unless(WHY_NOT, "A paused replica of a local cluster is no service, but another server on its port is"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [here, away] = [machine.folder("here"), machine.folder("away")];
    const put = ["client", "put", "7", "x", "ONE", "--coordinator", "r2", "--timeout", "3s"];
    await local(machine, here, "2", "-d");
    await local(machine, here, "pause", "r1");
    assertMatch((await machine.quartet(away, ...put)).stderr, /^using the local cluster/);
    await local(machine, here, "kill", "r1");
    await startSilent(machine, SYSTEM_UID, "127.0.0.1");
    assertMatch((await machine.quartet(away, ...put)).stderr, /7411 accepts\s+connections/);
  },
});

Deno.test({
  ...unless(WHY_NOT, "A backup of a cluster that the client has found does not replace that of another one"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [forgotten, away] = [machine.folder("old"), machine.folder("away")];
    const backUp = async (...flags: string[]): Promise<[number, ...string[]]> => {
      const { code } = await machine.quartet(away, "client", "backup", "b", ...flags);
      return [code, ...[...Deno.readDirSync(away)].map(({ name }) => name).sort()];
    };
    const service = await startService(machine, "etc");
    await local(machine, forgotten, "1", "-d");
    assertEquals([await backUp(), await backUp()], [[0, "b"], [0, "b"]]);
    const old = Deno.readFileSync(join(away, "b"));
    await service.end("SIGTERM");
    assertEquals(await backUp("--replace"), [2, "b", "b.new-1"]);
    assertEquals(Deno.readFileSync(join(away, "b")), old);
    const named = await backUp("--config", join(forgotten, "quartet-local/cluster.toml"));
    assertEquals(named, [0, "b", "b.kept-1", "b.new-1"]);

    // A local cluster stays the same one without its data. Another one has the same name and ports.
    await local(machine, forgotten, "stop");
    await local(machine, forgotten, "clean");
    await local(machine, forgotten, "1", "-d");
    assertEquals(await backUp(), [0, "b", "b.kept-1", "b.new-1"]);
    await local(machine, forgotten, "stop");
    await local(machine, machine.folder("other"), "1", "-d");
    assertEquals(await backUp(), [2, "b", "b.kept-1", "b.new-1", "b.new-2"]);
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
    const { supervisor } = readSupervisorState(join(here, "quartet-local/data"))!;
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
