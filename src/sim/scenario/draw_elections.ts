/**
 * Adds faults that bring a Raft group into the states in which its rules matter, and which random faults seldom reach:
 * logs that diverge, contested elections, messages that arrive a term late, and a power cut before a sync. The faults
 * come in episodes, and most of them wait for a moment in the life of the group (`faults/moments.ts`).
 * @module
 */
import { Random } from "../../base/random.ts";
import { type EpisodeFault, withEpisodes } from "./episodes.ts";
import { configsOf, replicaName, type Scenario } from "./scenario.ts";

const EPISODE_MS = 8000;

interface Stage {
  readonly random: Random;
  readonly all: readonly string[];
  /** The election timeout. */
  readonly timeoutMs: number;
}

type Episode = (stage: Stage) => readonly EpisodeFault[];

const LEADER = ["leader"];

/**
 * A leader is cut off with entries that no follower has, and returns after two elections. The second successor first
 * sends it entries that follow one of those that it has to give up.
 */
const divergeOnce: Episode = ({ random, timeoutMs }) => [
  { kind: "partition", onMoment: "write", forMs: 3 * timeoutMs + random.below(timeoutMs) },
  { kind: "handover", onMoment: "victory", delayMs: 100 + random.below(200) },
];

/** The successor is cut off too, before any follower has its first entry (Raft, figure 8). */
const divergeTwice: Episode = ({ random, timeoutMs }) => [
  { kind: "partition", onMoment: "write", forMs: 2 * timeoutMs + random.below(timeoutMs) },
  { kind: "partition", onMoment: "victory", forMs: timeoutMs + random.below(2 * timeoutMs) },
];

/**
 * The leader restarts with an entry that the others lack. The requests of the first candidate are then held up until a
 * rival stands in the same term, or in the next one.
 */
const contest: Episode = ({ random, timeoutMs }) => [
  { kind: "partition", onMoment: "write", forMs: 20 },
  { kind: "kill", onMoment: "write", delayMs: 30, forMs: 1 },
  {
    kind: "slow_link",
    onMoment: "campaign",
    delayMs: timeoutMs + random.below(2 * timeoutMs),
    forMs: 2 * timeoutMs,
  },
];

/** The votes of one election are held up until the next one, whose votes are slow too. */
const voteLate: Episode = ({ random, all, timeoutMs }) => {
  const slow = { kind: "slow_link", onMoment: "vote", replicas: all, peers: all, forMs: timeoutMs } as const;
  return [
    { kind: "handover", replicas: LEADER },
    { ...slow, delayMs: 2 * timeoutMs + random.below(timeoutMs / 2) },
    { ...slow, atMs: timeoutMs, delayMs: timeoutMs, forMs: timeoutMs / 5 },
  ];
};

/** Acknowledgements are held up while the leadership moves away and, often, back again. */
const answerLate: Episode = ({ random }) => [
  { kind: "slow_link", onMoment: "acknowledgement", delayMs: 1000 + random.below(1000), forMs: 1000 },
  ...[300, 600, 900].map((atMs): EpisodeFault => ({ kind: "handover", replicas: LEADER, atMs })),
];

/** The power fails just after a member has decided something, on that member or on all, while syncs are slow. */
const cutPower: Episode = ({ random, all }) => [
  { kind: "slow_disk", replicas: all, firstMs: 5, lastMs: 60, forMs: 1000 },
  { kind: "handover", replicas: LEADER, atMs: 1 },
  {
    kind: "power",
    onMoment: random.pick(["campaign", "vote", "victory", "acknowledgement"]),
    replicas: random.chance(250) ? all : [],
    delayMs: random.pick([0, 1, 20]),
    forMs: 1 + random.below(100),
  },
];

const EPISODES = [divergeOnce, divergeOnce, divergeTwice, contest, voteLate, answerLate, cutPower];

/** Adds episodes to a scenario that begins with a strong keyspace. Each possible episode has the chance `perMille`. */
export function withElections(scenario: Scenario, perMille: number): Scenario {
  const { seed, cluster } = scenario;
  const { keyspaces, settings } = configsOf(scenario)[0]!;
  const timeoutMs = settings.electionTimeoutMs;
  const isStrong = [...keyspaces.values()].some(({ mode }) => mode === "strong");
  if (!isStrong || 4 * timeoutMs > EPISODE_MS) return scenario;
  const random = Random.of(seed, "elections");
  const all = Array.from({ length: cluster.replicas }, (_, index) => replicaName(index));
  const stage = { random, all, timeoutMs: 10 * Math.ceil(timeoutMs / 10) };
  const episodes = EPISODES.map((episode) => () => episode(stage));
  return withEpisodes(scenario, { random, episodes, episodeMs: EPISODE_MS, perMille });
}
