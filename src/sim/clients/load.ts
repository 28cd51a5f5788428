/** Generates many similar requests, spread evenly over a period. @module */
import { Random } from "../../base/random.ts";
import type { Step } from "../scenario/scenario.ts";

/** The `[load]` table of a scenario. */
export interface Load {
  /** Number of requests; 0 disables the load. */
  readonly requests: number;
  /** Time of the first request. The requests are spread evenly from then until the fault phase ends. */
  readonly fromMs: number;
  readonly getPerMille: number;
  /** Number of clients. Each client sends one request at a time, so more clients mean less queueing. */
  readonly clients: number;
  /** Number of keys. The keys are consecutive integers, starting at 0. */
  readonly keys: number;
  readonly keyspace: string;
}

/**
 * Generates the steps of a load. Each put writes a unique value. The steps suit a strong keyspace with byte
 * keys; `completeSteps` adapts them to other keyspaces.
 */
export function loadSteps(load: Load, { seed, endMs }: { seed: number; endMs: number }): Step[] {
  const { requests, fromMs, getPerMille, clients, keys, keyspace } = load;
  const random = Random.of(seed, "load");
  return Array.from({ length: requests }, (_, index) => {
    const isGet = random.chance(getPerMille);
    return {
      atMs: Math.round(fromMs + index * (endMs - fromMs) / requests),
      client: index % clients,
      op: isGet ? "get" : "put",
      keyspace,
      key: random.below(keys),
      level: "LINEARIZABLE",
      value: isGet ? "" : `load ${index}`,
      valueChars: 0,
      escaped: false,
      ttlMs: 0,
      isBlind: true,
      trace: false,
      coordinator: "",
    };
  });
}
