/** A long run of many failure detectors (`src/membership/failure_detector.ts`). @module */
import { assertEquals } from "@std/assert";
import { Detectors } from "../../harness/failure_detectors.ts";
import { sized } from "../../harness/sized.ts";

const MINUTES = sized(2, 60);

Deno.test(`64 members raise no false alarm in ${MINUTES} minutes, although 5 % of the messages are lost`, () => {
  const cluster = new Detectors({ seed: 1, count: 64, lossPerMille: 50 });
  cluster.advance(MINUTES * 60_000);
  assertEquals(cluster.changes, []);
});

const USUAL = { intervalMs: 250, timeoutMs: 1000 };
const OTHER_PACES = [
  { intervalMs: 5000, timeoutMs: 10_000 },
  { intervalMs: 500, timeoutMs: 1000 },
  { intervalMs: 100, timeoutMs: 300 },
];

for (const count of [3, 5, 24]) {
  Deno.test(`${count} members raise no false alarm while they change their pace at different times`, () => {
    for (const pace of OTHER_PACES) {
      for (const lagMs of [0, 30, 700]) {
        const cluster = new Detectors({ seed: 1, count });
        for (const next of [pace, USUAL]) {
          for (const id of cluster.ids) {
            cluster.setPace(id, next);
            cluster.advance(lagMs);
          }
          cluster.advance(13_000);
        }
        assertEquals(cluster.changes, [], `${JSON.stringify(pace)}, ${lagMs} ms between members`);
      }
    }
  });

  Deno.test(`${count} members find a dead one within the new timeout after it was lowered`, () => {
    const cluster = new Detectors({ seed: 1, count });
    for (const id of cluster.ids) cluster.setPace(id, { intervalMs: 5000, timeoutMs: 60_000 });
    cluster.stop("r1");
    cluster.advance(8000);
    for (const id of cluster.ids) cluster.setPace(id, USUAL);
    cluster.advance(USUAL.timeoutMs);
    assertEquals(cluster.ids.filter((id) => cluster.sees(id, "r1")), []);
  });
}
