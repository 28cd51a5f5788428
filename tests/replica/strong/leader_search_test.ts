/** Tests of how forwarded requests find the leader: `src/replica/strong/requests/leader_search.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ErrorCode } from "../../../src/protocol/error_codes.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** Three replicas with a copy, and one without, which has forwarded a write. */
class Scene {
  readonly cluster = new StagedCluster({
    memberCount: 4,
    main: { mode: "strong", keys: "text", replication: 3 },
  });
  readonly outsider: string;
  /** The targets of forwarded requests. */
  targets: string[] = [];
  isLost: StagedCluster["isCarried"] = () => false;

  constructor() {
    this.cluster.tick(1000);
    this.outsider = this.withRole(undefined)[0]!;
    this.put("0");
    this.cluster.tick(100);
    this.cluster.isCarried = (carried) => {
      if (carried.message.type === "forward") this.targets.push(carried.to);
      return !this.isLost(carried);
    };
  }

  withRole(role: string | undefined): string[] {
    return [...this.cluster.stages.keys()].filter((id) =>
      this.cluster.stage(id).status().groups?.[0]?.role === role
    );
  }

  /** The number of requests that were forwarded to a replica. */
  countTo(id: string): number {
    return this.targets.filter((target) => target === id).length;
  }

  /** Starts one put of the same key for each character. */
  put(values: string, id = this.outsider): number[] {
    return [...values].map((value) => this.cluster.stage(id).put("a", value, "LINEARIZABLE"));
  }

  get(level: "ONE" | "LINEARIZABLE" = "LINEARIZABLE"): string {
    const stage = this.cluster.stage(this.outsider);
    const asked = stage.request({ op: "get", key: "a", level });
    this.cluster.tick();
    return stage.outcome(asked);
  }

  /** Makes some replicas refuse all forwarded requests. */
  refuse(code: ErrorCode, isRefusing: (id: string) => boolean): void {
    this.isLost = ({ from, to, message }) => {
      if (message.type !== "forward" || !isRefusing(to)) return false;
      const reply = { ok: false, failure: { code, message: "refused" } } as const;
      this.cluster.stage(from).deliver(to, { type: "forwarded", round: message.round, reply });
      return true;
    };
  }

  /** Crashes the leader, and keeps the others from electing one. */
  loseLeader(): void {
    this.isLost = ({ message }) => message.type === "group";
    this.cluster.crash(this.withRole("leader")[0]!);
    this.cluster.tick(1500);
  }
}

Deno.test("A replica without a copy sends all puts to the leader, also after followers have answered gets", () => {
  const scene = new Scene();
  for (let count = 0; count < 4; count++) {
    scene.cluster.stage(scene.outsider).request({ op: "get", key: "a", level: "ONE" });
  }
  scene.cluster.tick();
  scene.targets = [];
  scene.put("12345");
  scene.cluster.tick();
  assertEquals(new Set(scene.targets), new Set(scene.withRole("leader")));
  assert(scene.targets.length <= 5, `no put is sent twice: ${scene.targets}`);
  assertMatch(scene.get(), /^value 5/);
});

Deno.test("A replica without a copy forgets a leader that refuses", () => {
  const scene = new Scene();
  const [former] = scene.withRole("leader");
  scene.cluster.stage(former!).request({ op: "transfer", keyspace: "main" });
  scene.cluster.tick(200);
  assertMatch(scene.get(), /^value 0/);
  const puts = scene.put("12");
  scene.cluster.tick();
  assert(scene.countTo(former!) <= 1, `only one request goes to the former leader: ${scene.targets}`);
  assert(scene.targets.length <= 4, `only that request is sent twice: ${scene.targets}`);
  for (const each of puts) assertMatch(scene.cluster.stage(scene.outsider).outcome(each), /^written/);
});

Deno.test("Puts to a silent leader are all repeated after the first timeout, at one other replica", () => {
  const scene = new Scene();
  scene.isLost = ({ message }) => message.type === "forward";
  scene.put("123");
  scene.cluster.tick(100);
  const [leader] = scene.withRole("leader");
  const repeated = scene.targets.filter((id) => id !== leader);
  assert(scene.countTo(leader!) <= 3, `no put goes to the silent leader twice: ${scene.targets}`);
  assert(repeated.length >= 3, `no put waits for a timeout of its own: ${scene.targets}`);
  assert(scene.targets.length <= 6, `no put is repeated twice: ${scene.targets}`);
  assertEquals(new Set(repeated).size, 1, "the puts keep their order only at one replica");
});

for (const hasCopy of [true, false]) {
  Deno.test(`One request asks for a leader, and then all go to it in order: ${hasCopy ? "with" : "without"} a copy`, () => {
    const scene = new Scene();
    const id = hasCopy ? scene.withRole("follower")[0]! : scene.outsider;
    const stage = scene.cluster.stage(id);
    scene.put("0", id);
    scene.cluster.tick(100);
    scene.loseLeader();
    // Only a refusal tells a replica without a copy that there is an election.
    const asked = scene.put("1", id);
    scene.cluster.tick();
    scene.targets = [];
    asked.push(...scene.put("23456789", id));
    scene.cluster.tick(200);
    assert(scene.targets.length <= 5, `${scene.targets}`);
    scene.isLost = () => false;
    while (stage.outcome(asked[0]!) === "waiting") scene.cluster.tick(10);
    for (const each of asked) assertMatch(stage.outcome(each), /^written/);
    assertMatch(scene.get(), /^value 9/);
  });
}

Deno.test("A get at ONE does not wait behind requests that need a leader", () => {
  const scene = new Scene();
  scene.cluster.tick(500);
  scene.loseLeader();
  scene.put("12");
  scene.cluster.tick();
  assertMatch(scene.get("ONE"), /^value 0/);
});

for (const code of ["unavailable", "overloaded", "unknown_keyspace"] as const) {
  Deno.test(`A replica without a copy turns away from a former leader that answers ${code}`, () => {
    const scene = new Scene();
    const [former] = scene.withRole("leader");
    scene.cluster.stage(former!).request({ op: "transfer", keyspace: "main" });
    scene.cluster.tick(200);
    scene.refuse(code, (id) => id === former);
    assertMatch(scene.get(), new RegExp(`^${code}`));
    assertMatch(scene.get(), /^value 0/);
  });
}

Deno.test("Waiting requests do not take turns to be refused for a full disk", () => {
  const scene = new Scene();
  scene.loseLeader();
  scene.put("0");
  scene.cluster.tick();
  scene.refuse("disk_full", () => true);
  const asked = scene.put("123456789");
  scene.cluster.tick(100);
  for (const each of asked) assertMatch(scene.cluster.stage(scene.outsider).outcome(each), /^disk_full/);
});

Deno.test("Long after its leader has gone, a replica without a copy holds no request back", () => {
  const scene = new Scene();
  scene.cluster.crash(scene.withRole("leader")[0]!);
  scene.cluster.tick(5000);
  scene.isLost = ({ message }) => message.type === "forward";
  scene.put("123");
  scene.cluster.tick();
  assertEquals(scene.targets.length, 3, "each put is sent at once");
  assertEquals(new Set(scene.targets).size, 1, "the puts keep their order only at one replica");
});
