/** Lets disks fill new log segments in pieces, and cuts the power between two pieces. @module */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/** These sizes make the WAL pause even within the smallest segment. One of them ends inside a sector. */
const PIECE_BYTES = [512, 700, 1024];

/** Changes only a scenario that already has power cuts. Few segments are new, so a cut waits at two replicas. */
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
