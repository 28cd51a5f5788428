/** Generates the random requests of one client, for simulated and real clusters. @module */
import type { Random } from "../../base/random.ts";
import type { Level } from "../../protocol/level.ts";
import type { WireKey } from "../../protocol/request.ts";
import type { Step } from "../scenario/scenario.ts";

/** A keyspace that clients use. */
export interface StepKeyspace {
  readonly name: string;
  /** The keys of the keyspace. Invariant: the list is never empty. */
  readonly keys: readonly WireKey[];
  /** Whether the keyspace keeps siblings. */
  readonly siblings: boolean;
  /** Whether the keyspace is strong. */
  readonly isStrong: boolean;
}

/**
 * Limit on the value length in keyspaces with siblings. Why: all siblings of a key share one size limit, so
 * each sibling must be small.
 */
const SIBLING_CHARS_MAX = 200;

/** Chance that a put or delete is sent without a causal context although its client has read the key. */
const BLIND_PER_MILLE = 200;

/**
 * Chance of a plain put in a strong keyspace. Other puts may become compare-and-set operations if the client
 * knows the value of the key.
 */
const BLIND_STRONG_PER_MILLE = 700;

/** The fixed parameters of a client. */
export interface StepProfile {
  readonly client: number;
  /** Possible coordinators. */
  readonly replicas: readonly string[];
  /** Chance of a get. */
  readonly getPerMille: number;
  /** Chance of a delete among the requests that are not gets. */
  readonly deletePerMille: number;
  /** Limit on the length to which values are padded. */
  readonly valueChars: number;
  /** Chance that the client picks a new coordinator. */
  readonly wanderPerMille: number;
  readonly tracePerMille: number;
  readonly levelsOf: (op: Step["op"]) => readonly Level[];
  /** Returns the keyspaces that exist at `atMs`. Invariant: the list is never empty. */
  readonly keyspacesAt: (atMs: number) => readonly StepKeyspace[];
  /** Returns a new value for each put. */
  readonly nextValue: () => string;
  /** The first request is sent within a second after this time. */
  readonly firstMs: number;
  /** Mean time between two requests. */
  readonly meanMs: number;
}

/** Generates an infinite sequence of random requests for one client. */
export function* drawClientSteps(random: Random, profile: StepProfile): Generator<Step> {
  const { client, replicas, firstMs, meanMs, levelsOf, keyspacesAt } = profile;
  let atMs = firstMs + random.below(1000);
  for (let isFirst = true;; isFirst = false) {
    const keyspace = random.pick(keyspacesAt(atMs));
    const charsMax = keyspace.siblings ? Math.min(profile.valueChars, SIBLING_CHARS_MAX) : profile.valueChars;
    const op = drawOp(random, profile);
    yield {
      atMs,
      client,
      op,
      keyspace: keyspace.name,
      key: random.pick(keyspace.keys),
      level: keyspace.isStrong ? "LINEARIZABLE" : random.pick(levelsOf(op)),
      value: op === "put" ? profile.nextValue() : "",
      valueChars: op === "put" ? random.below(charsMax + 1) : 0,
      // One value in ten is padded with characters that take six bytes in JSON. A higher share would dominate
      // the cost of a run.
      escaped: op === "put" && random.chance(100),
      ttlMs: 0,
      isBlind: drawIsBlind(random, keyspace, op),
      trace: random.chance(profile.tracePerMille),
      coordinator: isFirst || random.chance(profile.wanderPerMille) ? random.pick(replicas) : "",
    };
    // Requests come in bursts with pauses in between. Why: requests conflict most often when sent at nearly
    // the same time.
    atMs += Math.max(1, Math.round(random.below(1000) / 500 * meanMs * (random.chance(800) ? 0.25 : 4)));
  }
}

function drawOp(random: Random, { getPerMille, deletePerMille }: StepProfile): "get" | "put" | "delete" {
  if (random.chance(getPerMille)) return "get";
  return random.chance(deletePerMille) ? "delete" : "put";
}

/** Draws whether a request ignores the client's earlier reads. */
function drawIsBlind(random: Random, keyspace: StepKeyspace, op: Step["op"]): boolean {
  if (keyspace.siblings && op !== "get" && random.chance(BLIND_PER_MILLE)) return true;
  return keyspace.isStrong && op === "put" && random.chance(BLIND_STRONG_PER_MILLE);
}
