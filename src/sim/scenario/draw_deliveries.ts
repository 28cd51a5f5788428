/**
 * Generates scenarios that bring eventual keyspaces into the states in which the rules of feeds, repair and moves
 * matter: copies that arrive after their tombstone was removed, a writer that dies with hints, a directory that is lost
 * after its acknowledgement, and a fault in each step of a move. Most faults wait for a moment (`faults/moments.ts`).
 * @module
 */
import { Random } from "../../base/random.ts";
import { drawWithOptions } from "./draw_traits.ts";
import { beginningAt, type EpisodeFault, withEpisodes } from "./episodes.ts";
import { replicaName, type Scenario, type Step } from "./scenario.ts";

const EPISODE_MS = 6000;

/** The shortest grace period, with which tombstones are removed during the faults. */
const GRACE_MS = 200;

/** The share of the puts that become deletes. */
const DELETES_PER_MILLE = 350;

interface Stage {
  readonly random: Random;
  /** Two different members. */
  readonly one: string;
  readonly other: string;
}

type Episode = (stage: Stage) => readonly EpisodeFault[];

/** A replica misses writes, and one of the messages that make up for them is held up for seconds. */
const catchUpLate: Episode = ({ random, one }) => [
  { kind: "partition", replicas: [one], forMs: 1500 },
  ...(["hint", "pass", "pass"] as const).map((onMoment): EpisodeFault => ({
    kind: "slow_link",
    onMoment,
    delayMs: 2500 + random.below(4000),
    forMs: 1,
  })),
];

/** The last batches of a directory reach one peer only after that directory was replaced. */
const outliveWriter: Episode = ({ random, one, other }) => [
  { kind: "slow_link", replicas: [one], peers: [other], delayMs: 1500 + random.below(4000), forMs: 800 },
  { kind: "wipe", replicas: [one], atMs: 800, forMs: 100 },
];

/** A writer loses power with hints for a peer, and with a batch that it has sent but not synced. */
const dieOwing: Episode = ({ random, one }) => [
  { kind: "partition", replicas: [one], forMs: 3000 },
  { kind: "power", onMoment: "batch", atMs: 1500, delayMs: random.pick([0, 1]), forMs: 100 },
];

/** A replica loses its directory just after an acknowledgement. While it fetches its keys, a source or the power fails. */
const forgetAcknowledged: Episode = ({ random, other }) => [
  { kind: "wipe", onMoment: "written", forMs: 1 + random.below(100) },
  random.pick<EpisodeFault>([
    { kind: "power", onMoment: "fill", delayMs: random.pick([0, 5, 50]), forMs: 100 },
    { kind: "partition", onMoment: "fill", replicas: [other], forMs: 2000 },
  ]),
];

/** A directory is lost during a pass that is to close a gap. */
const forgetCompared: Episode = ({ random, one }) => [
  { kind: "kill", replicas: [one], forMs: 1500 },
  { kind: random.pick(["wipe", "power"]), onMoment: "pass", delayMs: random.pick([0, 5, 50]), forMs: 100 },
];

/** One replica alone misses the writes of one writer, while all others are connected. */
const missOneFeed: Episode = ({ random, one, other }) => [
  { kind: "one_way", replicas: [one], peers: [other], forMs: 1000 + random.below(3000) },
];

const EPISODES = [
  catchUpLate,
  catchUpLate,
  outliveWriter,
  dieOwing,
  forgetAcknowledged,
  forgetCompared,
  missOneFeed,
];

/** Clients delete many keys, whose tombstones are removed within seconds. */
export function drawCollecting(seed: number): Scenario {
  const options = {
    mode: "eventual",
    siblings: false,
    antiEntropy: true,
    graceMs: GRACE_MS,
    faults: [],
  } as const;
  return withDeliveries(withDeletes(drawWithOptions(seed, options)));
}

/** Only their sessions keep clients from reading stale copies. */
export function drawSessions(seed: number): Scenario {
  const random = Random.of(seed, "stale sessions");
  return withDeliveries(drawWithOptions(seed, {
    mode: "eventual",
    sessions: true,
    siblings: random.chance(500),
    levels: [["ONE"], ["ONE"]],
    faults: ["partition", "one_way"],
  }));
}

/** Keys move, and faults strike at the votes, copies, comparisons and audits of each move. */
export function drawHarriedMoves(seed: number): Scenario {
  const random = Random.of(seed, "harried moves");
  const drawn = drawWithOptions(seed, { moves: true, faults: [], graceMs: GRACE_MS });
  const scenario = random.chance(500) ? withDeletes(drawn) : drawn;
  const drawFault = (): EpisodeFault => ({
    onMoment: random.pick(["ballot", "fill", "pass", "pass", "offer", "offer"]),
    ...random.pick<EpisodeFault>([
      { kind: "power", delayMs: random.pick([0, 1, 20]), forMs: 100 + random.below(2500) },
      { kind: "wipe", delayMs: random.pick([0, 20]), forMs: 100 },
      { kind: "partition", forMs: 500 + random.below(2500) },
      { kind: "slow_link", delayMs: 500 + random.below(2500), forMs: 1 },
    ]),
  });
  const moves = scenario.faults.filter(({ kind }) => kind === "move");
  const faults = moves.flatMap(({ atMs }) => beginningAt(atMs, [drawFault(), drawFault()]));
  return { ...scenario, faults: [...scenario.faults, ...faults] };
}

function withDeliveries(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "deliveries");
  const all = Array.from({ length: scenario.cluster.replicas }, (_, index) => replicaName(index));
  const episodes = EPISODES.map((episode) => (): readonly EpisodeFault[] => {
    const [one, other] = random.shuffle(all);
    return episode({ random, one: one!, other: other! });
  });
  return withEpisodes(scenario, { random, episodes, episodeMs: EPISODE_MS, perMille: 1000 });
}

/** Turns many puts into deletes. Also sets the clocks right, because the slowest one holds tombstones back. */
function withDeletes(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "deletes");
  const steps = scenario.steps.map((step): Step => {
    if (step.op !== "put" || !random.chance(DELETES_PER_MILLE)) return step;
    return { ...step, op: "delete", value: "", valueChars: 0, escaped: false };
  });
  return { ...scenario, steps, clocks: [] };
}
