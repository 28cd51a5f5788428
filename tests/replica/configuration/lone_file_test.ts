/** Tests of `src/replica/configuration/lone_file.ts`, in a running replica. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import { type ClusterTable, membersOf } from "../../../src/config/agreed.ts";
import type { Listing } from "../../../src/replica/configuration/lone_file.ts";
import { known, LOST, MemberStage, table } from "../../harness/member_stage.ts";

/** r1 as the only member, and its cluster file, which a test may edit while r1 runs. */
function alone(): { readonly r1: MemberStage; readonly file: { ids: Listing["ids"] } } {
  const file: { ids: Listing["ids"] } = { ids: ok(["r1"]) };
  const readListing = (): Listing => ({ path: "/etc/cluster.toml", ids: file.ids });
  return { r1: MemberStage.founder(table("r1"), { readListing }).after(100), file };
}

/** Requests a change. Returns the message of its refusal; undefined if there is none. */
function refusalOf(r1: MemberStage, content: ClusterTable): string | undefined {
  const request = r1.request({ op: "configure", number: r1.chosen.number, content });
  const reply = r1.after(100).reply(request)!;
  return reply.ok ? undefined : reply.failure.message;
}

for (const [change, ids] of [["an addition", "r1 r2"], ["its replacement", "r2"]] as const) {
  Deno.test(`The only member refuses to grow by ${change} until its file lists another`, () => {
    const { r1, file } = alone();
    assertStringIncludes(
      refusalOf(r1, table(ids)) ?? "accepted",
      'add to the end of /etc/cluster.toml a [[replica]] table with the lines id = "r2" and address = "stage:2"',
    );
    assertEquals(r1.chosen.number, 0);
    file.ids = ok(["r1", "r2"]);
    assertEquals(refusalOf(r1, table(ids)), undefined);
    assertEquals(membersOf(r1.chosen.value), ["r1", "r2"]);
  });
}

Deno.test("A file that cannot be read keeps the only member from growing, and from nothing else", () => {
  const { r1, file } = alone();
  file.ids = fail("no such file");
  assertStringIncludes(refusalOf(r1, table("r1 r2"))!, "no such file");
  assertEquals(refusalOf(r1, table("r1", {}, { other: {} })), undefined);
});

Deno.test("A cluster that has shrunk to one member grows again only if the file still lists another", () => {
  let ids = ["r1"];
  const r1 = MemberStage.founder(table("r1 r2"), { readListing: () => ({ ids: ok(ids) }) });
  r1.learn(known(3, table("r1"))).after(100);
  assertStringIncludes(refusalOf(r1, table("r1 r3"))!, "lists only r1");
  ids = ["r1", "r2"];
  assertEquals(refusalOf(r1, table("r1 r3")), undefined);
});

Deno.test("H7: a new directory whose file lists only a removed member besides itself founds no cluster", () => {
  assertEquals(new MemberStage(table("r1 r2")).after(60_000).state, "new");
});

Deno.test("The only member takes an edit that adds a member only when that member reports no cluster", () => {
  const { r1, file } = alone();
  file.ids = ok(["r1", "r2"]);
  r1.file = table("r1 r2");
  assertEquals(r1.restarted().after(5000).chosen.number, 0, "r2 is silent");
  assertEquals(r1.hear("r2", {}, { number: 4, identity: "grown" }).after(100).chosen.number, 0);
  file.ids = ok(["r1"]);
  assertEquals(r1.hear("r2").after(100).chosen.number, 0, "the edit was taken back");
  file.ids = ok(["r1", "r2"]);
  assertEquals(membersOf(r1.after(100).chosen.value), ["r1", "r2"]);
});

const INVITATION = known(1, table("r1 r2"), { former: table("r2"), step: "copy", founders: ["r2"] });

function warningsOf(r1: MemberStage): string {
  return (r1.status().warnings ?? []).map(({ text }) => text).join();
}

Deno.test("A replica whose file lists only itself is added to a cluster only when the file lists another", () => {
  const { r1, file } = alone();
  assertEquals(r1.learn(INVITATION).after(100).chosen.number, 0);
  assertStringIncludes(warningsOf(r1), 'id = "r2" and address = "stage:2"');
  assertEquals(warningsOf(r1.after(6000)), "", "the other cluster has gone silent");
  r1.learn(INVITATION);
  file.ids = ok(["r1", "r2"]);
  assertEquals(r1.learn(INVITATION).after(100).chosen.number, 1);
  assert(!warningsOf(r1).includes("lists only"));
});

Deno.test("A wiped member returns to its cluster whatever its file lists", () => {
  const { r1 } = alone();
  r1.hear("r2", LOST, { number: 4, identity: "ours" });
  assertEquals(r1.learn(known(4, table("r1 r2"))).after(100).chosen.number, 4);
});
