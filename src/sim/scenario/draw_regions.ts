/**
 * Spreads a cluster over distant regions, and makes its replicas copy much data to each other. The scenario gets
 * large values, wiped replicas, lost messages, and crashes while a wiped or new replica fetches its keys.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario, type Step } from "./scenario.ts";

const REGIONS = ["east", "west", "south"];

/**
 * Additional clients write this many keys to each keyspace. The values are so large that, when one replica copies
 * them to another, only a few fit into one message.
 */
const BULK_KEYS = 48;
const BULK_CHARS = 3500;
const BULK_CLIENTS = 6;

const WIPES_MS = [9000, 18_000, 27_000];

/** The range of times after a wipe or a move in which the resulting transfer of data is probably in progress. */
const TRANSFER_MS = [1000, 2400] as const;

export function withRegions(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "regions");
  const { replicas, spares } = scenario.cluster;
  const ids = Array.from({ length: replicas + spares }, (_, index) => replicaName(index));
  const regionCount = random.between(2, REGIONS.length);
  const network = {
    ...scenario.network,
    sites: random.shuffle(ids.map((_, index) => REGIONS[index % regionCount]!)),
    nearMs: 2,
    farMs: random.pick([2, 20]),
    distanceMs: random.pick([40, 75]),
    lossPerMille: random.pick([5, 20]),
    bytesPerSecond: random.pick([250_000, 250_000, 1_000_000]),
  };
  const faults = [...scenario.faults, ...drawInterruptions(random, scenario, ids)];
  // Enlarge the memtable: with the usual tiny one, compactions of the bulk data would take most of a run's
  // time.
  const settings = { ...scenario.cluster.settings, store_memory_bytes: 1_048_576 };
  const cluster = { ...scenario.cluster, settings };
  return { ...scenario, cluster, network, faults, steps: [...scenario.steps, ...bulkSteps(scenario)] };
}

/** Wipes, and a crash soon after each wipe and each move. */
function drawInterruptions(random: Random, { faults }: Scenario, ids: readonly string[]): Fault[] {
  const fault = (kind: Fault["kind"], id: string, atMs: number): Fault => {
    return { ...NO_FAULT, kind, replicas: [id], atMs, forMs: random.between(100, 500) };
  };
  const moves = faults.filter(({ kind }) => kind === "move");
  const wipes = WIPES_MS.map((atMs) => fault("wipe", random.pick(ids), atMs + random.below(3000)));
  const crashes = [...wipes, ...moves].map(({ replicas, atMs }) =>
    fault(
      random.pick(["kill", "power"]),
      random.pick(random.chance(500) && replicas.length > 0 ? replicas : ids),
      atMs + random.between(...TRANSFER_MS),
    )
  );
  return [...wipes, ...crashes];
}

/**
 * Generates puts of large values for the start of the run. In each keyspace, they use the level of its first
 * put.
 */
function bulkSteps({ steps, cluster }: Scenario): Step[] {
  const firstClient = 1 + Math.max(...steps.map(({ client }) => client));
  return Object.keys(cluster.keyspace).flatMap((name) => {
    const put = steps.find(({ keyspace, op }) => keyspace === name && op === "put");
    if (put === undefined) return [];
    return Array.from({ length: BULK_KEYS }, (_, index): Step => ({
      ...put,
      atMs: steps[0]!.atMs + index,
      client: firstClient + index % BULK_CLIENTS,
      key: typeof put.key === "string" ? `bulk ${index}` : 255 - index,
      value: `${name}${index}`,
      valueChars: BULK_CHARS,
      escaped: false,
      isBlind: true,
      trace: false,
    }));
  });
}
