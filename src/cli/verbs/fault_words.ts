/** Parses the arguments of `fault`, and computes the fault to inject into each replica. @module */
import { parseSpan } from "../../base/span_text.ts";
import type { Fault } from "../../protocol/fault.ts";
import { FAULT_DELAY_MS_MAX, FAULT_SKEW_MS_MAX } from "../../protocol/limits.ts";
import { parseCommand, UsageError, wordCountError } from "../text/arguments.ts";
import { idsIn } from "../view/cluster.ts";

/** The fault of each affected replica, by id. */
export type FaultPlan = ReadonlyMap<string, Fault>;

/** Computes the plan for a cluster with these replicas. Throws `UsageError` for an unknown id. */
export type FaultPlanner = (memberIds: readonly string[]) => FaultPlan;

/** The arguments of each action, as shown on the help page. */
export const FAULT_FORMS = {
  "partition": "IDS IDS…",
  "isolate": "IDS",
  "one-way": "IDS IDS",
  "delay": "IDS TIME",
  "drop": "IDS PERCENT",
  "pause": "IDS",
  "skew": "IDS TIME",
  "list": "",
  "heal": "",
} as const;

/** The first argument of `fault`. */
export type FaultAction = keyof typeof FAULT_FORMS;

/** Parses the first argument of `fault`. Throws `UsageError`. */
export function parseFaultAction(word: string | undefined): FaultAction {
  return parseCommand("fault", word, Object.keys(FAULT_FORMS) as FaultAction[]);
}

/** Parses the arguments after `action`. Throws `UsageError`. */
export function parseFaultPlan(
  action: Exclude<FaultAction, "list" | "heal">,
  words: readonly string[],
): FaultPlanner {
  const form = FAULT_FORMS[action];
  const isFitting = action === "partition" ? words.length >= 2 : words.length === form.split(" ").length;
  if (!isFitting) throw wordCountError({ name: `fault ${action}`, words: form }, words);
  const first = words[0]!;
  const second = words[1]!;
  switch (action) {
    case "partition":
      return (members) => partitionPlan(words, members);
    case "isolate":
      return (members) => isolationPlan(idsIn(first, members), members);
    case "one-way":
      return (members) => oneWayPlan(idsIn(first, members), idsIn(second, members));
    case "delay":
      return same(first, { kind: "delay", delay_ms: parseDelayMs(second) });
    case "drop":
      return same(first, { kind: "drop", percent: parsePercent(second) });
    case "pause":
      return same(first, { kind: "pause" });
    case "skew":
      return same(first, { kind: "skew", skew_ms: parseSkewMs(second) });
  }
}

/** Plans the same fault for each named replica. */
function same(word: string, fault: Fault): FaultPlanner {
  return (members) => new Map(idsIn(word, members).map((id) => [id, fault]));
}

/**
 * Isolates each replica of a group from all other groups. Replicas in no group still reach all others.
 *
 * Both sides of each link are cut. Why: a replica that is down gets no fault, but the faults of its peers
 * still cut the replica off after its restart.
 */
function partitionPlan(words: readonly string[], members: readonly string[]): FaultPlan {
  const groups = words.map((word) => idsIn(word, members));
  const named = groups.flat();
  const twice = named.find((id, index) => named.indexOf(id) !== index);
  if (twice !== undefined) {
    throw new UsageError(`fault partition ${words.join(" ")}: ${twice} is in two groups; name it in one`);
  }
  return planOf(members, (id) => {
    const own = groups.find((group) => group.includes(id));
    return own === undefined ? [] : named.filter((other) => !own.includes(other));
  });
}

/** Isolates each named replica from all others, including the other named ones. */
function isolationPlan(ids: readonly string[], members: readonly string[]): FaultPlan {
  const plan = planOf(members, (id) => ids.includes(id) ? members.filter((other) => other !== id) : []);
  if ([...plan.values()].length === 0) {
    throw new UsageError(`fault isolate ${ids.join(",")}: the cluster has no other replica`);
  }
  return plan;
}

function planOf(members: readonly string[], peersOf: (id: string) => readonly string[]): FaultPlan {
  const plan = new Map<string, Fault>();
  for (const id of members) {
    const peers = members.filter((member) => peersOf(id).includes(member));
    if (peers.length > 0) plan.set(id, { kind: "cut", peers, way: "both" });
  }
  return plan;
}

function oneWayPlan(sources: readonly string[], targets: readonly string[]): FaultPlan {
  const both = sources.find((id) => targets.includes(id));
  if (both !== undefined) {
    throw new UsageError(`fault one-way: ${both} is on both sides; name it on one`);
  }
  return new Map<string, Fault>([
    ...sources.map((id) => [id, { kind: "cut", peers: targets, way: "to" }] as const),
    ...targets.map((id) => [id, { kind: "cut", peers: sources, way: "from" }] as const),
  ]);
}

function parseDelayMs(text: string): number {
  const delayMs = parseSpan(text);
  if (delayMs !== undefined && delayMs >= 1 && delayMs <= FAULT_DELAY_MS_MAX) return delayMs;
  throw new UsageError(
    `fault delay: invalid delay "${text}"; allowed: 1ms to ${FAULT_DELAY_MS_MAX / 1000}s, such as 50ms`,
  );
}

function parsePercent(text: string): number {
  const percent = Number(/^(\d+(?:\.\d+)?)%?$/.exec(text)?.[1]);
  if (percent > 0 && percent <= 100) return percent;
  throw new UsageError(`fault drop: invalid share "${text}"; allowed: above 0% and up to 100%, such as 20%`);
}

function parseSkewMs(text: string): number {
  const [, sign, span = ""] = /^([+-]?)(.*)$/s.exec(text) ?? [];
  const skewMs = parseSpan(span);
  if (skewMs !== undefined && skewMs >= 1 && skewMs <= FAULT_SKEW_MS_MAX) {
    return sign === "-" ? -skewMs : skewMs;
  }
  throw new UsageError(
    `fault skew: invalid skew "${text}"; allowed: 1ms to ${
      FAULT_SKEW_MS_MAX / 3_600_000
    }h, such as +60s or -5m`,
  );
}
