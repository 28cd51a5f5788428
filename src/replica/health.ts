/** What a replica can tell about the health of the cluster from its own status. @module */
import { listed } from "../base/counted.ts";
import type { Settings } from "../config/cluster.ts";
import type { Keyspace } from "../placement/keyspace.ts";
import { EVENTUAL_LEVELS, requiredCount, STRONG_LEVELS } from "../protocol/level.ts";
import type { GroupStatus, Status } from "../protocol/status.ts";
import { DELAY_KINDS, type Delays, type Slowness } from "./core/slowness.ts";

/** A round trip or a sync is slow from this share of `request_timeout_ms` on. */
const SLOW_SHARE = 0.1;

/** Fewer recent failures are not worth a warning. */
const FAILURES_MIN = 3;

/** A replica is named when it has been slower than the others for this long. */
const SLOW_FOR_MS = 3000;

interface Measured {
  /** How far the clock is ahead of the others. */
  readonly leadMs: number;
  readonly delays: Delays;
  readonly slowness: Slowness;
}

type Unserved = NonNullable<Status["unserved"]>[number];

export function healthOf(
  status: Status,
  keyspaces: Iterable<Keyspace>,
  settings: Settings,
  measured: Measured,
): Pick<Status, "unserved" | "symptoms"> {
  const counted = new Map<string, readonly number[]>();
  const groups = new Map(status.groups?.map((group) => [group.keyspace, group]));
  const unserved = [...keyspaces].flatMap((keyspace) =>
    unservedIn(keyspace, status, groups.get(keyspace.name), counted) ?? []
  );
  const symptoms = [...symptomsOf(status, SLOW_SHARE * settings.requestTimeoutMs)];
  const cause = causeOfSlowness(measured, SLOW_SHARE * settings.requestTimeoutMs);
  if (cause !== undefined) {
    symptoms.push({ name: "slow_replica", text: `much slower than the other replicas: ${cause}` });
  }
  if (measured.leadMs > settings.clockSkewMaxMs) {
    symptoms.push({
      name: "clock_ahead",
      text: "writes are refused, because the clock is too far ahead of the others; set it",
    });
  }
  return { ...(unserved.length > 0 && { unserved }), ...(symptoms.length > 0 && { symptoms }) };
}

function causeOfSlowness({ delays, slowness }: Measured, slowMs: number): string | undefined {
  const kind = DELAY_KINDS.find((each) => slowness.slowForMs(each) >= SLOW_FOR_MS);
  const ms = (kind && delays[kind]) ?? 0;
  // A replica may be far away on purpose, so a link has the same limit as any round trip.
  if (ms < (kind === "link" ? slowMs : slowMs / 4)) return undefined;
  if (kind === "pause") {
    return "the process has stood still again and again; check for swapping and CPU limits";
  }
  if (kind === "disk") return `a write takes ${ms} ms; check the disk`;
  return `a round trip to a majority takes ${ms} ms; check its network`;
}

function unservedIn(
  keyspace: Keyspace,
  { id, recovering, peers }: Status,
  group: GroupStatus | undefined,
  counted: Map<string, readonly number[]>,
): Unserved | undefined {
  const { name, mode, defaultLevel } = keyspace.config;
  const down = peers.filter(({ alive }) => !alive).map((peer) => peer.id);
  const lacking = [{ id, recovering, alive: true }, ...peers]
    .filter((each) => mode === "eventual" && each.alive && each.recovering).map((each) => each.id);
  // A large ring has thousands of lists, and many keyspaces may share it.
  const placement = `${mode} ${keyspace.config.keys} ${keyspace.countingName}`;
  const members = [id, ...peers.map((peer) => peer.id)];
  // Until its keys have moved, a replica that was declared gone is in their placement, but is no peer.
  const gone = keyspace.config.on?.filter((each) => !members.includes(each)) ?? [];
  const isCounted = (each: string): boolean =>
    !down.includes(each) && !lacking.includes(each) && !gone.includes(each);
  const counts = counted.get(placement) ??
    [...new Set(keyspace.replicasAfter(undefined).map((list) => list.filter(isCounted).length))];
  counted.set(placement, counts);
  const lacksLeader = group !== undefined && (group.leader === undefined || down.includes(group.leader));
  const fewest = Math.min(...counts);
  const levels = (mode === "strong" ? STRONG_LEVELS : EVENTUAL_LEVELS).filter((level) => {
    const required = requiredCount(level, keyspace.copies);
    return required <= keyspace.copies && required > fewest || level === "LINEARIZABLE" && lacksLeader;
  });
  if (levels.length === 0) return undefined;
  const named = (ids: readonly string[], what: string): string[] => {
    const holders = ids.filter((each) => keyspace.isCountedOn(each));
    return holders.length === 0 ? [] : [`${listed(holders)} ${what}`];
  };
  const reasons = [
    ...named(down, "cannot be reached"),
    ...named(gone, gone.length === 1 ? "is gone" : "are gone"),
    ...named(lacking, "must still catch up"),
  ];
  return {
    keyspace: name,
    levels,
    ...(counts.length > 1 &&
      {
        some_keys: true,
        partly: levels.filter((level) => requiredCount(level, keyspace.copies) <= Math.max(...counts)),
      }),
    ...(levels.includes(mode === "strong" ? "LINEARIZABLE" : defaultLevel) && { default_level: true }),
    reason: [...reasons, ...lacksLeader ? ["no leader is known"] : []].join(", and "),
  };
}

function symptomsOf({ peers, machine, failures }: Status, slowMs: number): NonNullable<Status["symptoms"]> {
  const symptoms = peers.filter(({ alive, round_trip_ms = 0 }) => alive && round_trip_ms >= slowMs).map((
    peer,
  ) => ({
    name: `slow_peer:${peer.id}`,
    text: `a round trip to ${peer.id} takes ${
      Math.round(peer.round_trip_ms!)
    } ms; check the network, and the load of both`,
  }));
  if ((machine?.sync_ms ?? 0) >= slowMs) {
    const text = `a sync to disk takes ${
      Math.round(machine!.sync_ms!)
    } ms, and every write waits for one; check the disk`;
    symptoms.push({ name: "slow_disk", text });
  }
  if (failures !== undefined && failures.count >= FAILURES_MIN) {
    const text =
      `${failures.count} requests have failed in the last seconds, the last one with ${failures.code}; ` +
      "see quartet help troubleshooting";
    symptoms.push({ name: "failing_requests", text });
  }
  return symptoms;
}
