/**
 * Tests of a start without a repository: `replica --local`, `client init`, and clients without a cluster
 * file.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { identify, isRunning } from "../../../src/cli/local/os_process.ts";
import { unless } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

const WHY_NOT = await whyNoNamespaces();

/** The commands that the output of a start tells the user to type. */
function nextCommands(output: string): string[] {
  return [...output.matchAll(/^ {2}(\S.* client .*)$/gm)].map(([, command]) => command!);
}

Deno.test({
  ...unless(
    WHY_NOT,
    "In an empty directory, --local 4 starts a cluster, the printed commands work, and the next start has the data",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const cluster = await machine.start(here, ["replica", "--local", "4"], "Ctrl-C");
    assertStringIncludes(cluster.output(), "4 replicas ready");
    assertMatch(
      cluster.output(),
      /^r4 +127\.0\.0\.1:7414 +127\.0\.0\.1:8414 +\d+ +ready +quartet-local\/data\/r4$/m,
    );
    const [put = "", get = "", ...others] = nextCommands(cluster.output());
    assertEquals(others, []);
    const written = await machine.run(here, "sh", "-c", put);
    assertEquals(written.code, 0, written.stderr);
    assertEquals((await machine.run(here, "sh", "-c", get)).stdout, "hello\n");
    assertEquals([...Deno.readDirSync(here)].map(({ name }) => name), ["quartet-local"]);

    const status = await machine.quartet(here, "client", "status");
    assertStringIncludes(status.stderr, "cluster file: quartet-local/cluster.toml\n");
    const [, pid] = /^r2 +\S+ +\S+ +(\d+)/m.exec(cluster.output()) ?? [];
    Deno.kill(Number(pid), "SIGKILL");
    await eventually(() => cluster.output().includes("r2 was ended by SIGKILL; start it again: "), {
      withinMs: 10_000,
      what: "the cluster reports the killed replica",
    });
    const [, again = ""] = /r2 was ended by SIGKILL; start it again: (.*)/.exec(cluster.output()) ?? [];
    assertEquals((await machine.run(here, "sh", "-c", again)).stdout, "r2 is ready\n");

    const rebuild = ["replica", "--local", "restart", "r2", "--rebuild"];
    assertEquals((await machine.quartet(here, ...rebuild)).stdout, "r2 is ready\n");
    const repeated = await machine.quartet(here, ...rebuild);
    assertMatch(repeated.stderr, /r2 runs, but --rebuild is ignored/);
    assertEquals(repeated.code, 5);

    const running = [...cluster.output().matchAll(/^r[134] +\S+ +\S+ +(\d+)/gm)].map(([, id]) =>
      identify(Number(id))
    );
    assertEquals(running.map(isRunning), [true, true, true]);
    assertEquals(await cluster.end("SIGINT"), 0);
    assertMatch(cluster.output(), /r1 stopped, r2 stopped, r3 stopped, r4 stopped\n$/);
    assertEquals(running.map(isRunning), [false, false, false]);
    const down = await machine.run(here, "sh", "-c", get);
    assertEquals(down.code, 5);
    assertMatch(down.stderr, /replica --local 4 starts it\.\n$/);

    const other = await machine.quartet(here, "replica", "--local", "3");
    assertEquals(other.code, 64);
    assertMatch(
      other.stderr,
      /^error: --local 3: the cluster in quartet-local has 4 replicas; start it with .* replica --local 4, or remove it with its data: .* clean && rm -r quartet-local\n$/,
    );
    const second = await machine.start(here, ["replica", "--local", "4"], "Ctrl-C");
    await machine.quartet(here, "replica", "--local", "kill", "r1", "r2", "r3", "r4");
    const unreached = (await machine.run(here, "sh", "-c", get)).stderr;
    const [, start = ""] = /running\? (.*) starts it\.\n$/.exec(unreached) ?? [];
    assertMatch(start, /replica --local start$/, unreached);
    assertEquals((await machine.run(here, "sh", "-c", start)).code, 0);
    assertEquals((await machine.run(here, "sh", "-c", get)).stdout, "hello\n");
    const elsewhere = await machine.quartet(here, "replica", "--local", "stop", "--data", "scratch");
    assertEquals(elsewhere.code, 64, "a second directory would share the ports in the cluster file");
    assertStringIncludes(elsewhere.stderr, "--data needs a cluster file of your own");
    assertEquals(await second.end("SIGTERM"), 0);

    const named = ["replica", "--local", "3", "--config", "quartet-local/cluster.toml", "--data", "scratch"];
    assertStringIncludes(
      (await machine.quartet(here, ...named)).stderr,
      "replica --local --config quartet-local/cluster.toml --data scratch 4, or change the file",
    );
    assertStringIncludes(
      (await machine.quartet(here, "client", "init")).stderr,
      "to reach the cluster in quartet-local, add --config quartet-local/cluster.toml",
    );
  },
});

Deno.test({
  ...unless(
    WHY_NOT,
    "Two local clusters use different ports, clients find that of their directory, and others the one on the default ports",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const [one, two, none] = [machine.folder("one"), machine.folder("two"), machine.folder("none")];
    const missing = await machine.quartet(none, "client", "get", "7");
    assertEquals(missing.code, 2);
    assertMatch(
      missing.stderr,
      /^error: there is no cluster\.toml here, and no replica answers on 127\.0\.0\.1:7411 to/,
    );

    const first = await machine.quartet(one, "replica", "--local", "2", "-d");
    assertEquals(first.code, 0, first.stderr);
    const second = await machine.quartet(two, "replica", "--local", "2", "--detach");
    assertEquals(second.code, 0, second.stderr);
    assertStringIncludes(second.stdout, "may now reach somebody else; use 127.0.0.1:7421 and 127.0.0.1:8421");
    assertMatch(second.stdout, /^r1 +127\.0\.0\.1:7421 +127\.0\.0\.1:8421 /m);
    for (const [directory, value] of [[one, "one"], [two, "two"]] as const) {
      const { code, stderr } = await machine.quartet(directory, "client", "put", "where", value);
      assertEquals(code, 0, stderr);
    }
    assertEquals((await machine.quartet(one, "client", "get", "where")).stdout, "one\n");
    assertEquals((await machine.quartet(two, "client", "get", "where")).stdout, "two\n");

    const got = await machine.quartet(none, "client", "--coordinator", "r2", "get", "where");
    assertEquals(got.stdout, "one\n");
    assertMatch(
      got.stderr,
      /^using the local cluster of \w+ \(.*\/one\/quartet-local\/cluster\.toml\), found on .*\nok .* coordinator r2 /,
    );
    const wrong = await machine.quartet(none, "client", "--coordinator", "r3", "get", "where");
    assertStringIncludes(
      wrong.stderr,
      'no such replica in cluster "quartet" on 127.0.0.1:7411; known: r1 r2\n',
    );

    // A supervisor that was killed leaves its replicas running.
    const { supervisor } = JSON.parse(Deno.readTextFileSync(join(two, "quartet-local/data/cluster.json")));
    Deno.kill(supervisor.pid, "SIGKILL");
    await eventually(() => !isRunning(supervisor), { withinMs: 5000, what: "the supervisor has ended" });
    const refused = await machine.quartet(two, "replica", "--local", "2");
    assertEquals(refused.code, 5);
    const [, stop = ""] =
      /replicas are still running \(r1, r2\), .*; stop them: (.*)\n$/.exec(refused.stderr) ?? [];
    assertMatch((await machine.run(two, "sh", "-c", stop)).stdout, /^r1 stopped .*\nr2 stopped /);
    assertEquals(
      (await machine.quartet(one, "replica", "--local", "stop")).stdout,
      "r1 stopped\nr2 stopped\n",
    );

    // Another cluster takes a port of a stopped one, which then starts on another port with its data.
    assertEquals((await machine.quartet(none, "replica", "--local", "1", "-d")).code, 0);
    const moved = await machine.quartet(one, "replica", "--local", "2", "-d");
    assertMatch(moved.stdout, /^r1 +127\.0\.0\.1:7421 .*\nr2 +127\.0\.0\.1:7422 /m);
    assertEquals((await machine.quartet(one, "client", "get", "where")).stdout, "one\n");
    const file = Deno.readTextFileSync(join(one, "quartet-local/cluster.toml"));
    assertStringIncludes(file, "127.0.0.1:7421", "a copy of the file has the new ports");
  },
});

Deno.test({
  ...unless(WHY_NOT, "client init writes a file with which a cluster starts, and never overwrites it"),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const path = join(here, "cluster.toml");
    const made = await machine.quartet(here, "client", "init");
    assertEquals([made.code, made.stdout], [0, ""]);
    assertStringIncludes(made.stderr, "wrote cluster.toml with 3 replicas");
    const text = await Deno.readTextFile(path);
    const again = await machine.quartet(here, "client", "init", "--replicas", "5");
    assertEquals(again.code, 2);
    assertStringIncludes(again.stderr, "cluster.toml already exists, and was not changed");
    assertEquals(await Deno.readTextFile(path), text);

    const wrong = await machine.quartet(here, "replica", "--local", "4");
    assertEquals(wrong.code, 64);
    assertStringIncludes(wrong.stderr, "--local 4: cluster.toml has 3 replicas; ");
    const [, start = ""] = /^ {2}(.* replica --local 3)/m.exec(made.stderr) ?? [];
    const started = await machine.run(here, "sh", "-c", `${start} -d`);
    assertEquals(started.code, 0, started.stderr);
    for (const keyspace of ["main", "ledger"]) {
      const put = await machine.quartet(
        here,
        "client",
        "--keyspace",
        keyspace,
        "put",
        "7",
        "hello",
        "--timeout",
        "9s",
      );
      assertEquals(put.code, 0, put.stderr);
    }
    const status = await machine.quartet(here, "client", "status");
    assertEquals([status.code, status.stderr], [0, ""], "the file in the directory is no news");
    assert(Deno.statSync(join(here, "data", "r3")).isDirectory);
    assertEquals((await machine.quartet(here, "replica", "--local", "stop")).code, 0);
  },
});
