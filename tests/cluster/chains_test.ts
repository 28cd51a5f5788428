/**
 * Tests of causal consistency on three real replicas with delayed messages: a session that has read a write
 * also reads the writes that it depends on.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { print } from "../../scripts/print.ts";
import type { Result } from "../../src/base/failure.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Receipt, Reply } from "../../src/protocol/reply.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { PATIENT_PEERS } from "../../src/testing/cluster_toml.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../harness/processes.ts";

/** `QUARTET_CHAINS=1000` makes the long run. */
const CHAINS = Number(Deno.env.get("QUARTET_CHAINS") ?? 100);

/** The number of chains that run at the same time. */
const CHAINS_AT_A_TIME = 25;

/** The delay that each replica adds to every line that it sends or receives. */
const DELAY = "20ms";

/** A client with one session: each request has the token of the last answer. */
class Session {
  readonly #client: ClusterClient;
  #token = "";
  /** The number of answers that may be stale. */
  staleCount = 0;

  constructor(client: ClusterClient) {
    this.#client = client;
  }

  async put(replica: string, key: string, value: string): Promise<void> {
    const common = { key, value, level: "ONE", session: this.#token } as const;
    const result = await this.#client.ask(replica, { op: "put", ...common });
    assert(result.ok, JSON.stringify(result));
    this.#take(result);
  }

  /** Reads a key; undefined if it does not exist. */
  async get(replica: string, key: string): Promise<string | undefined> {
    const result = await this.#client.ask(replica, { op: "get", key, level: "ONE", session: this.#token });
    assert(result.ok || result.failure.code === "not_found", JSON.stringify(result));
    this.#take(result);
    return result.ok && result.value.kind === "value" ? result.value.value : undefined;
  }

  /** Reads the key until it has this value. */
  async getUntilThere(replica: string, key: string, value: string): Promise<void> {
    const what = `${replica} has ${key}`;
    await eventually(async () => await this.get(replica, key) === value, { withinMs: 20_000, what });
  }

  #take(result: Result<Reply, Failure>): void {
    const answer: Pick<Receipt, "session" | "maybe_stale"> = !result.ok
      ? result.failure
      : "receipt" in result.value
      ? result.value.receipt
      : {};
    assert(answer.session !== undefined && answer.session > this.#token, JSON.stringify(result));
    this.#token = answer.session;
    if (answer.maybe_stale) this.staleCount++;
  }
}

/**
 * Reads t through r2, writes u there, and then reads u and t through r3. Returns this last value of t, and
 * the number of answers that may be stale.
 */
async function followChain(
  client: ClusterClient,
  { t, u, value }: Chain,
): Promise<{ readonly found: string | undefined; readonly staleCount: number }> {
  const [second, third] = [new Session(client), new Session(client)];
  await second.getUntilThere("r2", t, value);
  await second.put("r2", u, value);
  await third.getUntilThere("r3", u, value);
  return { found: await third.get("r3", t), staleCount: second.staleCount + third.staleCount };
}

/** The two keys of a chain, and the value of both. */
interface Chain {
  readonly t: string;
  readonly u: string;
  readonly value: string;
}

/** Calls `work` for each chain, with `CHAINS_AT_A_TIME` calls in flight. */
async function forAll(chains: readonly Chain[], work: (chain: Chain) => Promise<void>): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: CHAINS_AT_A_TIME }, async () => {
    for (let chain = chains[next++]; chain !== undefined; chain = chains[next++]) await work(chain);
  }));
}

async function fault(cluster: LocalCluster, ...words: string[]): Promise<void> {
  const { code, stderr } = await cluster.client("fault", ...words);
  assertEquals(code, 0, stderr);
}

clusterTest(
  `H12: reads at ONE respect causality in ${CHAINS} chains over three replicas, although messages are delayed and lost`,
  {
    inProcess: true,
    replicas: 3,
    keyspace: {
      keys: "text",
      default_level: "ONE",
      read_repair: "off",
      hinted_handoff: false,
      anti_entropy: false,
    },
    top: { faults: true },
    settings: PATIENT_PEERS,
  },
  async (cluster) => {
    using client = new ClusterClient(cluster);
    const chains = Array.from({ length: CHAINS }, (_, number): Chain => ({
      t: `t${number}`,
      u: `u${number}`,
      value: `v${number}`,
    }));
    // Messages from r1 to r3 are also dropped. Why: a write that is only delayed reaches r3 before anything
    // that went through r2.
    await fault(cluster, "one-way", "r1", "r3", "--for", "10m");
    await fault(cluster, "delay", "r1,r2,r3", DELAY, "--for", "10m");
    const beginMs = performance.now();
    await forAll(chains, ({ t, value }) => new Session(client).put("r1", t, value));
    await fault(cluster, "heal");
    await fault(cluster, "delay", "r1,r2,r3", DELAY, "--for", "10m");
    await eventually(async () => {
      const views = await Promise.all(cluster.ids.map((id) => client.status(id)));
      return views.every(({ peers }) => peers.every(({ alive }) => alive));
    }, { withinMs: 20_000, what: "all replicas are connected again" });

    const [missed, held]: [string[], string[]] = [[], []];
    let staleCount = 0;
    await forAll(chains, async (chain) => {
      const end = await followChain(client, chain);
      if (end.found !== chain.value) missed.push(`${chain.t} = ${end.found}`);
      staleCount += end.staleCount;
      const own = await client.expect("r3", { op: "inspect", keys: [chain.t] });
      if (own.kind === "held" && own.entries.some(({ versions }) => versions.length > 0)) held.push(chain.t);
    });
    const seconds = ((performance.now() - beginMs) / 1000).toFixed(1);
    print(`${CHAINS} chains in ${seconds} s, ${staleCount} answers that may be stale`);
    assertEquals(missed, []);
    assertEquals(staleCount, 0, "all replicas were reachable");
    assertEquals(held, [], "r3 must read the first write from another replica");
  },
);
