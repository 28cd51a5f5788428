/** Tests of `deno task cluster`: its verbs, its errors and its signals. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { readSupervisorState } from "../../../src/cli/local/data_directory.ts";
import { askSupervisor } from "../../../src/cli/local/control.ts";
import { findProcess, isRunning } from "../../../src/cli/local/os_process.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { type TestMember, writeClusterToml } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { binaryUnderTest, type CommandResult, runCommand, runQuartet } from "../../harness/processes.ts";

/** The secret of every cluster here: no command may print it. */
const SECRET = "f1e2d3c4 correct horse battery";

/** A directory with a `cluster.toml` of two replicas, and methods that run `deno task cluster` there. */
class Bench implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "quartet-task-" });
  readonly data = join(this.directory, "data");
  readonly config: string;
  readonly places: readonly TestMember[];
  readonly #children: Deno.ChildProcess[] = [];

  constructor() {
    const { configFile, places } = writeClusterToml(this.directory, { replicas: 2, top: { secret: SECRET } });
    this.config = configFile;
    this.places = places;
  }

  /** The arguments of Deno that run `deno task cluster` with these words. */
  command(words: readonly string[]): string[] {
    const binary = binaryUnderTest();
    const flags = ["--config", this.config, ...(binary === undefined ? [] : ["--binary", binary])];
    return ["run", "-A", join(ROOT, "scripts/cluster.ts"), ...flags, ...words];
  }

  async task(...words: string[]): Promise<CommandResult> {
    const result = await runCommand(Deno.execPath(), this.command(words));
    assert(!(result.stdout + result.stderr).includes(SECRET), "a secret is never printed");
    return result;
  }

  /** Runs `task`, which must succeed, and returns its stdout. */
  async expect(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.task(...words);
    assertEquals(code, 0, `cluster ${words.join(" ")} ended with exit code ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Starts `deno task cluster` in the foreground. Resolves when the replicas are ready. */
  async foreground(args = this.command([])): Promise<Foreground> {
    const child = new Deno.Command(Deno.execPath(), {
      args,
      cwd: ROOT,
      env: { NO_COLOR: "1", npm_command: "" },
      stdout: "piped",
      stderr: "inherit",
      // The child is detached. Why: a terminal also gives each command its own process group.
      detached: true,
    }).spawn();
    this.#children.push(child);
    const foreground = new Foreground(child);
    await eventually(() => foreground.output.includes("Next:"), { withinMs: 20_000, what: "the table" });
    return foreground;
  }

  pidOf(id: string): number {
    const replica = readSupervisorState(this.data)?.replicas.find((candidate) => candidate.id === id);
    if (!replica) throw new Error(`cluster.json names no ${id}`);
    return replica.pid;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.task("stop");
    for (const child of this.#children) await child.status;
    await Deno.remove(this.directory, { recursive: true });
  }
}

/** A running command, and its output so far. */
class Foreground {
  readonly child: Deno.ChildProcess;
  readonly ended: Promise<void>;
  output = "";

  constructor(child: Deno.ChildProcess) {
    this.child = child;
    this.ended = this.#read(child.stdout);
  }

  async #read(stream: ReadableStream<Uint8Array>): Promise<void> {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) this.output += text;
  }
}

Deno.test("The cluster task starts replicas in the background, kills, pauses and restarts one, and stops all", async () => {
  await using bench = new Bench();
  const started = await bench.expect("-d");
  assertMatch(started, /id +address +pid +state +data\nr1 .* ready .*\nr2 .* ready /);
  assertStringIncludes(started, `deno task client --config ${bench.config} put 7 hello\n`);
  const { code, stderr } = await runQuartet(["client", "--config", bench.config, "put", "7", "hello", "TWO"]);
  assertEquals(code, 0, stderr);

  const first = bench.pidOf("r2");
  assertStringIncludes(await bench.expect("kill", "r2"), "r2 was killed (SIGKILL)");
  assertEquals(findProcess(first), undefined);
  assertMatch(await bench.expect("status"), /r2 +\S+ +- +was ended by SIGKILL/);
  assertEquals(await bench.expect("start", "r2"), "r2 is ready\n");
  assertEquals(await bench.expect("start", "r2"), "r2 is already running\n");

  assertStringIncludes(await bench.expect("pause", "r2"), "r2 is paused (SIGSTOP)");
  assertMatch(await bench.expect("status"), /r2 +\S+ +\d+ +paused/);
  assertEquals(await bench.expect("resume", "r2"), "r2 continues\n");

  const second = bench.pidOf("r2");
  assertEquals(await bench.expect("restart", "r2"), "r2 is ready\n");
  assert(bench.pidOf("r2") !== second);
  assertStringIncludes(await bench.expect("logs", "r2"), "r2 | ");

  assertEquals(await bench.expect("stop", "r1"), "r1 stopped\n");
  for (const verb of ["kill", "pause", "resume"]) {
    const { code, stderr } = await bench.task(verb, "r1");
    assertEquals(code, 1);
    assertEquals(
      stderr,
      `cannot ${verb}: r1 is not running; start it: deno task cluster --config ${bench.config} start r1\n`,
    );
  }
  assertMatch(await bench.expect("status"), /r1 +\S+ +- +stopped/);
  const pid = bench.pidOf("r2");
  assertEquals(await bench.expect("stop"), "r1 is not running\nr2 stopped\n");
  assertEquals(findProcess(pid), undefined);
});

Deno.test("A restart with --restore stops all named replicas before it starts any", async () => {
  await using bench = new Bench();
  await bench.expect("-d");
  assertEquals(
    await bench.expect("restart", "r1", "r2", "--restore"),
    "r1 stopped\nr2 stopped\nr1 is ready\nr2 is ready\n",
  );
  const { code, stderr } = await runQuartet(["client", "--config", bench.config, "wait", "up"]);
  assertEquals(code, 0, stderr);
});

Deno.test("While a cluster runs, a second start and clean are refused", async () => {
  await using bench = new Bench();
  await bench.expect("-d");
  const again = await bench.task("-d");
  assertEquals(again.code, 1);
  assertMatch(
    again.stderr,
    /a cluster is already running here \(supervisor \d+, .*cluster\.json\); see deno task cluster/,
  );
  const second = await bench.task("-d", "--data", join(bench.directory, "other"));
  assertStringIncludes(second.stderr, `is already running with --data ${bench.data}`);
  const copy = join(bench.directory, "copy");
  Deno.mkdirSync(copy);
  Deno.copyFileSync(join(bench.data, "cluster.json"), join(copy, "cluster.json"));
  assertStringIncludes((await bench.task("stop", "--data", copy)).stderr, "no cluster is running");
  const refused = await bench.task("clean");
  assertEquals(refused.code, 1);
  assertStringIncludes(refused.stderr, "nothing was removed: replicas are running here; stop them first");
  await bench.expect("stop");
  assertStringIncludes(await bench.expect("clean"), `removed ${join(bench.data, "r1")}\n`);
  assertEquals(await bench.expect("clean"), `nothing to remove in ${bench.data}\n`);
});

Deno.test("Ctrl-C in the terminal stops all replicas once, and their logs are shown until then", async () => {
  await using bench = new Bench();
  const foreground = await bench.foreground();
  const replicas = readSupervisorState(bench.data)!.replicas;
  assertEquals(replicas.map(({ id }) => id), ["r1", "r2"]);
  await bench.expect("restart", "r2");
  await eventually(() => /^r[12] \| .+/m.test(foreground.output), {
    withinMs: 5000,
    what: "a line of a log",
  });
  // Like a terminal, send signals to the whole process group. `deno task` forwards Ctrl-C a second time.
  // Ctrl-Z comes first. Why: a stopped process would not handle Ctrl-C.
  Deno.kill(-foreground.child.pid, "SIGTSTP");
  await eventually(() => foreground.output.includes("cluster | Ctrl-Z does not suspend"), {
    withinMs: 10_000,
    what: "the hint on Ctrl-Z",
  });
  Deno.kill(-foreground.child.pid, "SIGINT");
  foreground.child.kill("SIGINT");
  assertEquals((await foreground.child.status).code, 0);
  await foreground.ended;
  assertStringIncludes(foreground.output, "cluster | r1 stopped, r2 stopped");
  assertEquals(replicas.filter((replica) => isRunning(replica)), []);
  assertEquals(readSupervisorState(bench.data), undefined);
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "A cluster in the foreground ends when the deno task that started it is killed"),
  fn: async () => {
    await using bench = new Bench();
    const flags = bench.command([]).slice(3);
    const foreground = await bench.foreground(["task", "cluster", ...flags]);
    const { replicas } = readSupervisorState(bench.data)!;
    foreground.child.kill("SIGKILL");
    await eventually(() => replicas.every((replica) => !isRunning(replica)), {
      withinMs: 10_000,
      what: "the replicas end",
    });
    await foreground.ended;
    assertStringIncludes(foreground.output, "the command that started this cluster has exited: stopping");
  },
});

Deno.test("A replica that dies by itself is reported, with the command that starts it again", async () => {
  await using bench = new Bench();
  const foreground = await bench.foreground();
  Deno.kill(bench.pidOf("r2"), "SIGKILL");
  const expected =
    `cluster | r2 was ended by SIGKILL; start it again: deno task cluster --config ${bench.config} start r2`;
  await eventually(() => foreground.output.includes(expected), { withinMs: 5000, what: expected });
  assertEquals(await bench.expect("start", "r2"), "r2 is ready\n");
  await bench.expect("stop");
  await foreground.ended;
});

Deno.test("A changed cluster leaves taken ports and returns to them, with a wiped replica and a running program", async () => {
  await using bench = new Bench();
  const text = Deno.readTextFileSync(bench.config);
  const client = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runQuartet(["client", "--config", bench.config, ...words]);
    assertEquals(code, 0, stdout + stderr);
    return stdout;
  };
  await bench.expect("-d");
  await client("keyspace", "create", "tour");
  const kv = await connect({ config: bench.config, keyspace: "tour", level: "ALL", timeout_ms: 20_000 });
  using _client = { [Symbol.dispose]: () => kv.close() };
  await kv.put("greeting", "hello");
  const [, { host, port }] = bench.places as [TestMember, TestMember];
  for (const isTaken of [true, false]) {
    await bench.expect("stop");
    await bench.expect("clean", "r2");
    using _listener = isTaken ? Deno.listen({ hostname: host, port }) : undefined;
    const started = await bench.expect("-d");
    assertEquals(started.includes("may now reach somebody else"), isTaken, started);
    await client("wait", "up");
    assertEquals(await kv.get("greeting"), "hello");
    await eventually(async () => (await client("config")).includes(`${host}:${port}"`) !== isTaken, {
      withinMs: 20_000,
      what: "the replicas agree on the ports",
    });
  }
  assertEquals(Deno.readTextFileSync(bench.config), text);

  Deno.writeTextFileSync(bench.config, text.replaceAll("replication = 2", "replication = 1"));
  await client("apply", "--yes");
  await client("member", "remove", "r2", "--yes");
  await bench.expect("stop");
  assertStringIncludes(await bench.expect("-d"), "r2 was removed from the cluster, and is not started");
});

Deno.test("A replica that does not become ready ends the start, and the end of its log is shown", async () => {
  await using bench = new Bench();
  await Deno.mkdir(bench.data, { recursive: true });
  await Deno.writeTextFile(join(bench.data, "r2"), "a file where a directory should be");
  for (const mode of [["-d"], []]) {
    const { code, stderr } = await bench.task(...mode);
    assertEquals(code, 1);
    assertStringIncludes(stderr, "the cluster did not start, and all replicas were stopped");
    assertMatch(stderr, /r2 ended with exit code \d+ before it was ready/);
    assertMatch(stderr, / r2 \| .*data\/r2/);
    assertEquals(readSupervisorState(bench.data), undefined);
  }
});

Deno.test("Replicas whose supervisor was killed are found and stopped", async () => {
  await using bench = new Bench();
  await bench.expect("-d");
  const { supervisor, replicas } = readSupervisorState(bench.data)!;
  Deno.kill(supervisor.pid, "SIGKILL");
  await eventually(() => !isRunning(supervisor), { withinMs: 5000, what: "the supervisor has ended" });
  const again = await bench.task("-d");
  assertEquals(again.code, 1);
  assertMatch(
    again.stderr,
    /cannot start: replicas are still running \(r1, r2\), but their supervisor \(process \d+\) has exited; .* stop/,
  );
  const status = await bench.task("status");
  assertEquals(status.code, 1);
  assertMatch(status.stdout, /^r1 .* \d+\nr2 .* \d+$/m);
  assertStringIncludes(status.stderr, "replicas are still running (r1, r2)");
  assertEquals(replicas.filter((replica) => isRunning(replica)).length, 2);
  assertMatch(await bench.expect("stop"), /^r1 stopped \(process \d+\)\nr2 stopped \(process \d+\)\n$/);
  assertEquals(replicas.filter((replica) => isRunning(replica)), []);
});

Deno.test("An old cluster.json is reported, and a process that reuses its pid is left alone", async () => {
  await using bench = new Bench();
  const bystander = new Deno.Command("sleep", { args: ["60"] }).spawn();
  try {
    await Deno.mkdir(bench.data, { recursive: true });
    const old = { pid: bystander.pid, startMark: "long ago" };
    await Deno.writeTextFile(
      join(bench.data, "cluster.json"),
      JSON.stringify({
        supervisor: old,
        controlPort: 1,
        token: "",
        configFile: bench.config,
        replicas: [{ id: "r1", ...old }],
      }),
    );
    const { code, stderr } = await bench.task("stop");
    assertEquals(code, 1);
    assertStringIncludes(stderr, `(the last supervisor, process ${bystander.pid}, has exited); start one`);
    assertMatch(
      await bench.expect("-d"),
      new RegExp(`removed .* of supervisor ${bystander.pid}, which has exited`),
    );
    assert(findProcess(bystander.pid) !== undefined);
  } finally {
    bystander.kill();
    await bystander.status;
  }
});

Deno.test("The control port requires the token, and only its owner can read cluster.json", async () => {
  await using bench = new Bench();
  await bench.expect("-d");
  const file = readSupervisorState(bench.data)!;
  await assertRejects(() => askSupervisor({ ...file, token: "guess" }, "stop"));
  assertStringIncludes(await askSupervisor(file, "status"), "ready");
  if (Deno.build.os !== "windows") {
    const { mode } = await Deno.stat(join(bench.data, "cluster.json"));
    assertEquals((mode ?? 0) & 0o777, 0o600);
  }
});

Deno.test("Both names of the launcher control one cluster, and clean removes only a stopped replica", async () => {
  await using bench = new Bench();
  const local = (...words: string[]): Promise<CommandResult> =>
    runQuartet(["replica", "--local", "--config", bench.config, "--data", bench.data, ...words]);
  await bench.expect("2", "-d");
  assertEquals((await local("stop", "r2")).stdout, "r2 stopped\n");
  const refused = await local("clean", "r1", "r2");
  assertEquals(refused.code, 5);
  assertStringIncludes(refused.stderr, "nothing was removed");
  assertEquals(await bench.expect("clean", "r2"), `removed ${join(bench.data, "r2")}\n`);
});

Deno.test("status --json prints the states and the real ports under both names, and every error as an object", async () => {
  await using bench = new Bench();
  const [r1, r2] = bench.places as [TestMember, TestMember];
  const file = Deno.readTextFileSync(bench.config);
  const address = `address = "${r1.host}:${r1.port}"`;
  Deno.writeTextFileSync(
    bench.config,
    file.replace(address, `${address}\nhttp = "${r1.host}:${r1.httpPort}"`),
  );
  const local = (...words: string[]): Promise<CommandResult> =>
    runQuartet(["replica", "--local", "--config", bench.config, ...words]);
  const assertError = (result: CommandResult, exit: number, error: string, cause: RegExp): void => {
    assertEquals([result.code, result.stderr], [exit, ""]);
    const { message, ...rest } = JSON.parse(result.stdout);
    assertEquals(rest, { ok: false, error, definite: true });
    assertMatch(message, cause);
  };
  assertError(await local("status", "--json"), 5, "unavailable", /^no cluster is running in /);
  assertError(await bench.task("status", "--json"), 1, "unavailable", /^no cluster is running in /);
  assertError(await local("status", "--json", "--bogus"), 64, "malformed_request", /--bogus/);
  assertError(await bench.task("-d", "--json"), 2, "malformed_request", /only for the verb status/);

  using _taken = Deno.listen({ hostname: r2.host, port: r2.port });
  await bench.expect("-d");
  await bench.expect("kill", "r2");
  assertError(await local("stop", "--json"), 64, "malformed_request", /only for the verb status/);
  const { code, stdout, stderr } = await local("status", "--json");
  assertEquals([code, stderr, stdout.split("\n").length], [0, "", 2]);
  assertEquals(await bench.expect("status", "--json"), stdout);
  const status = JSON.parse(stdout);
  const offset = Number(status.replicas[1].address.split(":")[1]) - r2.port;
  assert(offset !== 0, "the cluster has moved to other ports");
  const first = {
    id: "r1",
    state: "ready",
    pid: bench.pidOf("r1"),
    address: `${r1.host}:${r1.port + offset}`,
    http: `${r1.host}:${r1.httpPort + offset}`,
    directory: join(bench.data, "r1"),
  };
  const second = {
    id: "r2",
    state: "ended",
    detail: "was ended by SIGKILL",
    address: `${r2.host}:${r2.port + offset}`,
    directory: join(bench.data, "r2"),
  };
  assertEquals(status, { ok: true, replicas: [first, second] });
  const answer = await fetch(`http://${first.http}/v1/status`, {
    headers: { authorization: `Bearer ${SECRET}` },
  });
  assertEquals((await answer.json()).id, "r1");

  const { supervisor } = readSupervisorState(bench.data)!;
  Deno.kill(supervisor.pid, "SIGKILL");
  await eventually(() => !isRunning(supervisor), { withinMs: 5000, what: "the supervisor has ended" });
  assertError(await local("status", "--json"), 5, "unavailable", /^replicas are still running \(r1\)/);
});

Deno.test("An unknown verb or replica is refused with the known ones", async () => {
  await using bench = new Bench();
  const wrong = await bench.task("stauts");
  assertEquals(
    [wrong.code, wrong.stderr],
    [2, 'unknown verb "stauts"; did you mean status? (--help shows all)\n'],
  );
  const nobody = await bench.task("kill", "r9");
  assertEquals([nobody.code, nobody.stderr], [2, 'no replica "r9"; there are r1, r2\n']);
  assertStringIncludes((await bench.task("kill")).stderr, "kill needs one or more of r1, r2: ");
  const file = await bench.task("-d", "--data", join(bench.config, "below"));
  assertEquals(file.code, 1);
  assertStringIncludes(file.stderr, `cannot start: cannot create the directory ${bench.config}/below: `);
  const idle = await bench.task("status");
  assertEquals(
    [idle.code, idle.stderr],
    [1, `no cluster is running in ${bench.data}; start one: deno task cluster --config ${bench.config} -d\n`],
  );
});

Deno.test("A start is refused when --data is a file, and when other machines can reach the addresses", async () => {
  await using bench = new Bench();
  const file = await bench.task("--data", bench.config, "status");
  assertEquals([file.code, file.stderr], [2, `--data ${bench.config}: this is a file, not a directory\n`]);
  const text = await Deno.readTextFile(bench.config);
  const reachable = text.replaceAll(/"127[.\d]+:/g, '"203.0.113.1:').replace(/^secret = .*$/m, "");
  await Deno.writeTextFile(bench.config, reachable);
  const open = await bench.task("-d");
  assertEquals(open.code, 1);
  assertStringIncludes(
    open.stderr,
    "all replicas run on this machine: set addresses such as 127.0.0.1",
  );
  assert(!open.stderr.includes("--insecure"), open.stderr);
});
