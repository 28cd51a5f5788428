/** Tests of `src/replica/eventual/turn_gets.ts`. @module */
import { assertEquals } from "@std/assert";
import type { Level } from "../../../src/protocol/level.ts";
import {
  READ_BYTES_IN_FLIGHT_MAX,
  READ_MANY_MAX,
  REQUESTS_IN_FLIGHT_MAX,
  SMALL_VALUE_BYTES,
} from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";

const get = (key: number, level: Level = "QUORUM") => ({ op: "get", key, level } as const);
const version = (stamp: number, value?: string) => ({
  stamp: STAGE_WALL_MS + stamp,
  origin: "r2.e2",
  ...value !== undefined && { value },
});

/** A replica that has sampled its first get, and so traces no other for a while. */
function sampledStage(): ReplicaStage {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.request(get(0));
  for (const { to, message: { round } } of stage.takeSent("read")) {
    stage.deliver(to, { type: "answer", round, versions: [] });
  }
  return stage;
}

/** What the replica has asked r2 since the last call. */
function asked(stage: ReplicaStage): string[] {
  return stage.takeAll().filter(({ to }) => to === "r2").flatMap(({ message }) => {
    if (message.type === "read") return [`read ${message.key}`];
    return message.type === "read_many" ? [`read_many ${message.keys}`] : [];
  });
}

Deno.test("The gets of a turn share a message if they have one level, and need nothing of their own", () => {
  const stage = sampledStage();
  const alone: Request[] = [
    get(3, "ALL"),
    { ...get(4), trace: true },
    { ...get(5), session: "" },
    { ...get(6), after_stamp: 1 },
  ];
  stage.requestTogether([get(1), ...alone, get(2), get(1)]);
  assertEquals(asked(stage).sort(), ["read 3", "read 4", "read 5", "read 6", "read_many 1,2"]);
  stage.request(get(1));
  assertEquals(asked(stage), ["read 1"]);
  stage.requestTogether(Array.from({ length: READ_MANY_MAX + 2 }, (_, key) => get(key + 10)));
  assertEquals(asked(stage).map((text) => text.split(",").length), [READ_MANY_MAX, 2]);
});

Deno.test("A get of a large value sends a digest, even alone, unless the value must be withheld", () => {
  const stage = sampledStage();
  stage.plant(9, [version(1, "x".repeat(SMALL_VALUE_BYTES))]);
  stage.request(get(9));
  assertEquals(asked(stage), ["read_many 9"]);
  const limited = { ...get(9), answer_chars_max: SMALL_VALUE_BYTES };
  const ids = stage.requestTogether([limited, get(1), get(9), limited]);
  assertEquals(asked(stage), ["read_many 1,9"]);
  assertEquals(ids.map((id) => stage.outcome(id) === "waiting"), [false, true, true, false]);
});

Deno.test("Each joined get of a large value counts towards the bytes in flight until all copies have arrived", () => {
  const stage = sampledStage();
  const mebibyte = 1024 * 1024;
  const versions = [version(1, "x".repeat(mebibyte))];
  stage.plant(9, versions);
  // A record is slightly larger than its value, so the last get does not fit.
  const requests = Array.from({ length: READ_BYTES_IN_FLIGHT_MAX / mebibyte }, () => get(9));
  for (let pass = 0; pass < 2; pass++) {
    const outcomes = stage.requestTogether(requests).slice(-2).map((id) => stage.outcome(id));
    assertEquals(outcomes, ["waiting", "overloaded definite"]);
    for (const { to, message: { round } } of stage.takeSent("read_many")) {
      stage.deliver(to, { type: "answer_many", round, copies: [false] });
    }
    assertEquals(stage.outcome(stage.request(get(9))), "overloaded definite");
    const [second, third] = stage.takeSent("read");
    stage.deliver(second!.to, { type: "answer", round: second!.message.round, versions });
    stage.deliver(third!.to, {
      type: "refused",
      round: third!.message.round,
      code: "unavailable",
      message: "no",
    });
  }
});

for (const read_repair of ["background", "blocking"]) {
  Deno.test(`With ${read_repair} read repair, joined gets have the answers and repairs of lone gets`, () => {
    const own = [[version(1, "a")], [version(2)], [], [version(3, "old")], [version(5, "new")]];
    const peers = [own[0]!, own[1]!, [], [version(4, "new")], [version(4, "old")]];
    const requests = [0, 1, 2, 3, 4, 0, 3].map((key) => get(key));
    const [together, alone] = [true, false].map((isTogether) => {
      const [stage, ...others] = ["r1", "r3", "r2"].map((id, at) => {
        const each = ReplicaStage.whole({ id, epoch: `e${id[1]}`, memberCount: 3, main: { read_repair } });
        (at === 0 ? own : peers).forEach((held, key) => held.length > 0 && each.plant(key, held));
        return each;
      }) as [ReplicaStage, ...ReplicaStage[]];
      const ids = isTogether ? stage.requestTogether(requests) : requests.map((each) => stage.request(each));
      for (let sent = stage.takeAll(); sent.length > 0; sent = stage.takeAll()) {
        for (const peer of others) {
          peer.deliver("r1", ...sent.filter(({ to }) => to === peer.id).map(({ message }) => message));
          stage.deliver(peer.id, ...peer.takeAll().map(({ message }) => message));
        }
      }
      assertEquals([stage.outcome(ids[0]!), stage.counter("gets")], ["value a answered=r1,r3", 7]);
      assertEquals(
        [stage, ...others].flatMap((each) => [each.values(3), each.values(4)]).join(),
        "new,".repeat(5) + "new",
      );
      return ids.map((id) => stage.reply(id));
    });
    assertEquals(together, alone);
  });
}

Deno.test("Each joined get counts towards the limit of requests until it ends, also if its key repeats", () => {
  const stage = sampledStage();
  const requests = Array.from({ length: REQUESTS_IN_FLIGHT_MAX + 1 }, (_, at) => get(at % 2));
  for (const ending of ["answer", "timeout", "timeout"]) {
    const ids = stage.requestTogether(requests);
    ids.push(stage.request(get(1)));
    const outcomes = ids.slice(-3).map((id) => stage.outcome(id));
    assertEquals(outcomes, ["waiting", "overloaded definite", "overloaded definite"]);
    const sent = stage.takeSent("read_many");
    if (ending === "timeout") stage.tick(2 * stage.config.settings.requestTimeoutMs);
    for (const { to, message: { round } } of sent) {
      stage.deliver(to, { type: "answer_many", round, copies: [true, true] });
    }
  }
});

Deno.test("A get does not see a write that follows it in a turn in which a commit ends", () => {
  for (const write of [{ op: "put", key: 1, value: "new" }, { op: "delete", key: 1 }] as const) {
    const [stage, peer] = ["r1", "r2"].map((id) => {
      const each = ReplicaStage.whole({ id, epoch: `e${id[1]}`, memberCount: 3 });
      each.plant(1, [version(-5, "old")]);
      return each;
    }) as [ReplicaStage, ReplicaStage];
    const exchange = (): void => {
      for (let sent = stage.takeAll(); sent.length > 0; sent = stage.takeAll()) {
        for (const { to, message } of sent) if (to === "r2") peer.deliver("r1", message);
        stage.deliver("r2", ...peer.takeAll().map(({ message }) => message));
      }
    };
    // The first get and the first write of a replica take other paths.
    stage.requestTogether([get(0), { op: "put", key: 3, value: "first" }]);
    exchange();
    stage.disk.isHeld = true;
    stage.put(4, "being stored");
    const ids = stage.requestTogether([get(1), get(2), write], () => stage.disk.sync(1));
    exchange();
    assertEquals(stage.outcome(ids[0]!), "value old answered=r1,r2");
  }
});
