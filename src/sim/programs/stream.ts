/**
 * Makes the calls of a stream: calls that a program begins at a steady rate. They are too many for the histories, so
 * only their times and errors are kept.
 * @module
 */
import type { Standstill } from "../../checker/calls/call.ts";
import type { FailFastOutcome } from "../../checker/calls/fail_fast.ts";
import type { Outage, StreamCall } from "../../checker/calls/outage.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { requiredCount } from "../../protocol/level.ts";
import { holdersOf } from "../holders.ts";
import { replicaName, type Scenario, type Stream } from "../scenario/scenario.ts";
import { failureOf } from "./invoke.ts";
import { timeLimitsOf } from "./time_limits.ts";

interface StreamOptions {
  /** Separates the keys from those of other streams. */
  readonly id: number;
  readonly placed: Keyspace;
  readonly limitMs: number;
  readonly nowMs: () => number;
}

export class StreamRun implements FailFastOutcome {
  readonly keyspace: string;
  readonly name: string;
  readonly limitMs: number;
  readonly needsLeader: boolean;
  readonly calls: StreamCall[] = [];
  readonly freezes: Standstill[] = [];
  readonly #stream: Stream;
  readonly #options: StreamOptions;

  constructor(stream: Stream, options: StreamOptions) {
    const { keyspace, op, level, client } = stream;
    this.#stream = stream;
    this.#options = options;
    this.keyspace = keyspace;
    this.name = `${op}s at ${level} of client ${client}`;
    this.limitMs = options.limitMs;
    this.needsLeader = level === "LINEARIZABLE";
  }

  /** Makes the calls that begin together. */
  async burst(client: KvClient): Promise<void> {
    const kv = client.keyspace(this.keyspace);
    await Promise.all(Array.from({ length: this.#stream.count }, () => this.#call(kv)));
  }

  async #call(kv: KvClient): Promise<void> {
    const { id, placed, nowMs } = this.#options;
    const { op, level, keys, valueChars } = this.#stream;
    const key = `stream${id}/${this.calls.length % keys}`;
    const call: StreamCall = {
      writtenKey: op === "put" ? key : undefined,
      holders: holdersOf(placed, key),
      requiredCount: requiredCount(level === "LINEARIZABLE" ? "QUORUM" : level, placed.copies),
      invokedMs: nowMs(),
      endedMs: Infinity,
    };
    this.calls.push(call);
    try {
      if (op === "put") await kv.put(key, String(this.calls.length).padEnd(valueChars, "."), { level });
      else if (op === "get") await kv.get(key, { level });
      else for await (const _ of kv.scan(key, { level }));
    } catch (error) {
      ({ message: call.error, code: call.code } = failureOf(error));
    }
    call.endedMs = nowMs();
  }
}

/**
 * Describes the outage of a scenario: which replicas still reach each other. The described period begins with the
 * last fault. It ends when the faults end or, if that is earlier, when the simulator begins to pause a program
 * (`Stream.freezeFromMs`). Requires: each fault kills, pauses or cuts off named replicas, and has no time limit.
 */
export function outageOf(scenario: Scenario): Outage {
  const { cluster, faults, phases, streams = [] } = scenario;
  let sides = [Array.from({ length: cluster.replicas }, (_, index) => replicaName(index))];
  for (const { kind, replicas } of faults) {
    const struck = sides.map((side) => side.filter((id) => replicas.includes(id)));
    const spared = sides.map((side) => side.filter((id) => !replicas.includes(id)));
    // Drop empty sides, or each partition would double the length of the list.
    sides = [...spared, ...kind === "partition" ? struck : []].filter((side) => side.length > 0);
  }
  return {
    beginMs: Math.max(0, ...faults.map(({ atMs }) => atMs)),
    endMs: Math.min(phases.faultsMs, ...streams.map(({ freezeFromMs }) => freezeFromMs ?? Infinity)),
    requestTimeoutMs: timeLimitsOf(scenario).requestTimeoutMs,
    sides,
  };
}
