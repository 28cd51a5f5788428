/** Random runs of strong keyspaces under faults (H17, H18, H19): `tests/harness/strong_play.ts`. @module */
import { assert } from "@std/assert";
import { StrongPlay } from "../../harness/strong_play.ts";
import { sized } from "../../harness/sized.ts";

/** `QUARTET_PLAYS=10000` makes a long run, and `QUARTET_PLAYS_FROM` sets its first seed. */
const PLAYS = Number(Deno.env.get("QUARTET_PLAYS") ?? sized(12, 60));
const FIRST = Number(Deno.env.get("QUARTET_PLAYS_FROM") ?? 1);

Deno.test(`No write is lost, undone or done twice in ${PLAYS} random runs of a strong keyspace under faults`, () => {
  let okCount = 0;
  for (let seed = FIRST; seed < FIRST + PLAYS; seed++) {
    const play = new StrongPlay(seed);
    play.run();
    assert(play.complaints.length === 0, `seed ${seed}: ${play.complaints[0]}`);
    okCount += play.okCount;
  }
  assert(okCount > 20 * PLAYS, `only ${okCount} requests succeeded`);
});
