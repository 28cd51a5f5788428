/** Tests of `src/replica/configuration/data_format.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { BASE_FORMAT, FORMAT } from "../../../src/protocol/format.ts";
import { wholeAnswers } from "../../../src/protocol/put_answers.ts";
import { formatOf } from "../../../src/replica/configuration/stored.ts";
import { unless } from "../../harness/abilities.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { known, LOST, MemberStage, STRONG, table } from "../../harness/member_stage.ts";
import { WHY_NO_NEW_FORMAT } from "../../harness/next_format.ts";

const OLD = { format: BASE_FORMAT };
const FRESH = { ...OLD, fresh: true } as const;

/** What 0.16.0 says in format 5. */
const UNNAMED = { format: undefined };

function raising(name: string): ReturnType<typeof unless> {
  return unless(WHY_NO_NEW_FORMAT, name);
}

function formatsOf({ cluster }: ChangingCluster): (number | undefined)[] {
  return [...cluster.stages.values()].map((stage) => stage.status().format);
}

/** A member with this role in the strong keyspace. */
function idOf({ cluster }: ChangingCluster, role: string): string {
  return [...cluster.stages].find(([, stage]) => stage.status().groups?.[0]?.role === role)![0];
}

/** A cluster that the previous release has founded and changed. */
function oldCluster(): ChangingCluster {
  const content = table("r1 r2 r3", STRONG);
  const changing = new ChangingCluster(content, known(1, content, OLD));
  changing.cluster.tick(2000);
  return changing;
}

Deno.test("A start raises an older directory to the base, and names that format wherever 0.16.0 looks", () => {
  const stage = new MemberStage(table(), { joined: known(1, table(), { format: 5 }) });
  const { configuration } =
    stage.hear("r2", { type: "heartbeat" }, UNNAMED).takeSent("heartbeat_ack")[0]!.message;
  assertEquals(
    [stage.stored!.format, stage.status().format, stage.shown.format, configuration?.format],
    Array(4).fill(BASE_FORMAT),
  );
});

Deno.test("A member that names no format gets no entries, because 0.15.0 could still open its directory", () => {
  const changing = oldCluster();
  const { cluster } = changing;
  const late = idOf(changing, "follower");
  let isNamed = false;
  changing.isCarried = ({ from, message }) => {
    const report = "configuration" in message ? message.configuration : undefined;
    if (from === late && report && !isNamed) Object.assign(report, UNNAMED);
    return true;
  };
  cluster.restart(late);
  cluster.tick(1000);
  const lastOf = (id: string): number => cluster.stage(id).status().groups![0]!.last;
  const leader = idOf(changing, "leader");
  assertStringIncludes(changing.ask(leader, { op: "put", key: 7, value: "a" }), `owed=${late}`);
  cluster.tick(1000);
  assert(lastOf(late) < lastOf(leader));
  isNamed = true;
  cluster.tick(2000);
  assertEquals(lastOf(late), lastOf(idOf(changing, "leader")));
});

Deno.test(
  raising("Founders keep the old format beside one of 0.16.0, which says that it is fresh too"),
  () => {
    const stage = new MemberStage().hear("r2", {}, FRESH).hear("r3", {}, { ...FRESH, ...UNNAMED });
    assertEquals(stage.status().format, BASE_FORMAT);
  },
);

Deno.test(raising("A cluster that this release founds alone has the new format, without a change"), () => {
  for (const ids of ["r1", "r1 r2 r3 r4"]) {
    const changing = new ChangingCluster(table(ids));
    assertEquals([new Set(formatsOf(changing)), changing.known.number], [new Set([FORMAT]), 0], ids);
  }
});

Deno.test(
  raising("A founder waits for the last member, and is not ready until the format is on its disk"),
  () => {
    const stage = new MemberStage(table("r1 r2 r3 r4")).hear("r2 r3", {}, FRESH);
    assertEquals([stage.state, stage.status().format], ["complete", BASE_FORMAT]);
    stage.disk.isHeld = true;
    stage.hear("r4", {}, FRESH);
    assertEquals([stage.status().ready, stage.status().format], [false, BASE_FORMAT]);
    assertEquals([stage.mended().status().ready, stage.status().format], [true, FORMAT]);
    assertEquals(stage.restarted().status().format, FORMAT);
  },
);

Deno.test(
  raising("A cluster keeps the old format if one founder runs the previous release, even if that is wiped"),
  () => {
    const stage = new MemberStage().hear("r2", {}, FRESH).hear("r3", {}, OLD);
    assertEquals(stage.hear("r2 r3", {}, FRESH).status().format, BASE_FORMAT);
    assertEquals(stage.restarted().hear("r2 r3", {}, FRESH).status().format, BASE_FORMAT);
  },
);

Deno.test(raising("A wiped replica takes the format of a cluster that has never changed"), () => {
  assertEquals(new MemberStage().hear("r2 r3", LOST, OLD).status().format, BASE_FORMAT);
  assertEquals(new MemberStage().hear("r2", LOST, { format: FORMAT }).status().format, FORMAT);
});

Deno.test(
  raising(
    "A replica that began alone takes the old format of the cluster that adds it, and does not raise it",
  ),
  () => {
    const moving = { ...OLD, former: table("r2 r3"), step: "copy" as const, founders: ["r2", "r3"] };
    const lone = new MemberStage(table("r1"));
    assertEquals(lone.status().format, FORMAT);
    lone.learn(known(1, table(), moving)).after(50);
    assertEquals(
      [lone.chosen.number, lone.status().format, formatOf(lone.stored!)],
      [1, BASE_FORMAT, BASE_FORMAT],
    );

    const member = new MemberStage().hear("r2 r3", {}, OLD).learn(known(1, table(), OLD));
    member.hear("r2", {}, { number: 0, running: 0, identity: undefined, format: FORMAT });
    assertEquals(member.status().format, BASE_FORMAT);
  },
);

Deno.test(raising("A forced change that stems from the old format does not lower the format"), () => {
  const stage = new MemberStage().hear("r2 r3", {}, OLD).learn(known(2));
  stage.learn(known(900, table(), { ...OLD, forced: { number: 900, after: 1, by: "r2" } }));
  assertEquals([stage.chosen.number, stage.status().format, stage.shown.format], [900, FORMAT, FORMAT]);
  assertEquals(stage.restarted().heartbeat().configuration?.format, FORMAT);
});

Deno.test(
  raising("Below the new format, deletes travel singly, and an increment with a ttl is refused"),
  () => {
    const changing = oldCluster();
    const leader = idOf(changing, "leader");
    const last = (): number => changing.cluster.stage(leader).status().groups![0]!.last;
    const entriesOfDeletes = (): number => {
      const before = last();
      changing.ask(leader, { op: "put_many", entries: [[1], [2], [3]] });
      return last() - before;
    };
    const timed = {
      op: "txn",
      if: [],
      then: [{ op: "increment", key: 7, by: 1, ttl_ms: 500 }],
      else: [],
    } as const;
    assertEquals(entriesOfDeletes(), 3);
    const stage = changing.cluster.stage(leader);
    const refusal = stage.reply(stage.request(timed))!;
    assert(!refusal.ok);
    assertEquals([refusal.failure.code, refusal.failure.elsewhere], ["unsupported_version", undefined]);
    assertEquals(changing.propose({ content: changing.agreed.content, format: FORMAT }), undefined);
    changing.cluster.tick(1000);
    assertEquals(entriesOfDeletes(), 1);
    assertEquals(changing.ask(leader, timed), "then 7=1");
  },
);

Deno.test(raising("Only a change that asks for it raises the format"), () => {
  const changing = oldCluster();
  const content = { ...table("r1 r2 r3", STRONG), settings: { hints_per_second: 7 } };
  changing.change(content);
  assertEquals([changing.agreed.format, ...formatsOf(changing)], Array(4).fill(BASE_FORMAT));
  assertEquals(changing.propose({ content, format: FORMAT }), undefined);
  changing.change(table("r1 r2 r3", STRONG));
  assertEquals([changing.agreed.format, ...formatsOf(changing)], Array(4).fill(FORMAT));
});

Deno.test(
  raising("A member gets no entries from a leader with the new format until it has stored that format"),
  () => {
    const changing = oldCluster();
    const { cluster } = changing;
    const leader = idOf(changing, "leader");
    const late = idOf(changing, "follower");
    let appendCount = 0;
    changing.isCarried = ({ to, message }) => {
      if (to === late && message.type === "group" && message.body.kind === "append") appendCount++;
      return true;
    };
    cluster.stage(late).disk.isHeld = true;
    assertEquals(changing.propose({ content: changing.agreed.content, format: FORMAT }, leader), undefined);
    cluster.tick(100);
    appendCount = 0;
    assertStringIncludes(changing.ask(leader, { op: "put", key: 7, value: "a" }), `owed=${late}`);
    assertEquals(appendCount, 0);
    Object.assign(cluster.stage(late).disk, { isHeld: false }).sync();
    cluster.tick(1000);
    assert(appendCount > 0);
  },
);

Deno.test(
  raising("A put_many succeeds through a member that has stored the new format before its leader"),
  () => {
    const changing = oldCluster();
    const { cluster } = changing;
    const leader = cluster.stage(idOf(changing, "leader"));
    const early = cluster.stage(idOf(changing, "follower"));
    changing.ask(early.status().id, { op: "put", key: 7, value: "a" });
    leader.disk.isHeld = true;
    const change = { content: changing.agreed.content, format: FORMAT };
    assertEquals(changing.propose(change, early.status().id), undefined);
    cluster.tick(50);
    assertEquals([early.status().format, leader.status().format], [FORMAT, BASE_FORMAT]);
    const id = early.request({ op: "put_many", entries: [[7, "b"], [8, "c"]] });
    cluster.tick();
    Object.assign(leader.disk, { isHeld: false }).sync();
    cluster.tick(1000);
    const reply = early.reply(id)!;
    assert(reply.ok && reply.value.kind === "answers", JSON.stringify(reply));
    assertEquals(wholeAnswers(reply.value.answers).map(({ ok }) => ok), [true, true]);
  },
);
