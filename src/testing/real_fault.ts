/**
 * The faults that tests can inject into a cluster of real processes. The simulator uses the same names for
 * most of them.
 * @module
 */
import { type FaultPlan, parseFaultPlan } from "../cli/verbs/fault_words.ts";
import type { Fault } from "../protocol/fault.ts";
import { type Fields, requireFaultFields } from "../sim/scenario/given_options.ts";

/** The kinds of faults. `src/manual/proving.md` describes them. */
export const REAL_FAULT_KINDS = [
  /** Kills `replicas` with SIGKILL. They stay down until `heal` or `restart`. */
  "kill",
  /** Kills `replicas` and deletes their data directories. */
  "wipe",
  "pause",
  /** Drops all messages between `replicas` and `peers`; without `peers`, all other replicas. */
  "partition",
  /** Drops the messages from `replicas` to `peers`; without `peers`, to all other replicas. */
  "one_way",
  /** Sets the wall clocks of `replicas` ahead by `skewMs`. */
  "clock",
  /** Delays each message between `replicas` and their peers by `delayMs`. */
  "delay",
  /** Drops about `perMille` of 1000 messages between `replicas` and their peers. */
  "drop",
] as const;

/** A fault to inject into a `RealCluster`. Each kind uses only some of the fields. */
export interface RealFault {
  /**
   * `kill` stops the replicas with SIGKILL, and `wipe` also deletes their data directories. `pause` makes them stop
   * working without ending their processes. `partition` drops all messages between `replicas` and `peers`, and
   * `one_way` only those from `replicas` to `peers`. For `clock`, `delay` and `drop`, see the fields below.
   */
  readonly kind: typeof REAL_FAULT_KINDS[number];
  /** The ids of the replicas that the fault hits, such as "r1". */
  readonly replicas: readonly string[];
  /** For `partition` and `one_way`: the replicas on the other side; by default all others. */
  readonly peers?: readonly string[];
  /**
   * How long the fault lasts, in milliseconds. If this is absent or 0, the fault lasts until `heal`, but at most an
   * hour. Not allowed for `kill` and `wipe`.
   */
  readonly forMs?: number;
  /** For `delay`: the milliseconds by which each message to or from another replica is delayed. */
  readonly delayMs?: number;
  /** For `clock`: the milliseconds by which the wall clocks are set ahead, or back if negative. */
  readonly skewMs?: number;
  /** For `drop`: about how many of 1,000 messages to or from other replicas are lost. */
  readonly perMille?: number;
}

const FIELDS: Fields = {
  kind: "string",
  replicas: "object",
  peers: "object",
  forMs: "number",
  delayMs: "number",
  skewMs: "number",
  perMille: "number",
};

/**
 * The faults that each replica must inject into itself; empty for `kill` and `wipe`. Throws `TypeError` if
 * the fault is invalid.
 */
export function planFault(planned: RealFault, memberIds: readonly string[]): FaultPlan {
  const { kind, replicas = [], peers = [], forMs = 0, delayMs = 0, skewMs = 0, perMille = 0 } = planned;
  // Check the kind at run time too, because tests may run without type checks.
  if (!REAL_FAULT_KINDS.includes(kind)) {
    throw new TypeError(`a real cluster has no fault "${kind}"; it has: ${REAL_FAULT_KINDS.join(", ")}`);
  }
  requireFaultFields(planned, FIELDS);
  if (replicas.length === 0) throw new TypeError(`fault "${kind}" needs replicas`);
  const stranger = [...replicas, ...peers].find((id) => !memberIds.includes(id));
  if (stranger !== undefined) {
    throw new TypeError(`there is no replica ${stranger}; there are ${memberIds.join(", ")}`);
  }
  const others = peers.length > 0 ? peers : memberIds.filter((id) => !replicas.includes(id));
  const sides = [replicas.join(","), others.join(",")];
  const each = (fault: Fault): FaultPlan => new Map(replicas.map((id) => [id, fault]));
  switch (kind) {
    case "kill":
    case "wipe":
      if (forMs > 0) throw new TypeError(`a ${kind} lasts until heal or restart, not for ${forMs} ms`);
      return new Map();
    case "pause":
      return each({ kind: "pause" });
    case "partition":
      return parseFaultPlan("partition", sides)(memberIds);
    case "one_way":
      return parseFaultPlan("one-way", sides)(memberIds);
    case "clock":
      return each({ kind: "skew", skew_ms: skewMs });
    case "delay":
      return each({ kind: "delay", delay_ms: delayMs });
    case "drop":
      return each({ kind: "drop", percent: perMille / 10 });
  }
}

/** The text for a fault in the timeline of a history. */
export function describeFault(
  { kind, peers = [], delayMs = 0, skewMs = 0, perMille = 0 }: RealFault,
): string {
  const others = peers.length > 0 ? peers.join(", ") : "all others";
  switch (kind) {
    case "kill":
      return "killed";
    case "wipe":
      return "loses its directory";
    case "pause":
      return "paused";
    case "partition":
      return `cut off from ${others}`;
    case "one_way":
      return `one-way partition to ${others}`;
    case "clock":
      return `clock ${skewMs} ms off`;
    case "delay":
      return `each message ${delayMs} ms late`;
    case "drop":
      return `${perMille / 10} % of messages lost`;
  }
}
