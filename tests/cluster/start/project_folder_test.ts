/** A local cluster in the folder of a project, beside git and tools that watch files. @module */
import { existsSync } from "node:fs";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { readSupervisorState } from "../../../src/cli/local/data_directory.ts";
import { isRunning } from "../../../src/cli/local/os_process.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

const WHY_NOT = await whyNoNamespaces();
const FILE = "quartet-local/cluster.toml";

/** Runs `quartet WORDS`, which must succeed, and returns its stdout. */
async function succeed(machine: LoneMachine, directory: string, words: string): Promise<string> {
  const { code, stdout, stderr } = await machine.quartet(directory, ...words.split(" "));
  assertEquals(code, 0, `${words}: ${stderr}`);
  return stdout;
}

/** Runs `quartet WORDS`, which must say that `file` is missing, and returns the command at the end of the error. */
async function wayOut(machine: LoneMachine, directory: string, words: string, file: string): Promise<string> {
  const { code, stderr } = await machine.quartet(directory, ...words.split(" "));
  assert(code !== 0, words);
  assertStringIncludes(stderr, `${file} is missing`);
  return stderr.slice(stderr.lastIndexOf(": ") + 2);
}

async function follow(machine: LoneMachine, directory: string, command: string): Promise<void> {
  const { code, stderr } = await machine.run(directory, "sh", "-c", command);
  assertEquals(code, 0, `${command}: ${stderr}`);
}

/** The files that nodemon and Jest watch, each with the time of its last change. */
function watchedFiles(directory: string): string[] {
  return [...Deno.readDirSync(directory)].flatMap(({ name, isDirectory }) => {
    const path = join(directory, name);
    if (isDirectory) return watchedFiles(path);
    return /\.(json|[cm]?[jt]s)$/.test(name) ? [`${path} ${Deno.statSync(path).mtime?.getTime()}`] : [];
  }).sort();
}

Deno.test({
  ...unless(WHY_NOT, "Requests and the supervisor's sign of life change no file that nodemon watches"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const app = machine.folder("app");
    await succeed(machine, app, "replica --local 1 -d --private");
    const signOfLife = async (): Promise<void> => {
      const touchedMs = () => Deno.statSync(join(app, "quartet-local/data/supervisor.lock")).mtime?.getTime();
      const firstMs = touchedMs();
      await eventually(() => touchedMs() !== firstMs, { withinMs: 10_000, what: "the lock is touched" });
    };
    // Let the start finish, which writes JSON files.
    await signOfLife();
    const before = watchedFiles(app);
    await succeed(machine, app, "client put 7 x");
    await succeed(machine, app, "client put 7 x --keyspace ledger");
    await succeed(machine, app, "replica --local status");
    await signOfLife();
    assertEquals(watchedFiles(app), before);
  },
});

Deno.test({
  ...unless(WHY_NOT, "A missing file of quartet-local is written again with its replicas and keyspaces"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const app = machine.folder("app");
    const below = machine.folder("app/src");
    const path = join(app, FILE);
    await succeed(machine, app, "replica --local 2 -d --private");
    Deno.writeTextFileSync(path, '\n[keyspace.mine]\nkeys = "text"\nreplication = 2\n', { append: true });
    await succeed(machine, app, "client apply --yes");
    await succeed(machine, app, "client put 7 kept --keyspace mine");
    const configuration = async (): Promise<unknown> =>
      JSON.parse(await succeed(machine, app, "client config --json")).content;
    const before = await configuration();
    assert(before !== undefined);

    Deno.removeSync(path);
    await wayOut(machine, app, "replica --local restart r1", FILE);
    await wayOut(machine, app, "replica --local 3 -d", FILE);
    assert(!existsSync(path), "a refused start has left a default file");
    await follow(machine, below, await wayOut(machine, below, "client get 7", FILE));
    assertEquals(await configuration(), before);

    Deno.removeSync(path);
    assertEquals(await succeed(machine, app, "replica --local stop"), "r1 stopped\nr2 stopped\n");
    assert(!existsSync(path), "a new file would make git stash pop fail");
    await follow(machine, app, await wayOut(machine, app, "replica --local status", FILE));
    assertEquals(await configuration(), before);
    assertEquals(await succeed(machine, app, "client get 7 --keyspace mine"), "kept\n");
  },
});

Deno.test({
  ...unless(WHY_NOT, "Restoring the original file after it was written again undoes no command"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const app = machine.folder("app");
    const path = join(app, FILE);
    await succeed(machine, app, "replica --local 1 -d");
    await succeed(machine, app, "client keyspace create mine keys=text replication=1 --yes");
    await succeed(machine, app, "client put k kept --keyspace mine");
    const original = Deno.readTextFileSync(path);
    for (const change of [() => Deno.removeSync(path), () => Deno.writeTextFileSync(path, original)]) {
      await succeed(machine, app, "replica --local stop");
      change();
      await succeed(machine, app, "replica --local -d");
    }
    const log = Deno.readTextFileSync(join(app, "quartet-local/data/r1.log"));
    assert(!log.includes("was edited"), log);
    assertEquals(await succeed(machine, app, "client get k --keyspace mine"), "kept\n");
  },
});

Deno.test({
  ...unless(WHY_NOT, "A cluster whose file and data were removed can be stopped"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const app = machine.folder("app");
    await succeed(machine, app, "replica --local 1 -d");
    const { replicas } = readSupervisorState(join(app, "quartet-local/data"))!;
    Deno.removeSync(join(app, "quartet-local"), { recursive: true });
    await follow(machine, app, await wayOut(machine, app, "replica --local status", FILE));
    assertEquals(replicas.map(isRunning), [false]);
    assert(!existsSync(join(app, FILE)), "a new file would make git stash pop fail");
  },
});

Deno.test({
  ...unless(WHY_NOT, "A user's missing cluster file is named, with a command that stops its cluster"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const app = machine.folder("app");
    await succeed(machine, app, "client init --replicas 1");
    await succeed(machine, app, "replica --local -d --data store");
    const { replicas } = readSupervisorState(join(app, "store"))!;
    Deno.removeSync(join(app, "cluster.toml"));
    const mistyped = await machine.quartet(app, "replica", "--local", "stop", "--config", "other.toml");
    assertStringIncludes(mistyped.stderr, "other.toml: no such file");
    await follow(machine, app, await wayOut(machine, app, "replica --local status", "cluster.toml"));
    assertEquals(replicas.map(isRunning), [false]);
    assert(!existsSync(join(app, "quartet-local")));
  },
});

Deno.test({
  ...unless(WHY_NOT, "stop leaves alone a replica whose relative paths belong to another directory"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [app, empty] = [machine.folder("app"), machine.folder("empty")];
    await succeed(machine, app, "client init --replicas 1");
    const start = "replica --config cluster.toml --id r1 --data data/r1 --log r1.log";
    await machine.start(app, start.split(" "), "ready");
    const { stderr } = await machine.quartet(empty, "replica", "--local", "stop");
    assertStringIncludes(stderr, "there is no cluster here");
    await succeed(machine, app, "client wait up");
  },
});
