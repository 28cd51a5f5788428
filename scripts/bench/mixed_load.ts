/** What applications and scripts do to a cluster all day, at a steady rate and on a fixed set of keys. @module */
import { setTimeout as delay } from "node:timers/promises";
import { connect, type KvClient } from "../../src/client/library/exports.ts";
import type { TestMember } from "../../src/testing/cluster_toml.ts";

export const KEYSPACES = {
  items: { keys: "text", partitioner: "consistent-hash", replication: 3 },
  ledger: { keys: "text", mode: "strong" },
} as const;

const ROUND_MS = 100;
const KEY_COUNT = 1000;
/** With smaller values, a memtable takes longer to fill than a row of the table lasts. */
const VALUE = "v".repeat(10_000);

export class MixedLoad implements AsyncDisposable {
  callCount = 0;
  connectionCount = 0;
  failedCount = 0;
  firstError: string | undefined;
  readonly #places: readonly TestMember[];
  readonly #items: KvClient;
  readonly #ledger: KvClient;
  readonly #end = new AbortController();
  readonly #running: Promise<unknown>;

  private constructor(places: readonly TestMember[], items: KvClient) {
    this.#places = places;
    this.#items = items;
    this.#ledger = items.keyspace("ledger");
    this.#running = Promise.all([this.#run(), this.#follow(items), this.#follow(this.#ledger)]);
  }

  static async start(places: readonly TestMember[]): Promise<MixedLoad> {
    return new MixedLoad(places, await connectTo(places, "items"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#end.abort();
    await this.#running;
    this.#items.close();
  }

  async #run(): Promise<void> {
    for (let round = 0; !this.#end.signal.aborted; round++) {
      await Promise.all([delay(ROUND_MS), ...this.#callsOf(round).map((call) => this.#counted(call))]);
    }
  }

  /** Six calls in each round, and sometimes a rarer one. */
  #callsOf(round: number): Promise<unknown>[] {
    const key = `k${round % KEY_COUNT}`;
    const place = this.#places[round % this.#places.length]!;
    const calls: Promise<unknown>[] = [
      this.#items.put(key, VALUE),
      this.#items.get(`k${7 * round % KEY_COUNT}`),
      this.#items.put(`expiring/${round}`, "v", { ttl: "30s" }),
      this.#ledger.increment(key),
      this.#overHttp(place, `PUT /v1/keyspaces/items/keys/http${key}`, VALUE),
      this.#overHttp(place, "GET /readyz/majority"),
    ];
    if (round % 2 === 1) calls.push(this.#rareCall((round >> 1) % 4, key));
    // A strong keyspace remembers 4,096 clients. At this rate it has seen them after half an hour.
    if (round % 4 === 0) calls.push(this.#script(key));
    return calls;
  }

  async #rareCall(kind: number, key: string): Promise<unknown> {
    if (kind === 0) return await Array.fromAsync(this.#items.scan({ prefix: "k", limit: 20 }));
    if (kind === 1) return await (await this.#ledger.lock(key)).release();
    if (kind === 2) return await this.#items.session().delete(key);
    return await this.#ledger.get(key);
  }

  /** A new client that writes once. */
  async #script(key: string): Promise<unknown> {
    this.connectionCount++;
    await using script = await connectTo(this.#places, "ledger");
    return await script.put(`script/${key}`, "v");
  }

  /** `fetch` would keep its connection. */
  async #overHttp({ host, httpPort }: TestMember, request: string, body = ""): Promise<void> {
    this.connectionCount++;
    const socket = await Deno.connect({ hostname: host, port: httpPort });
    const fields =
      `Host: ${host}\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ${body.length}`;
    await socket.write(new TextEncoder().encode(`${request} HTTP/1.1\r\n${fields}\r\n\r\n${body}`));
    const answer = await new Response(socket.readable).text();
    if (!answer.startsWith("HTTP/1.1 20")) throw new Error(`${request}: ${answer.split("\r\n").at(-1)}`);
  }

  async #follow(kv: KvClient): Promise<void> {
    for await (const _ of kv.watch({ prefix: "k1", signal: this.#end.signal, onReset(): void {} }));
  }

  async #counted(call: Promise<unknown>): Promise<void> {
    await call.catch((error) => {
      this.failedCount++;
      this.firstError ??= String(error);
    });
    this.callCount++;
  }
}

function connectTo(places: readonly TestMember[], keyspace: string): Promise<KvClient> {
  return connect({ addresses: places.map(({ host, port }) => `${host}:${port}`), keyspace });
}
