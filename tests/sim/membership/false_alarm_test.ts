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
