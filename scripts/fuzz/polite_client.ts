/**
 * Well-behaved ("polite") clients, which send only valid requests, one at a time, and check every answer.
 * @module
 */
import { fail, ok, type Result } from "../../src/base/failure.ts";
import type { Random } from "../../src/base/random.ts";
import type { Caller } from "../../src/client/caller.ts";
import { type ClusterConfig, type Member, placeText } from "../../src/config/cluster.ts";
import { type Failure, isDefinite } from "../../src/protocol/failure.ts";
import type { KeyRequest } from "../../src/protocol/request.ts";
import { sleep } from "./budget.ts";
import { nowMs } from "./disk_probe.ts";
import { Latencies, type Undone } from "./latencies.ts";

const KEY_COUNT = 16;
/** A replica that does not answer within this time is considered hung. */
export const ANSWER_WITHIN_MS = 5000;
/**
 * The maximum number of failed requests that are stored. Further failures are only counted, and are never
 * attributed to a disk stall.
 */
const UNDONE_MAX = 10_000;

/** The combined results of all well-behaved clients. */
export class PoliteRecord {
  isOver = false;
  /** The current phase; undefined during the warm-up, when no latency is recorded. */
  phase: "quiet" | "attacked" | undefined;
  requestCount = 0;
  /** The number of failed requests. `undone` contains the earliest ones. */
  undoneCount = 0;
  readonly undone: Undone[] = [];
  /** Wrong answers, and failed status requests. */
  readonly complaints: string[] = [];
  readonly latencies = { quiet: new Latencies(), attacked: new Latencies() };
}

/** Tracks the values that a get of one key may return. Only one client writes the key. */
export class KnownKey {
  #acked: string | undefined;
  /** The values of all puts since `#acked` whose outcome is unknown. */
  #unknown: string[] = [];

  /** The allowed values; empty until a put is acknowledged. */
  get allowed(): readonly string[] {
    return this.#acked === undefined ? [] : [this.#acked, ...this.#unknown];
  }

  /**
   * Records the result of a put. If the put definitely failed, no client may ever read its value (HAZARD
   * H15).
   */
  onPut(value: string, result: Result<unknown, Failure>): void {
    if (result.ok) [this.#acked, this.#unknown] = [value, []];
    else if (!isDefinite(result.failure)) this.#unknown.push(value);
  }
}

/** The parameters of a client. */
export interface PoliteOptions {
  readonly record: PoliteRecord;
  readonly caller: Caller;
  readonly config: ClusterConfig;
  readonly coordinator: Member;
  readonly isHttp: boolean;
  readonly random: Random;
}

/** A client that sends requests for its own keys to one coordinator, over the wire protocol or HTTP. */
export class PoliteClient {
  readonly keys = new Map<string, KnownKey>();
  readonly #options: PoliteOptions;
  readonly #https: Deno.HttpClient | undefined;

  constructor(options: PoliteOptions) {
    this.#options = options;
    const { random, config: { authority } } = options;
    this.#https = authority === undefined ? undefined : Deno.createHttpClient({ caCerts: [authority] });
    // The keys have random names. Why: attackers must not write to these keys.
    for (let key = 0; key < KEY_COUNT; key++) {
      this.keys.set(`polite ${random.uint32()}${random.uint32()}`, new KnownKey());
    }
  }

  /** Sends requests until the run is over. */
  async run(): Promise<void> {
    const { record, random } = this.#options;
    for (let count = 1; !record.isOver; count++) {
      await this.#askOnce(`${count} `.padEnd(100, "p"));
      await sleep(random.between(5, 25));
    }
  }

  async #askOnce(value: string): Promise<void> {
    const { record, coordinator, isHttp, random } = this.#options;
    const [key, known] = random.pick([...this.keys]);
    const { allowed } = known;
    const isPut = allowed.length === 0 || random.chance(500);
    const level = random.pick(isPut ? ["TWO", "QUORUM", "ALL"] as const : ["ONE", "TWO", "QUORUM"] as const);
    const about = { keyspace: "polite", key, level };
    const request: KeyRequest = isPut ? { op: "put", ...about, value } : { op: "get", ...about };
    const began_ms = nowMs();
    const result = await this.#ask(request);
    const span = { began_ms, ended_ms: nowMs() };
    record.requestCount++;
    if (record.phase !== undefined) record.latencies[record.phase].add(span);
    if (isPut) known.onPut(value, result);
    const describe = (text: string): string =>
      `${new Date().toISOString()} ${request.op} through ${coordinator.id}${isHttp ? " over HTTP" : ""}, ` +
      `${record.phase ?? "warming up"}: ${text}`;
    if (!result.ok && result.failure.code !== "not_found") {
      const { code, message } = result.failure;
      // If the replica does not answer at all, the failure is never attributed to a disk stall.
      const isLate = code === "timeout" && span.ended_ms - began_ms < ANSWER_WITHIN_MS;
      record.undoneCount++;
      if (record.undone.length < UNDONE_MAX) {
        record.undone.push({ ...span, isLate, text: describe(`${code}: ${message}`) });
      }
    } else if (!isPut && !(result.ok && allowed.includes(result.value ?? ""))) {
      record.complaints.push(
        describe(`wrong answer for ${key}: ${JSON.stringify(result).slice(0, 200)}`),
      );
    }
  }

  /** Sends a request. Resolves to the value of a get, and to undefined for a put. */
  async #ask(request: KeyRequest): Promise<Result<string | undefined, Failure>> {
    const { caller, coordinator: { id, http }, config: { secret }, isHttp } = this.#options;
    if (!isHttp) {
      const { result } = await caller.ask(id, request);
      return result.ok ? ok(result.value.kind === "value" ? result.value.value : undefined) : result;
    }
    const { op, keyspace, key, level } = request;
    const value = request.op === "put" ? request.value : undefined;
    const path = `/v1/keyspaces/${keyspace}/keys/${encodeURIComponent(key)}?level=${level}`;
    try {
      const response = await fetch(`${this.#https ? "https" : "http"}://${placeText(http!)}${path}`, {
        client: this.#https,
        method: op.toUpperCase(),
        body: value,
        headers: {
          ...(secret === undefined ? {} : { authorization: `Bearer ${secret}` }),
          ...(value === undefined ? {} : { "content-type": "text/plain" }),
        },
        signal: AbortSignal.timeout(ANSWER_WITHIN_MS),
      });
      const answer = await response.json();
      return response.ok ? ok(answer.value) : fail(answer.error);
    } catch (error) {
      // The answer did not arrive, or is not JSON.
      return fail({ code: "connection_lost", message: String(error) });
    }
  }
}
