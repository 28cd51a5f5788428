/** Tests of `src/replica/configuration/learner.ts`: joining another cluster, and learning of one's removal. @module */
import { assert, assertEquals } from "@std/assert";
import { stopForeign } from "../../../src/protocol/remedy.ts";
import { known, LOST, MemberStage, table } from "../../harness/member_stage.ts";

const { founder } = MemberStage;
const NO_FILE = { isFromEnvironment: true } as const;
const OTHER = { identity: "other" };
const FOREIGN = known(1, table(), OTHER);
const OTHERS = table("r2 r3");

Deno.test("A replica joins another cluster only once its directory has stored that it is incomplete", () => {
  const r1 = founder().learn(known(1)).hear("r2", LOST, OTHER);
  r1.disk.roomBytes = 0;
  assertEquals(r1.learn(FOREIGN).mended().after(600).chosen, known(1));
  r1.disk.isHeld = true;
  const batchCount = r1.learn(FOREIGN).disk.batchSizes.length;
  assertEquals(
    r1.learn(FOREIGN).disk.batchSizes.length,
    batchCount,
    "a second reset would erase later votes",
  );
  assertEquals(r1.mended().after(0).chosen, FOREIGN);
});

Deno.test("H17: a new directory gives up the vote of a founder when it joins another cluster", () => {
  const r1 = new MemberStage().learn(known(1)).hear("r2", LOST, OTHER);
  assert(r1.stored!.mayFound);
  r1.deliver("r2", { type: "vote", round: 1, chosen: FOREIGN });
  assertEquals([r1.chosen, r1.stored!.mayFound, r1.after(0).votes()], [FOREIGN, undefined, false]);
});

Deno.test("A replica names a second cluster and its remedy until that cluster falls silent", () => {
  const r1 = founder().withKey().learn(known(1)).learn(FOREIGN);
  const shown = (): unknown[] => {
    const { warnings = [], remedies = [] } = r1.status();
    return [warnings.some(({ name }) => name === "second_cluster"), remedies];
  };
  assertEquals(shown(), [true, [stopForeign(["r2"])]]);
  r1.after(6000);
  assertEquals(shown(), [false, []]);
});

Deno.test("A new replica is not removed by a configuration from before it was added", () => {
  const r1 = new MemberStage().learn(known(1, OTHERS));
  assertEquals([r1.chosen.number, r1.learn(known(2)).chosen.number], [0, 2]);
});

Deno.test("A replica defies a forced removal only if it has no file, and has keys that nobody expects", () => {
  const forced = { number: 5, after: 0, by: "r2" };
  const reaction = (r1: MemberStage, more = {}): string => {
    const { number, orphan } = r1.learn(known(6, OTHERS, { forced, ...more })).heartbeat().configuration!;
    return number === 6 ? "follows" : orphan ? "asks to hand over" : "ignores";
  };
  const holder = () => founder(table(), NO_FILE).withKey();
  assertEquals(reaction(holder()), "asks to hand over");
  const others = {
    "has a file": reaction(founder().withKey()),
    "is empty": reaction(founder(table(), NO_FILE)),
    "is expected": reaction(holder(), { absent: { r1: { at_ms: 0, member: {} } } }),
    "was leaving": reaction(holder().learn(known(1, OTHERS, { former: table(), step: "copy" }))),
    "was on the winning branch": reaction(holder().learn(known(5, table(), { forced }))),
    "is still a member": reaction(holder(), { content: table() }),
  };
  for (const [name, result] of Object.entries(others)) assertEquals(result, "follows", name);
});

Deno.test("Only a server without a file keeps the last configuration in which it was a member", () => {
  const kept = [NO_FILE, {}].map((options) =>
    founder(table(), options).learn(known(1)).learn(known(2, OTHERS)).learn(known(3, OTHERS)).stored!
      .lastAsMember
  );
  assertEquals(kept, [known(1), undefined]);
});
