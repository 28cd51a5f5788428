/** Commands and HTTP requests do what they say, or fail. @module */
import { assert, assertEquals, assertFalse, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, type LocalCluster, runQuartet } from "../../harness/processes.ts";
import { KEYS, Terminal } from "../../harness/terminal.ts";

const LEDGER = { replicas: 1, inProcess: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };
const CARTS = { ...LEDGER, http: true, keyspaces: { carts: { keys: "text", siblings: true } } };
const NO_TERMINAL = await whyNoProgram("script", "bash");

/** Runs a script of bash on a terminal. `"$@"` in the script is the client of the cluster. */
function inBash({ config }: LocalCluster, script: string): Terminal {
  const client = [Deno.execPath(), "run", "-A", "main.ts", "client", "--config", config];
  return Terminal.open("bash", ["-c", script, "bash", ...client], { withinMs: 60_000 });
}

clusterTest("A script stops at a use without a name", LEDGER, async (cluster) => {
  await cluster.expectExit("put a kept");
  for (const use of ["use ", "SELECT", "use --json", "use ''"]) {
    const { code } = await cluster.clientWithInput(`${use}\ndelete a\n`, "--keep-going");
    assertEquals([code, (await cluster.client("get", "a")).stdout], [2, "kept\n"], use);
  }
});

clusterTest("A script stops at a level that stands in for a value or a key", LEDGER, async (cluster) => {
  await cluster.expectExit("put a kept");
  for (const line of ["put a LINEARIZABLE", "delete a 1"]) {
    const { code } = await cluster.clientWithInput(`${line}\ndelete a\n`);
    assertEquals([code, (await cluster.client("get", "a")).stdout], [2, "kept\n"], line);
  }
});

clusterTest("An export as CSV is the same while somebody holds a lock", LEDGER, async (cluster) => {
  await cluster.expectExit("put a 1");
  const { stdout } = await cluster.expectExit("export --format csv");
  const path = join(cluster.directory, "keys.csv");
  const client = [Deno.execPath(), "run", "-A", "main.ts", "client", "--config", cluster.config];
  const holder = await runQuartet([...client.slice(4), "lock", "nightly", "--", ...client, "export", path]);
  assertEquals(holder.code, 0, holder.stderr);
  assertEquals((await Deno.readTextFile(path)).trim(), stdout.trim());
});

clusterTest("An HTTP delete without a context deletes all siblings", CARTS, async (cluster) => {
  const { host, httpPort } = cluster.places[0]!;
  const url = `http://${host}:${httpPort}/v1`;
  const requests: [path: string, init: RequestInit][] = [
    ["keyspaces/carts/keys/a", { method: "DELETE" }],
    ["keyspaces/carts/keys/a?session=", { method: "DELETE" }],
    ["keyspaces/carts/keys/a?context=", { method: "DELETE" }],
    ["batch?keyspace=carts", { method: "POST", body: '[{"op":"delete","key":"a"}]' }],
  ];
  for (const [path, init] of requests) {
    await cluster.clientWithInput("put a milk\nput a tea\n");
    const response = await fetch(`${url}/${path}`, {
      ...init,
      headers: { "Content-Type": "application/json" },
    });
    const body = await response.text();
    assertEquals([response.status, (await cluster.client("get", "a")).code], [200, 4], `${path} ${body}`);
  }
});

Deno.test("An argument in which Deno has replaced bytes is refused", async () => {
  const client = await runQuartet(["client", "delete", "--prefix", "M\ufffdller/", "--json"]);
  assertEquals(client.code, 2);
  assertStringIncludes(JSON.parse(client.stdout).message, "stdin");
  const replica = await runQuartet(["replica", "verify", "M\ufffdller"]);
  assertEquals(replica.code, 64);
  assertStringIncludes(replica.stderr, "argument 3 is not UTF-8");
});

clusterTest(
  unless(NO_TERMINAL, "The console refuses U+FFFD, and a script stores it"),
  LEDGER,
  async (cluster) => {
    await cluster.clientWithInput("put \ufffd kept\n");
    await using terminal = inBash(cluster, '"$@"');
    await terminal.shows("r1> ");
    await terminal.enter("delete \ufffd");
    await terminal.shows("is not UTF-8");
    await terminal.enter("get $'\\ufffd'");
    await terminal.shows("kept");
  },
);

clusterTest("apply refuses --keyspace, because it changes all keyspaces", LEDGER, async (cluster) => {
  assertStringIncludes((await cluster.expectExit("apply --keyspace ledger --yes", 2)).stderr, "--keyspace");
});

clusterTest(
  unless(NO_TERMINAL, "export escapes control characters on a terminal, and only there"),
  LEDGER,
  async (cluster) => {
    const value = "\x1b]0;title\x07 \x9d0;title\x9c";
    await cluster.client("put", "a", value);
    await using terminal = inBash(cluster, '"$@" export --format csv; "$@" export --format csv | od -c');
    await terminal.ended();
    assertStringIncludes(terminal.raw, '\r\na,"\\u001b]0;title\\u0007 \\u009d0;title\\u009c"\r\n');
    assertFalse(terminal.raw.includes("\\u000d"));
    assertStringIncludes(terminal.raw, " 033 ");
  },
);

clusterTest(
  unless(NO_TERMINAL, "After Ctrl-C in a verb, bash does not run its next line"),
  LEDGER,
  async (cluster) => {
    const job = `sh -c 'trap "echo cleaned; exit 0" INT; echo working; while :; do sleep 0.1; done'`;
    const verbs: [command: string, begun: string, ended: string][] = [
      ['"$@" watch', "watching", "continue with --after"],
      [`"$@" lock a -- ${job}`, "working", "cleaned"],
      ['"$@" status --watch', "ready", ""],
    ];
    for (const [command, begun, ended] of verbs) {
      await using terminal = inBash(cluster, `${command}; echo next line`);
      await terminal.shows(begun);
      await terminal.type(KEYS.ctrlC);
      assertEquals(await terminal.ended(), 130, terminal.text);
      assertStringIncludes(terminal.text, ended);
    }
    await cluster.expectExit("lock a --wait 0 -- true");
  },
);

clusterTest(
  unless(NO_TERMINAL, "After Ctrl-C an export removes its file, and bash does not run its next line"),
  { replicas: 2, keyspace: { keys: "text", replication: 2 } },
  async (cluster) => {
    await cluster.kill9("r2");
    const path = join(cluster.directory, "keys.ndjson");
    await using terminal = inBash(cluster, `"$@" export '${path}' --level ALL; echo next line`);
    await terminal.shows("waiting for up to");
    await terminal.type(KEYS.ctrlC);
    assertEquals(await terminal.ended(), 130, terminal.text);
    assertStringIncludes(terminal.text, "no file was written");
    assert([...Deno.readDirSync(cluster.directory)].every(({ name }) => !name.startsWith("keys.")));
  },
);
