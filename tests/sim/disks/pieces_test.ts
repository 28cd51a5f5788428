/** Power cuts while a log segment is filled in pieces (`src/sim/scenario/draw_pieces.ts`). @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { UNFINISHED_SEGMENT } from "../../../src/storage/log/wal.ts";

Deno.test("A power cut between two pieces of a new segment loses no write", async () => {
  const settings = { segment_bytes: 65_536, value_bytes_max: 4096 };
  const put = { client: 1, op: "put", coordinator: "r1", value_chars: 4000 };
  const scenario = parseScenario({
    name: "pieces",
    phases: { faults_ms: 4000 },
    cluster: { replicas: 1, settings, keyspace: { main: { replication: 1 } } },
    disk: { piece_bytes: 512 },
    fault: [{ kind: "power", replicas: ["r1"], at_ms: 1000, for_ms: 100, on_piece: true, count: 40 }],
    step: Array.from({ length: 40 }, (_, key) => ({ ...put, at_ms: 1000 + 50 * key, key, value: `v${key}` })),
  });
  assert(scenario.ok, JSON.stringify(scenario));
  let filledBytes = 0;
  const run = new SimRun(scenario.value, {
    onTrace: (_, line) => {
      if (line === "fault power r1") filledBytes = run.replicas[0]!.disk.peek(UNFINISHED_SEGMENT).length;
    },
  });
  assertEquals((await run.run()).findings, []);
  assert(filledBytes > 0 && filledBytes < settings.segment_bytes, `the cut came after ${filledBytes} bytes`);
});

Deno.test("Some seeds cut the power between two pieces", () => {
  const cutsPieces = (seed: number): boolean => {
    const { disk, faults } = drawScenario(seed);
    return disk.pieceBytes !== undefined && faults.some(({ onPiece }) => onPiece);
  };
  assert(Array.from({ length: 20 }, (_, seed) => seed).some(cutsPieces));
});
