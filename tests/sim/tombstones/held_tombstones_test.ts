/** Tests of what `status` says about tombstones that stay: `src/replica/tombstones/obstacles.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Status } from "../../../src/protocol/status.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { healthOf } from "../../../src/view/health.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const IDS = ["r1", "r2", "r3"];

/** Longer than the grace period, and than the time that a healthy cluster needs after it. */
const OVERDUE_MS = 16_000;

function waitOf({ tombstones }: Status): string {
  const { held, waits_for, held_back_by } = tombstones![0]!;
  return held === 0 ? "gone" : [waits_for, ...held_back_by].join(" ");
}

Deno.test("A member that is too full for tombstones is named, and they go when it gets the advised space", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text" } },
    settings: { segment_bytes: 65_536, value_bytes_max: 16_384, store_memory_bytes: 600_000 },
  });
  const statuses = (): Promise<Status[]> =>
    Promise.all(IDS.map(async (through) => {
      const result = await cluster.request({ op: "status" }, { through });
      assert(result.ok && result.value.kind === "status");
      return result.value.status;
    }));
  await cluster.put("short", "1", { level: "ALL" });
  cluster.fault({ kind: "full_disk", replicas: ["r3"], growthBytes: 0, bytes: 1e12, forMs: 1e7 });
  await cluster.advance(1000);
  await cluster.delete("short", { through: "r1" });
  await cluster.advance(OVERDUE_MS);
  const full = await statuses();
  assertEquals(full.map(waitOf), ["writes r3", "writes r3", "gone"]);
  const { remedy } = healthOf(IDS, full).causes.find(({ kind }) => kind === "disk_full")!;
  assertMatch(remedy!, /^free space on the disk of r3, or enlarge it; .*tombstones/);
  for (const value of [undefined, "2"]) {
    const request = value
      ? { op: "put", key: "short", value } as const
      : { op: "delete", key: "short" } as const;
    const refused = await cluster.request(request, { through: "r3" });
    assert(!refused.ok && refused.failure.code === "disk_full");
    assert(!refused.failure.message.includes("delete keys"), refused.failure.message);
  }
  cluster.heal();
  await cluster.advance(10_000);
  assertEquals((await statuses()).map(waitOf), ["gone", "gone", "gone"]);
});

interface Case {
  readonly main?: Readonly<Record<string, unknown>>;
  /** Begins or ends the fault. */
  readonly set: (cluster: StagedCluster, state: { readonly isOn: boolean }) => void;
  /** What r1 reports. */
  readonly expected: string;
}

function setMemory(cluster: StagedCluster, { isOn }: { readonly isOn: boolean }): void {
  cluster.stage("r3").memory = { kind: "memory", usedBytes: isOn ? 9e8 : 0, limitBytes: 1e9 };
}

function setDisk(id: string): Case["set"] {
  return (cluster, { isOn }) => {
    cluster.stage(id).disk.roomBytes = isOn ? 0 : Infinity;
  };
}

const CASES: Readonly<Record<string, Case>> = {
  "a member with full memory": { set: setMemory, expected: "writes r3" },
  "a full member that gets no hints": {
    main: { hinted_handoff: false },
    set: setMemory,
    expected: "repair r3",
  },
  "a member whose disk refuses everything": { set: setDisk("r3"), expected: "writes r3" },
  "a cut between two other members": {
    set: (cluster, { isOn }) => {
      cluster.isCarried = ({ from, to }) => !isOn || from === "r1" || to === "r1";
    },
    expected: "writes r2 r3",
  },
  "a slow clock": {
    set: (cluster, { isOn }) => {
      cluster.stage("r3").skewMs = isOn ? -60_000 : 0;
    },
    expected: "clock r3",
  },
  "a member that is down": {
    set: (cluster, { isOn }) => isOn ? cluster.crash("r3") : cluster.start("r3"),
    expected: "member r3",
  },
};

for (const [name, { main = {}, set, expected }] of Object.entries(CASES)) {
  Deno.test(`Status says that tombstones wait for ${name}, until that ends`, () => {
    const cluster = new StagedCluster({ memberCount: 3, main });
    const r1 = cluster.stage("r1");
    cluster.tick(1000);
    set(cluster, { isOn: true });
    cluster.tick(100);
    r1.delete(7);
    cluster.tick(OVERDUE_MS);
    assertEquals(waitOf(r1.status()), expected);
    set(cluster, { isOn: false });
    cluster.tick(OVERDUE_MS);
    assertEquals(waitOf(r1.status()), "gone");
  });
}

Deno.test("Tombstones of a healthy cluster wait only for time, and those of a full replica for its disk", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  const r1 = cluster.stage("r1");
  cluster.tick(OVERDUE_MS);
  r1.delete(7);
  const seen = new Set<string>();
  for (let step = 0; step < 40; step++) {
    cluster.tick(250);
    seen.add(waitOf(r1.status()));
  }
  seen.delete("removal");
  assertEquals([...seen], ["time", "gone"]);
  r1.delete(8);
  cluster.carry();
  r1.disk.roomBytes = 0;
  cluster.tick(OVERDUE_MS);
  assertEquals(waitOf(r1.status()), "room r1");
});
