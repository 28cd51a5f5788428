/** Runs the manual's job queue, with workers in TypeScript and in Python. @module */
import { assert, assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { print } from "../../../scripts/print.ts";
import { ROOT } from "../../../scripts/repository.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { Operation } from "../../../src/client/library/kv_types.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { installClient, leaderOf, urlsOf } from "../../harness/python.ts";
import { sized } from "../../harness/sized.ts";

const OPTIONS = {
  replicas: 3,
  http: true,
  keyspaces: { ledger: { keys: "text", mode: "strong", replication: 3 } },
};
const LINES_MAX = 50;

/** Each worker counts its runs, and fails the job "bad". The effect of a job is one increment. */
const TYPESCRIPT_WORKER = `import { connect } from "quartet-kv";
import { work } from "./queue.mts";
const kv = await connect({ addresses: Deno.args });
await work(kv, async (data) => {
  await kv.increment(data === "bad" ? "runs/bad" : "runs/typescript");
  if (data === "bad") throw new Error("bad");
  await new Promise((resolve) => setTimeout(resolve, 100));
  return [{ op: "increment", key: "done/" + data, by: 1 }];
});`;

const PYTHON_WORKER = `import json, sys, time
from quartet import Client
from job_queue import job, work
kv = Client(sys.argv[1:], keyspace="ledger")
half_emoji = "é" + chr(0xD83D)
assert json.loads(job(half_emoji)["value"].encode().decode())["data"] == half_emoji
def handle(data):
    kv.increment("runs/bad" if data == "bad" else "runs/python")
    if data == "bad":
        raise ValueError(data)
    time.sleep(0.1)
    return [{"op": "increment", "key": "done/" + data}]
kv.txn(if_=[{"key": "added", "less": 1}], then=[{"op": "increment", "key": "added"}, job("from python", 200)])
work(kv, handle)`;

interface Recipe {
  job(data: string, delayMs?: number): Operation;
}

/** Saves both recipes with shorter times, and imports the one in TypeScript. */
async function saveRecipes({ directory }: LocalCluster): Promise<Recipe> {
  for (const name of ["queue.mts", "job_queue.py"]) {
    const [code] = new RegExp(`^(//|#) ${name}\n[^]*?(?=^\`\`\`)`, "m").exec(manualPage("recipes")!)!;
    assert(code.split("\n").length <= LINES_MAX + 1, `${name} is too long`);
    await Deno.writeTextFile(join(directory, name), code.replace("30_000, 1000,", "3000, 20,"));
  }
  return await import(toFileUrl(join(directory, "queue.mts")).href);
}

clusterTest(
  unless(
    await whyNoProgram("python3"),
    "Through kills of workers and of the leader, each job has its effect once",
  ),
  OPTIONS,
  async (cluster) => {
    const { job } = await saveRecipes(cluster);
    const env = await installClient(cluster);
    const cwd = cluster.directory;
    await Deno.writeTextFile(join(cwd, "worker.ts"), TYPESCRIPT_WORKER);
    await Deno.writeTextFile(join(cwd, "worker.py"), PYTHON_WORKER);
    const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
    const commands = [
      [
        Deno.execPath(),
        "run",
        "-A",
        "--no-check",
        "--config",
        join(ROOT, "deno.json"),
        "worker.ts",
        ...addresses,
      ],
      ["python3", "worker.py", ...urlsOf(cluster)],
    ];
    const start = (number: number): Deno.ChildProcess => {
      const [command, ...args] = commands[number % 2]!;
      return new Deno.Command(command!, { args, cwd, env, stdout: "null", stderr: "null" }).spawn();
    };
    const kill = async (worker: Deno.ChildProcess): Promise<void> => {
      worker.kill("SIGKILL");
      assertEquals((await worker.status).signal, "SIGKILL");
    };
    await using kv = await connect({ config: cluster.config, timeout_ms: 60_000 });
    const names = ["from python"];
    const workers = [0, 1, 2, 3].map(start);
    try {
      await kv.transaction({ then: [job("bad"), { op: "put", key: "queue/paused", value: "no" }] });
      for (let round = 0; round < sized(8, 100); round++) {
        const added = Array.from({ length: 30 }, (_, at) => `${round}.${at}`);
        await kv.transaction({ then: added.map((name, at) => job(name, at % 3 === 0 ? 299.5 : 0)) });
        names.push(...added);
        await eventually(async () => await kv.count("done/") >= names.length - 20, {
          withinMs: 120_000,
          what: "the workers are busy",
        });
        await kill(workers[round % 4]!);
        workers[round % 4] = start(round % 4);
        if (round % 3 !== 1) continue;
        const leader = await leaderOf(cluster);
        await cluster.kill9(leader);
        await cluster.start(leader);
      }
      await eventually(async () => await kv.count("queue/0") === 0, {
        withinMs: 120_000,
        what: "the queue is empty",
      });
    } finally {
      await Promise.all(workers.map(kill));
    }
    const done = await Array.fromAsync(kv.scan("done/"), ({ key, value }) => `${key} ${value}`);
    assertEquals(done.sort(), names.map((name) => `done/${name} 1`).sort());
    const failed = await Array.fromAsync(kv.scan("failed/"), ({ value }) => JSON.parse(value));
    assertEquals(failed, [{ data: "bad", attempts: 5 }]);
    const runs = await Promise.all(
      ["typescript", "python"].map(async (name) => Number(await kv.get(`runs/${name}`))),
    );
    assert(runs.every((count) => count > 0), `${runs}`);
    print(`${names.length} jobs were started ${runs.join(" + ")} times`);
  },
);
