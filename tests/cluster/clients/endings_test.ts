/** How commands end after Ctrl-C, and programs after `close`. @module */
import { assert, assertEquals } from "@std/assert";
import { findProcess } from "../../../src/cli/local/os_process.ts";
import { WATCH } from "../../../src/cli/verbs/data/watch.ts";
import { ECHO_MS } from "../../../src/base/interrupts.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { KEYS, Terminal } from "../../harness/terminal.ts";
import { pause } from "../../harness/pause.ts";

const LEDGER = { replicas: 1, inProcess: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };
const NO_TERMINAL = await whyNoProgram("script", "bash");

const DIRECT = ["run", "-A", "main.ts", "client"];
const TASK = ["task", "--quiet", "client"];

/** Its clean-up lasts until a line is typed. */
const JOB =
  `trap 'echo terminated; exit' TERM; trap 'trap "" INT; echo cleaning; read -r; echo cleaned; exit 7' INT; echo working; while :; do sleep 0.1; done`;

async function interruptedJob(start: readonly string[], config: string): Promise<Terminal> {
  const args = [...start, "--config", config, "lock", "a", "--", "bash", "-c", JOB];
  const terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
  await terminal.shows("working");
  await terminal.type(KEYS.ctrlC);
  await terminal.shows("cleaning");
  await pause(3 * ECHO_MS);
  return terminal;
}

for (const start of [DIRECT, TASK]) {
  const name = `lock: after one Ctrl-C a job cleans up under its lock, and a second one kills it: deno ${
    start[0]
  }`;
  clusterTest(unless(NO_TERMINAL, name), LEDGER, async (cluster) => {
    await using once = await interruptedJob(start, cluster.config);
    assertEquals((await cluster.client("lock", "a", "--wait", "0", "--", "true")).code, 5);
    await once.type(KEYS.enter);
    await once.shows("cleaned");
    assertEquals(await once.ended(), 130);

    await using twice = await interruptedJob(start, cluster.config);
    await twice.type(KEYS.ctrlC);
    await pause(3 * ECHO_MS);
    // A job that still ran would now finish.
    await twice.type(KEYS.enter).catch(() => {});
    assertEquals(await twice.ended(), 130);
    assert(!twice.text.includes("cleaned"));
  });
}

clusterTest(
  unless(NO_TERMINAL, "lock: a clean-up that does not end gets SIGTERM"),
  LEDGER,
  async (cluster) => {
    await using terminal = await interruptedJob(DIRECT, cluster.config);
    assertEquals(await terminal.ended(), 130);
    assert(terminal.text.includes("terminated"), terminal.text);
  },
);

clusterTest(
  unless(NO_TERMINAL, "The help's wait for a key succeeds only if the key exists"),
  LEDGER,
  async (cluster) => {
    const recipe = /quartet client (watch .*)#.*exists/.exec(WATCH.details)![1]!;
    const run = async (words: string): Promise<number> =>
      (await runCommand("bash", [
        "-c",
        `"$0" "$@" ${words}`,
        Deno.execPath(),
        ...DIRECT,
        "--config",
        cluster.config,
      ])).code;
    assertEquals(await run(recipe.replace("watch", "watch --for 100ms")), 1);
    await cluster.expectExit("put 7 yes");
    assertEquals(await run(recipe), 0);
  },
);

Deno.test("A program exits after close, although a frozen replica has never greeted it", async () => {
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const program = `
    import { connect } from ${JSON.stringify(import.meta.resolve("../../../src/client/library/exports.ts"))};
    const kv = await connect({ addresses: "127.0.0.1:${silent.addr.port}", lazy: true, timeout_ms: 2000 });
    await kv.get("k").catch(() => {});
    kv.close();
    Deno.unrefTimer(setTimeout(() => Deno.exit(3), 20_000));`;
  assertEquals((await runCommand(Deno.execPath(), ["eval", program])).code, 0);
});

clusterTest(
  unless(NO_TERMINAL, "lock: Ctrl-C ends a job's background workers, which ignore it"),
  LEDGER,
  async (cluster) => {
    const job = "(echo working; sleep 8; echo deployed) & wait";
    const args = [...DIRECT, "--config", cluster.config, "lock", "a", "--", "sh", "-c", job];
    await using terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
    await terminal.shows("working");
    await terminal.type(KEYS.ctrlC);
    await terminal.ended();
    assert(!terminal.text.includes("deployed"));
  },
);

clusterTest(
  unless(NO_TERMINAL, "lock: after a SIGINT from kill, a SIGTERM still lets the job clean up"),
  LEDGER,
  async (cluster) => {
    const job = "trap 'sleep 1; echo cleaned; exit 7' TERM; echo under $PPID.; while :; do sleep 0.1; done";
    const args = [...DIRECT, "--config", cluster.config, "lock", "a", "--", "sh", "-c", job];
    await using terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
    const pid = Number((await terminal.shows(/under (\d+)\./))[1]);
    Deno.kill(pid, "SIGINT");
    await terminal.shows("interrupted");
    Deno.kill(pid, "SIGTERM");
    await terminal.shows("cleaned");
    assertEquals(await terminal.ended(), 130);
  },
);

clusterTest(
  unless(NO_TERMINAL, "lock: Ctrl-C ends a job in another process group, but not a clean-up in one"),
  LEDGER,
  async (cluster) => {
    const job = `timeout 1h sh -c 'sleep 0.3; echo working $$.; sleep 8; echo deployed'`;
    const cleanUp = `timeout 1h sh -c "sleep 0.3; echo cleaned"`;
    const scripts = {
      "the command itself": `exec ${job}`,
      "a child": `${job}; exit`,
      "an orphan": `${job} & wait`,
      "beside a clean-up": `trap '${cleanUp}' INT; ${job} & wait`,
    };
    for (const [name, script] of Object.entries(scripts)) {
      const args = [...DIRECT, "--config", cluster.config, "lock", "a", "--", "bash", "-c", script];
      await using terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
      const [, pid] = await terminal.shows(/working (\d+)\./);
      await terminal.type(KEYS.ctrlC);
      await terminal.ended();
      assertEquals(findProcess(Number(pid)), undefined, name);
      assertEquals(terminal.text.match(/deployed|cleaned/g), script.match(/cleaned/g), name);
    }
  },
);

clusterTest(
  unless(NO_TERMINAL, "lock: after Ctrl-C in a step under timeout, a script does not run its next step"),
  LEDGER,
  async (cluster) => {
    // The first sleep makes the step too old to be taken for a clean-up.
    const step = "sleep 0.3; echo working; exec sleep 5";
    const jobs = [
      `timeout 1h sh -c '${step}'; echo published`,
      // With job control this `timeout` leads a group, but it signals only its child.
      `set -m; timeout -k 1h --foreground 1h bash -c 'sh -c "${step}"; echo published' & wait`,
    ];
    for (const job of jobs) {
      const args = [...DIRECT, "--config", cluster.config, "lock", "a", "--", "bash", "-c", job];
      await using terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
      await terminal.shows("working");
      await terminal.type(KEYS.ctrlC);
      assertEquals(await terminal.ended(), 130, job);
      assert(!terminal.text.includes("published"), job);
    }
  },
);

clusterTest(
  unless(
    NO_TERMINAL ?? await whyNoProgram("perl"),
    "lock: leaves it to timeout to pass Ctrl-C on, because a second one would end a clean-up",
  ),
  LEDGER,
  async (cluster) => {
    // Two signals in a row may count as one. So this leader of a group only has the name, and passes nothing on.
    const leader = "trap : INT; sh -c 'sleep 0.3; echo working; sleep 2; echo undisturbed'; exit";
    const job = ["perl", "-e", 'setpgrp; exec {"sh"} "timeout", "-c", @ARGV', leader];
    const args = [...DIRECT, "--config", cluster.config, "lock", "a", "--", ...job];
    await using terminal = Terminal.open(Deno.execPath(), args, { withinMs: 60_000 });
    await terminal.shows("working");
    await terminal.type(KEYS.ctrlC);
    await terminal.ended();
    assert(terminal.text.includes("undisturbed"), terminal.text);
  },
);
