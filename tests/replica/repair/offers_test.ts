/** Tests of `src/replica/repair/offers.ts`: r3 gives its keys away, and the test plays their holder r1. @module */
import { assert, assertEquals } from "@std/assert";
import type { GiveMessage, ListMessage } from "../../../src/messages/anti_entropy.ts";
import { REPAIR_LIST_BYTES_MAX } from "../../../src/protocol/limits.ts";
import { known, MemberStage, table } from "../../harness/member_stage.ts";

type Offer = ListMessage | GiveMessage;

/** `main` and `carts` move to r1 alone. `kept` stays on both replicas. */
const [BEFORE, AFTER] = [2, 1].map((replication) =>
  table("r1 r3", { keys: "text", replication }, { carts: { keys: "text", replication }, kept: {} })
);

/** r3 in the last step of the move. Each name consists of a keyspace and a key. */
function offering(names: readonly string[], value = "a"): MemberStage {
  const r3 = MemberStage.founder(BEFORE, { id: "r3" });
  for (const [keyspace, key] of names.map((name) => name.split(" "))) {
    r3.plant(key!, [{ stamp: 9, origin: "r1.e1", value }], keyspace);
  }
  r3.learn(known(1, AFTER, { former: BEFORE!, step: "copy", joint: true }), "r1");
  r3.learn(known(2, AFTER, { former: BEFORE!, step: "hand over", settled: 1 }), "r1");
  return r3.hear("r1", {}, { drained: true });
}

function takeOffers(r3: MemberStage): Offer[] {
  return r3.takeAll().flatMap(({ message }) =>
    message.type === "list" || message.type === "give" ? [message] : []
  );
}

/** Answers like a holder that lacks every key. Returns the names that it has stored. */
function answer(r3: MemberStage, offer: Offer): string[] {
  const { round, keyspace } = offer;
  if (offer.type === "list") {
    const wants = offer.digests.map(([key]) => key);
    assert(wants.join("").length <= REPAIR_LIST_BYTES_MAX);
    r3.deliver("r1", { type: "listed", round, entries: [], wants, epoch: "e1" });
    return [];
  }
  assertEquals(offer.epoch, "e1", "records go to the directory that has asked for them");
  r3.deliver("r1", { type: "given", round, entries: [] });
  return offer.entries.map(({ key }) => `${keyspace} ${key}`);
}

/** The names that the holder has stored when r3 is content. */
function handedOver(r3: MemberStage, respond = answer): Set<string> {
  const stored: string[] = [];
  for (; r3.shown.waits_for !== undefined; r3.tick(100)) {
    assert(r3.nowMs < 10_000, r3.shown.waits_for);
    stored.push(...takeOffers(r3).flatMap((offer) => respond(r3, offer)));
  }
  return new Set(stored);
}

const refuse = (r3: MemberStage, round: number) =>
  r3.deliver("r1", { type: "refused", round, code: "disk_full", message: "" });

const FAULTS: Readonly<Record<string, [Offer["type"], typeof refuse]>> = {
  "a list is lost": ["list", () => {}],
  "a list is refused": ["list", refuse],
  "a list is answered in part": [
    "list",
    (r3, round) => r3.deliver("r1", { type: "listed", round, entries: [], wants: [], last: "a" }),
  ],
  "records are lost": ["give", () => {}],
  "records are refused": ["give", refuse],
};

for (const [name, [type, fault]] of Object.entries(FAULTS)) {
  Deno.test(`H36: a holder gets every offered record, even if ${name}`, () => {
    const names = ["main a", "main b", "main c", "carts d", "carts e"];
    let count = 0;
    const stored = handedOver(offering(names, "a".repeat(40_000)), (r3, offer) => {
      if (offer.type !== type || count++ > 0) return answer(r3, offer);
      fault(r3, offer.round);
      return [];
    });
    assertEquals(stored, new Set(names));
  });
}

Deno.test("Long keys are offered in lists within the limit of the protocol", () => {
  const names = Array.from({ length: 40 }, (_, at) => `main ${String(at).padStart(1000, "k")}`);
  assertEquals(handedOver(offering(names)).size, names.length);
});

Deno.test("H14: a late answer gets no records from a replica that was left out or has another configuration", () => {
  const givesAfter = (event: (r3: MemberStage) => void): boolean => {
    const r3 = offering(["main a"]);
    const [list] = takeOffers(r3);
    event(r3);
    answer(r3, list!);
    return takeOffers(r3).some(({ type }) => type === "give");
  };
  const collection = { layout: "0".repeat(16), promise: 5, floors: { kept: 5 } };
  assert(givesAfter(() => {}));
  assert(!givesAfter((r3) => r3.learn(known(3, AFTER), "r1")));
  assert(!givesAfter((r3) => assertEquals(r3.hear("r1", { collection }).state, "left out")));
});

Deno.test("Nothing is offered to a holder while it is down, and its keys wait for it", () => {
  const r3 = offering(["main a"]);
  r3.takeAll();
  r3.lose("r1");
  assertEquals(takeOffers(r3.after(600)), []);
  assertEquals(handedOver(r3.hear("r1")), new Set(["main a"]));
});
