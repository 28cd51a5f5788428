/**
 * Adds faults that try to break a leader lease (HAZARD H37). The faults come in episodes, and each episode
 * tries to get a second leader elected while the first leader still answers reads. Meanwhile, probing clients
 * read and write one key through every replica.
 * @module
 */
import { Random } from "../../base/random.ts";
import { GRANT_MS_MAX } from "../../consensus/messages.ts";
import { loadSteps } from "../clients/load.ts";
import { beginningAt, type EpisodeFault } from "./episodes.ts";
import { type Fault, replicaName, type Scenario, type Step } from "./scenario.ts";

/**
 * Limit on the drift of a clock. The rates of two clocks then differ by up to 8 %, which is within the 10 %
 * margin of a lease.
 */
const DRIFT_PPM_MAX = 40_000;

const FIRST_MS = 3000;
const EPISODE_MS = 5500;

/**
 * The timing of the probing gets and puts. They begin shortly before an episode, so that the leader holds a
 * lease when the faults strike.
 */
const PROBES = { beforeMs: 150, forMs: 1650, getEveryMs: 55, putEveryMs: 165 };
const PROBE_CLIENTS_FROM = 100;

/** The share of the scenario's own steps that is kept. */
const KEPT_PER_MILLE = 300;

const LEADER = ["leader"];
const FOLLOWERS = Array<string>(7).fill("follower");

/**
 * The kinds of episodes. An episode is a short series of faults that tries to get a second leader elected while the
 * first still answers reads. The times of its faults count from its beginning.
 */
const EPISODES: readonly ((random: Random) => readonly EpisodeFault[])[] = [
  // The followers' connections break, so that without the lease they would elect another leader at once.
  () => [...brokenConnections(), { kind: "partition", replicas: LEADER, atMs: 1, forMs: 2000 }],
  // All followers restart, and so forget that they have granted a lease.
  (random) => [
    { kind: "partition", replicas: LEADER, forMs: 2000 },
    {
      kind: "kill",
      replicas: FOLLOWERS,
      atMs: 1,
      forMs: 1 + random.below(50),
    },
  ],
  (random) => [{ kind: "sleep", replicas: LEADER, forMs: 500 + random.below(2500) }],
  // The leader is cut off and suspended. It wakes after its successor was elected, and does not learn of the
  // election.
  (random) => [
    ...brokenConnections(),
    { kind: "partition", replicas: LEADER, atMs: 1, forMs: 2000 },
    {
      kind: random.pick(["sleep", "sleep", "pause"]),
      replicas: LEADER,
      atMs: 1,
      forMs: 600 + random.below(700),
    },
  ],
  // The leader hands over and is then cut off, so it does not learn whether its successor has won the election.
  (random) => [
    { kind: "handover", replicas: LEADER },
    { kind: "partition", replicas: LEADER, atMs: 1 + random.below(20), forMs: 2000 },
  ],
  // The message in which the leader tells its successor to take over is delayed. When it arrives, the leader has
  // abandoned the handover, and no longer receives messages from the followers.
  (random) => [
    { kind: "slow_link", replicas: LEADER, delayMs: random.pick([200, 1200, 1200]), forMs: 30 },
    { kind: "handover", replicas: LEADER, atMs: 1 },
    { kind: "one_way", replicas: FOLLOWERS, atMs: 1190, forMs: 1000 },
  ],
];

function brokenConnections(): EpisodeFault[] {
  return [{ kind: "reset", replicas: FOLLOWERS }];
}

/**
 * Adds to a scenario several series of faults that try to break the leader's lease, and gets and puts that would
 * reveal a stale read during each series. Requires: the keyspace `main` is strong.
 */
export function withLeaseFaults(scenario: Scenario): Scenario {
  const { seed, cluster, phases: { faultsMs } } = scenario;
  const random = Random.of(seed, "lease");
  const ids = Array.from({ length: cluster.replicas }, (_, index) => replicaName(index));
  const faults: Fault[] = [];
  const steps = scenario.steps.filter(() => random.chance(KEPT_PER_MILLE));
  for (let fromMs = FIRST_MS; fromMs + EPISODE_MS <= faultsMs; fromMs += EPISODE_MS) {
    const atMs = fromMs + random.below(1000);
    faults.push(...beginningAt(atMs, random.pick(EPISODES)(random)));
    steps.push(...probesAt(atMs - PROBES.beforeMs, ids, scenario));
  }
  const driftPpmMax = random.pick([0, DRIFT_PPM_MAX]);
  const clocks = scenario.clocks.map((clock) => ({
    ...clock,
    driftPpm: random.between(-driftPpmMax, driftPpmMax),
  }));
  const kept = scenario.faults.filter((fault) => !mayHideSleep(fault, faults));
  return { ...scenario, clocks, faults: [...kept, ...faults], steps };
}

/** Whether a fault sets a wall clock around a sleep. Then neither clock of the leader may show that its lease is over. */
function mayHideSleep({ kind, atMs }: Fault, faults: readonly Fault[]): boolean {
  return kind === "clock" &&
    faults.some((sleep) =>
      sleep.kind === "sleep" && sleep.atMs - GRANT_MS_MAX <= atMs &&
      atMs <= sleep.atMs + sleep.forMs + GRANT_MS_MAX
    );
}

/**
 * Generates the gets and puts of one key that would reveal a stale read during one series of faults. Each replica has
 * its own reading client and writing client, so that a request that hangs at one replica delays no other replica's
 * requests.
 */
function probesAt(fromMs: number, ids: readonly string[], { seed, steps }: Scenario): Step[] {
  const { key } = steps.find(({ keyspace }) => keyspace === "main")!;
  return ids.flatMap((coordinator, index) =>
    [PROBES.getEveryMs, PROBES.putEveryMs].flatMap((everyMs, isWriter) => {
      const requests = PROBES.forMs / everyMs;
      const load = {
        requests,
        fromMs,
        getPerMille: isWriter ? 0 : 1000,
        clients: 1,
        keys: 1,
        keyspace: "main",
      };
      return loadSteps(load, { seed, endMs: fromMs + PROBES.forMs }).map((step) => ({
        ...step,
        key,
        coordinator,
        client: PROBE_CLIENTS_FROM + 2 * index + isWriter,
        value: isWriter ? `${coordinator} at ${step.atMs}` : "",
      }));
    })
  );
}
