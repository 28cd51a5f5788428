/**
 * Makes the WAL prepare new log segments with many small writes, called pieces, and cuts the power between two
 * pieces.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/**
 * The possible sizes of a piece, which is one of the writes with which the WAL prepares a new log segment. The WAL
 * yields to other work after a fixed number of pieces, and these sizes make it yield even within the smallest
 * segment. With 700, a piece ends inside a sector.
 */
const PIECE_BYTES = [512, 700, 1024];

/**
 * If a scenario already has power cuts, makes the WAL prepare its log segments with many small writes, and adds power
 * cuts between those writes. Two replicas get such a cut, because new segments are rare, and a single cut might never
 * be triggered.
 */
export function withPieces(scenario: Scenario): Scenario {
  const { seed, cluster, disk, faults } = scenario;
  if (!faults.some(({ kind }) => kind === "power")) return scenario;
  const random = Random.of(seed, "pieces");
  const first = random.below(cluster.replicas);
  const cuts = [first, (first + 1) % cluster.replicas].map((index) => drawCut(random, replicaName(index)));
  return {
    ...scenario,
    disk: { ...disk, pieceBytes: random.pick(PIECE_BYTES) },
    faults: [...faults, ...cuts],
  };
}

function drawCut(random: Random, replica: string): Fault {
  return {
    ...NO_FAULT,
    kind: "power",
    replicas: [replica],
    atMs: random.between(500, 5000),
    onPiece: true,
    count: random.between(1, 64),
    forMs: random.between(100, 1500),
  };
}
