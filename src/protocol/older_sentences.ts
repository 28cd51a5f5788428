/**
 * Recovers from the sentences of replicas up to version 0.5.0 what later replicas send as data. No other file reads
 * the words of a replica. The phrases here are those of 0.5.0, and must not follow changes of today's messages.
 * @module
 */
import type { Status, UnservedStatus, WarningStatus } from "./status.ts";

/** The warnings whose text ends with a semicolon and advice. */
const WITH_ADVICE = ["slow_peer", "slow_disk", "slow_replica", "clock", "clock_ahead", "failing_requests"];

/** The warnings whose text names the replicas that they are about. */
const WITH_REPLICAS = ["hints_dropped", "tombstones", "surplus", "copy_renewed", "copies_differ", "edit"];

/** A warning of this status with its facts. */
export function withWarningFacts(warning: WarningStatus, status: Status): WarningStatus & { kind: string } {
  const { name, text, kind } = warning;
  if (kind !== undefined) return { ...warning, kind };
  // The id of a member without a cluster file has a colon too.
  const [prefix = "", ...rest] = name.split(":");
  const end = WITH_ADVICE.includes(prefix) ? text.lastIndexOf("; ") : -1;
  return {
    ...warning,
    kind: kindIn(prefix, text),
    ...(end >= 0 && { advice: text.slice(end + 2) }),
    ...(WITH_REPLICAS.includes(prefix) && { replicas: membersIn(text, status) }),
    ...(["unreachable", "slow_peer"].includes(prefix) && { replicas: [rest.join(":")] }),
  };
}

/** Puts other words in the place of the claim, up to version 0.7.0, that no replica has a copy of a keyspace. */
export function withoutNoCopyReason(reason: string, keyspace: string, instead: string): string {
  const claim = /no replica has a copy of (\S+), and .*? to begin again, empty/;
  return reason.replace(claim, (found, name) => name === keyspace ? instead : found);
}

function kindIn(prefix: string, text: string): string {
  if (prefix === "copy_renewed" && text.includes("Check the disk")) return "damaged_copy";
  if (prefix === "slow_replica" && text.includes("disk")) return "slow_writes";
  if (prefix === "slow_replica" && text.includes("round trip")) return "slow_network";
  return prefix;
}

function membersIn(text: string, { id, peers }: Status): string[] {
  const words = text.split(/[,;]? /);
  return [id, ...peers.map((peer) => peer.id)].filter((member) => words.includes(member)).sort();
}

/** The facts behind the `reason` for which levels are not served. */
export function obstaclesOf({ obstacles, reason }: UnservedStatus): NonNullable<UnservedStatus["obstacles"]> {
  if (obstacles !== undefined) return obstacles;
  const clauses = reason.split(", and ");
  const before = (end: RegExp): string[] =>
    clauses.filter((clause) => end.test(clause)).flatMap((clause) =>
      clause.replace(end, "").split(/, | and /)
    );
  return {
    unreached: before(/ cannot be reached$/),
    gone: before(/ (is|are) gone$/),
    lagging: before(/ must still catch up$/),
    leaderless: clauses.includes("no leader is known"),
  };
}

/** Whether the reason in a heartbeat, or the message of a failure, asks for a start with a flag. */
export function namesStartFlag(sentence: string): boolean {
  return / --(accept-loss|rebuild|restore)\b/.test(sentence);
}
