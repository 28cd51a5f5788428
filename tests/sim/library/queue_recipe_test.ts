/** The manual's job queue in simulated time. @module */
import { assert } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Operation } from "../../../src/client/library/kv_types.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

interface Recipe {
  job(data: string): Operation;
  work(kv: KvClient, handle: () => Promise<void>, signal: AbortSignal): Promise<void>;
}

/** The recipe, with the clock of the cluster and seeded random numbers. */
async function recipeOn(cluster: SimCluster): Promise<Recipe> {
  const [code] = /^\/\/ queue\.mts\n[^]*?(?=^```)/m.exec(manualPage("recipes")!)!;
  const body = code.replaceAll(/^(import .*|export )/gm, "").replaceAll("Math.random", "random");
  const module = `export default (sleep, Date, random, crypto) => { ${body}; return { job, work }; };`;
  const { default: make } = await import(`data:application/typescript,${encodeURIComponent(module)}`);
  const random = Random.of(1, "queue");
  const sleep = (ms: number, _: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve(undefined);
      signal?.addEventListener("abort", resolve);
      cluster.advance(Math.ceil(ms)).then(resolve, resolve);
    });
  const crypto = { randomUUID: () => String(random.between(0, 1e9)) };
  return make(sleep, { now: () => Math.floor(cluster.nowMs) }, () => random.between(0, 999) / 1000, crypto);
}

for (const [atOnce, rounds] of [[120, 2], [1, 100]] as const) {
  Deno.test(`Twelve workers lose less than one race for each claim, if ${atOnce} come at once`, async () => {
    await using cluster = await SimCluster.start({
      replicas: 3,
      keyspace: { main: { keys: "text", mode: "strong" } },
    });
    const { job, work } = await recipeOn(cluster);
    const kv = await cluster.connect();
    const stop = new AbortController();
    let lostCount = 0;
    let doneCount = 0;
    const running = Array.from({ length: 12 }, async () => {
      const worker = await cluster.connect();
      const transaction = worker.transaction.bind(worker);
      worker.transaction = async (input) => {
        const result = await transaction(input);
        if (!result.succeeded) lostCount++;
        return result;
      };
      await work(worker, () => Promise.resolve().finally(() => doneCount++), stop.signal);
    });
    for (let round = 1; round <= rounds; round++) {
      await kv.transaction({ then: Array.from({ length: atOnce }, () => job("")) });
      const endMs = cluster.nowMs + 3000;
      while (doneCount < round * atOnce) {
        assert(cluster.nowMs < endMs, "an idle worker was not woken");
        await cluster.advance(20);
      }
    }
    stop.abort();
    await Promise.all(running);
    assert(lostCount < doneCount, `${lostCount} races were lost for ${doneCount} claims`);
  });
}
