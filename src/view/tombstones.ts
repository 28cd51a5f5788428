/** What tombstones wait for. A replica names the members, and only the statuses of these members show why. @module */
import type { Status, TombstoneStatus, TombstoneWait } from "../protocol/status.ts";

/** A common floor of this age has probably stopped. Only for replicas that do not report `waits_for`. */
const STOPPED_MS = 30_000;

const TEXTS: Readonly<Record<TombstoneWait, string>> = {
  time: "time",
  removal: "their removal, which is under way",
  move: "the move of keys",
  removed_member: "a removed member, until hint_age_max_ms has passed",
  member: "",
  clock: "clock is behind",
  room: "has no room",
  writes: "is behind with writes",
  repair: "anti-entropy has not finished",
};

/** The members for which the tombstones of one keyspace on one replica wait. */
export function awaitedMembers(
  row: TombstoneStatus,
  reporter: Status,
  statuses: readonly Status[],
): readonly string[] {
  if (row.held_back_by.length > 0 || !isUnexplained(row, reporter)) return row.held_back_by;
  const named = statuses.flatMap(({ tombstones = [] }) => tombstones)
    .filter(({ keyspace }) => keyspace === row.keyspace).flatMap(({ held_back_by }) => held_back_by);
  if (named.length > 0) return [...new Set(named)].sort();
  return statuses.filter((status) => shortageOf(status) !== undefined).map(({ id }) => id);
}

/** Whether any tombstones wait for this member. */
export function isAwaited(id: string, statuses: readonly Status[]): boolean {
  return statuses.some((status) =>
    status.tombstones?.some((row) => row.held > 0 && awaitedMembers(row, status, statuses).includes(id))
  );
}

/** Such as `time`, or `r3 (disk is full)`. The text comes from other processes, and may contain anything. */
export function waitText(row: TombstoneStatus, reporter: Status, statuses: readonly Status[]): string {
  const { waits_for: kind } = row;
  const text = kind !== undefined && Object.hasOwn(TEXTS, kind) ? TEXTS[kind as TombstoneWait] : kind;
  const ids = awaitedMembers(row, reporter, statuses);
  if (ids.length === 0) return text ?? (isUnexplained(row, reporter) ? "unknown" : "time");
  return ids.map((id) => {
    const status = statuses.find((each) => each.id === id);
    const isLagging = status !== undefined && kind !== "member" && kind !== "clock";
    const why = (isLagging ? shortageOf(status) ?? cutOf(status) : undefined) ?? text;
    return why ? `${id} (${why})` : id;
  }).join(" ");
}

/** Up to version 0.7.0, a replica names only members that are down or recovering. */
function isUnexplained({ waits_for, proven_wall_ms = 0 }: TombstoneStatus, { wall_ms = 0 }: Status): boolean {
  return waits_for === undefined && wall_ms - proven_wall_ms > STOPPED_MS;
}

function shortageOf({ disk_full, warnings = [] }: Status): string | undefined {
  if (disk_full) return "disk is full";
  return warnings.some(({ name }) => name === "memory") ? "memory is full" : undefined;
}

function cutOf({ peers }: Status): string | undefined {
  const unreached = peers.filter(({ alive }) => !alive).map(({ id }) => id);
  return unreached.length > 0 ? `cannot reach ${unreached.join(" ")}` : undefined;
}
