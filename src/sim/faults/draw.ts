/** Generates the random faults of a run: their kinds, times, replicas and durations. @module */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT } from "../scenario/scenario.ts";

/**
 * The kinds of random faults. A `blackout` cuts power to all replicas, and a `tear` cuts power soon after a
 * sync starts.
 */
export const DRAWN_FAULTS = [
  "kill",
  "power",
  "blackout",
  "wipe",
  "rot",
  "partition",
  "one_way",
  "slow_link",
  "reset",
  "pause",
  "clock",
  "slow_disk",
  "short_writes",
  "full_disk",
  "failed_sync",
  "reconfigure",
  "tear",
] as const;

/** A kind of random fault. */
export type Drawn = typeof DRAWN_FAULTS[number];

/** The parameters for generating faults. */
export interface FaultPlan {
  readonly kinds: readonly Drawn[];
  readonly replicas: readonly string[];
  /** Approximate mean time between two faults. */
  readonly pauseMs: number;
  readonly skewMsMax: number;
  /** Time after which no fault starts, except soon after a move begins. */
  readonly endMs: number;
  readonly changeCount: number;
  /** The times at which keys begin to move. Another fault often follows soon after. */
  readonly moveTimesMs: readonly number[];
}

/** Time before which no fault starts. */
const FIRST_MS = 2000;

/**
 * Chance that a fault closely follows the previous fault. If the previous fault names a replica, the new
 * fault often affects the same replica, which may still be starting or recovering.
 */
const CLOSE_PER_MILLE = 200;
const CLOSE_MS_MAX = 1500;

/** Chance of an additional fault soon after a move begins. */
const DURING_MOVE_PER_MILLE = 700;
const DURING_MOVE_MS_MAX = 2500;

/** Generates the faults for a seed. */
export function drawFaults(seed: number, plan: FaultPlan): Fault[] {
  if (plan.kinds.length === 0) return [];
  const random = Random.of(seed, "faults");
  const faults: Fault[] = [];
  let changeCount = 0;
  let isClose = false;
  let lastVictim: string | undefined;
  let atMs = FIRST_MS + random.below(plan.pauseMs);
  for (let index = 0; atMs < plan.endMs; index++) {
    const drawn = drawFault(Random.of(seed, `fault ${index}`), plan, isClose ? lastVictim : undefined);
    lastVictim = drawn?.replicas?.[0];
    if (drawn !== undefined && !(drawn.kind === "reconfigure" && changeCount >= plan.changeCount)) {
      faults.push({
        ...NO_FAULT,
        ...drawn,
        atMs,
        ...(drawn.kind === "reconfigure" ? { change: ++changeCount } : {}),
      });
    }
    isClose = random.chance(CLOSE_PER_MILLE);
    atMs += isClose
      ? random.below(CLOSE_MS_MAX)
      : random.below(Math.floor(2 * plan.pauseMs * 1000 / (1000 - CLOSE_PER_MILLE)));
  }
  for (const [index, moveMs] of plan.moveTimesMs.entries()) {
    const random = Random.of(seed, `fault during move ${index}`);
    const drawn = random.chance(DURING_MOVE_PER_MILLE) ? drawFault(random, plan, undefined) : undefined;
    if (drawn !== undefined) {
      faults.push({ ...NO_FAULT, ...drawn, atMs: moveMs + random.below(DURING_MOVE_MS_MAX) });
    }
  }
  return faults;
}

/**
 * Generates faults that copy the directories of one, several or all replicas, and restore the copies some
 * seconds later. The restore is attempted three times, because another fault may prevent it. Often another
 * replica is killed at the same time, so that a quorum needs a restored replica.
 */
export function drawRestore(
  seed: number,
  { replicas, endMs }: Pick<FaultPlan, "replicas" | "endMs">,
): Fault[] {
  const random = Random.of(seed, "restore");
  const shuffled = random.shuffle(replicas);
  const count = Random.of(seed, "restored").pick([1, 1, 2, replicas.length - 1, replicas.length]);
  const victims = shuffled.slice(0, count);
  const other = shuffled[count];
  const copyMs = FIRST_MS + random.below(endMs / 2);
  const copy: Fault = {
    ...NO_FAULT,
    kind: "copy",
    replicas: victims,
    atMs: copyMs,
    delayMs: Random.of(seed, "copies").pick([0, 100, 1000]),
    count: random.below(2),
  };
  let atMs = copyMs + (count - 1) * copy.delayMs;
  return [
    copy,
    ...[1, 2, 3].flatMap((): Fault[] => {
      atMs += 2000 + random.below(2500);
      const forMs = 100 + random.below(500);
      const restore: Fault = { ...NO_FAULT, kind: "restore", replicas: victims, atMs, forMs };
      const kill: Fault = {
        ...NO_FAULT,
        kind: "kill",
        replicas: [other!],
        atMs: atMs + 1,
        forMs: forMs + 1000,
      };
      return other !== undefined && random.chance(300) ? [restore, kill] : [restore];
    }),
  ];
}

function drawFault(
  random: Random,
  { kinds, replicas, skewMsMax }: FaultPlan,
  lastVictim: string | undefined,
): Pick<Fault, "kind"> & Partial<Fault> | undefined {
  const drawn = random.pick(kinds);
  const picked = random.pick(replicas);
  const victim = lastVictim ?? picked;
  switch (drawn) {
    case "kill":
    case "power":
      return {
        kind: drawn,
        onAck: true,
        delayMs: random.below(1500) / 1000,
        forMs: 100 + random.below(1500),
      };
    case "blackout":
      // Most blackouts are skipped. Why: if blackouts were frequent, few requests would succeed.
      if (random.chance(600)) return undefined;
      return {
        kind: "power",
        onAck: true,
        replicas,
        delayMs: random.below(1500) / 1000,
        forMs: 100 + random.below(1500),
      };
    case "tear": {
      const others = random.chance(300) ? replicas.filter((id) => id !== victim) : [];
      return {
        kind: "power",
        onSync: true,
        replicas: [victim, ...others],
        // Power fails soon after this many more syncs have started. The first sync is usually a WAL sync. If
        // the replica is down, the power may fail during its recovery.
        count: random.pick([1, 1, 2, 5]),
        delayMs: random.below(1000) / 1000,
        forMs: 100 + random.below(1500),
      };
    }
    case "wipe":
    case "rot":
      return { kind: drawn, replicas: [victim], forMs: 100 + random.below(1000), seed: random.uint32() };
    case "partition":
      return {
        kind: drawn,
        replicas: random.shuffle(replicas).slice(0, random.between(1, replicas.length - 1)),
        forMs: 500 + random.below(6000),
      };
    case "one_way":
    case "slow_link": {
      const peers = [random.pick(replicas.filter((id) => id !== victim))];
      return {
        kind: drawn,
        replicas: [victim],
        peers,
        forMs: 500 + random.below(4000),
        delayMs: drawn === "slow_link" ? random.pick([20, 200, 1500]) : 0,
      };
    }
    case "reset": {
      // Connections of one replica break, as if its cable were unplugged for a moment.
      const peers = replicas.filter((id) => id !== victim && random.chance(700));
      const isDialled = random.chance(500);
      return { kind: drawn, replicas: isDialled ? [victim] : peers, peers: isDialled ? peers : [victim] };
    }
    case "pause":
      return { kind: drawn, replicas: [victim], forMs: 100 + random.below(3000) };
    case "clock":
      return { kind: drawn, replicas: [victim], skewMs: random.between(-skewMsMax, skewMsMax) };
    case "slow_disk": {
      const firstMs = random.pick([0, 5]);
      return {
        kind: drawn,
        replicas: [victim],
        firstMs,
        // Some disks are so slow that requests may time out.
        lastMs: 5 + random.below(random.chance(200) ? 1500 : 300),
        forMs: 1 + random.below(4000),
      };
    }
    case "short_writes":
      return {
        kind: drawn,
        replicas: [victim],
        perMille: random.pick([200, 900]),
        forMs: 1000 + random.below(4000),
      };
    case "full_disk":
      return {
        kind: drawn,
        replicas: [victim],
        bytes: random.pick([random.below(64), random.below(3000), FULL_BY_SIZE_BYTES, FULL_BY_SIZE_BYTES]),
        growthBytes: random.pick([0, random.below(3000), random.below(60_000)]),
        // Keep some disks full for longer, because the WAL needs more space only once it has filled its existing
        // segments, and so may not notice a short fault.
        forMs: random.chance(700) ? 500 + random.below(3000) : 4000 + random.below(4000),
      };
    case "failed_sync":
      return { kind: drawn, replicas: [victim], count: 1 };
    case "reconfigure":
      return { kind: drawn, forMs: 200 + random.below(1500) };
  }
}

/** A limit on written bytes that no run reaches, so that the disk limits only the growth of files. */
const FULL_BY_SIZE_BYTES = 1_000_000_000;
