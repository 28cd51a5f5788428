/** Runs job queues on real replicas, with workers in TypeScript and in Python. @module */
import { assert, assertEquals } from "@std/assert";
import { fromFileUrl } from "@std/path";
import { print } from "../../../scripts/print.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi, unless, whyNoProgram } from "../../harness/abilities.ts";
import { PATIENT } from "../../harness/cluster_file.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { installClient, keyspacesWith, leaderOf, urlsOf } from "../../harness/python.ts";
import { sized } from "../../harness/sized.ts";

const WHY_NOT = await whyNoProgram("python3");

function programPath(name: string): string {
  return fromFileUrl(new URL(`testdata/${name}`, import.meta.url));
}

clusterTest(
  requiredInCi(WHY_NOT, "quartet_queue.py runs, repeats, sets aside and cancels jobs"),
  { replicas: 1, http: true, keyspaces: keyspacesWith(1), settings: PATIENT },
  async (cluster) => {
    const args = [programPath("queues.py"), ...urlsOf(cluster)];
    const env = await installClient(cluster, "quartet_queue.py");
    const { code, stderr } = await runCommand("python3", args, "", env);
    assertEquals(code, 0, stderr);
  },
);

clusterTest(
  unless(WHY_NOT, "Through kills of workers and of the leader, a webhook service ends each event once"),
  { replicas: 3, http: true, keyspaces: { ledger: keyspacesWith(3).ledger! } },
  async (cluster) => {
    await using kv = await connect({ config: cluster.config, timeout_ms: 60_000 });
    const roundCount = sized(6, 60);
    let round = 0;
    const received: string[] = [];
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen: () => {} },
      async ({ url }) => {
        const { pathname } = new URL(url);
        await new Promise((resolve) => setTimeout(resolve, 300));
        if (pathname.startsWith("/down/")) return new Response("down", { status: 503 });
        // Delete the tenant while one of its jobs runs.
        if (
          pathname.startsWith("/deleted/") && round >= roundCount / 2 && await kv.get("tenant/deleted/name")
        ) {
          await kv.deletePrefix("tenant/deleted/");
        }
        received.push(pathname);
        return new Response(null, { status: 204 });
      },
    );
    const endpoint = `http://127.0.0.1:${server.addr.port}`;
    const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
    const env = await installClient(cluster, "quartet_queue.py");
    const typescript = ["run", "-A", "--no-check", programPath("webhooks.ts"), endpoint, ...addresses];
    const python = [programPath("webhooks.py"), endpoint, ...urlsOf(cluster)];
    const start = async (number: number): Promise<Deno.ChildProcess> => {
      const worker = number % 2 === 0
        ? new Deno.Command(Deno.execPath(), { args: typescript, stdout: "piped" }).spawn()
        : new Deno.Command("python3", { args: python, env, stdout: "piped" }).spawn();
      for await (const _ of worker.stdout) break;
      return worker;
    };
    const kill = async (worker: Deno.ChildProcess): Promise<void> => {
      worker.kill("SIGKILL");
      assertEquals((await worker.status).signal, "SIGKILL");
    };

    const hooks = kv.queue("hooks");
    for (const tenant of ["up", "down", "deleted"]) await kv.put(`tenant/${tenant}/name`, tenant);
    const workers = await Promise.all([0, 1, 2, 3].map(start));
    try {
      for (; round < roundCount; round++) {
        await kill(workers[round % 4]!);
        workers[round % 4] = await start(round % 4);
        if (round % 3 !== 1) continue;
        const leader = await leaderOf(cluster);
        await cluster.kill9(leader);
        await cluster.start(leader);
      }
      await eventually(async () => await kv.count("queues/hooks/job/") === (await hooks.counts()).failed, {
        withinMs: 120_000,
        what: "only failed jobs are left",
      });
    } finally {
      await Promise.all(workers.map(kill));
    }

    const entriesOf = (prefix: string): Promise<string[]> =>
      Array.fromAsync(kv.scan(prefix), ({ key, value }) => `${key.slice(prefix.length)} ${value}`);
    assertEquals(await entriesOf("tenant/deleted/"), []);
    assertEquals(await entriesOf("tenant/down/delivered/"), []);
    const failed = await Array.fromAsync(hooks.failed(), ({ id }) => `${id} 1`);
    for (const tenant of ["up", "down"]) {
      const [accepted, delivered, dropped] = await Promise.all(
        ["accepted", "delivered", "dropped"].map((kind) => entriesOf(`tenant/${tenant}/${kind}/`)),
      );
      assertEquals([...delivered!, ...dropped!].sort(), accepted);
      assertEquals(await kv.get(`tenant/${tenant}/open`), "0");
      assertEquals(dropped!.filter((entry) => !failed.includes(entry)), []);
      assertEquals(
        delivered!.filter((entry) => !received.some((path) => entry.startsWith(path.split("/")[3]!))),
        [],
      );
      print(`${tenant}: ${accepted!.length} events, of which ${delivered!.length} were delivered`);
    }
    for (const language of ["typescript", "python"]) {
      assert(received.some((path) => path.includes(`/${language}/`)), `no delivery by ${language}`);
    }
  },
);
