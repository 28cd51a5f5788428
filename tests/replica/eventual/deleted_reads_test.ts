/**
 * Tests of reads that reach one replica before a delete and another after its tombstone was collected (H30).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { type Carried, StagedCluster } from "../../harness/staged_cluster.ts";

/** Long enough for a grace period of 5 s and the passes after it. */
const LONG_MS = 15_000;

const NONE = ["r1=", "r2=", "r3="];

/**
 * r1 has a value, and `ask` has just read it there. The other replicas receive the question only after the
 * value was deleted and its tombstone collected. The caller decides which of them receive it.
 */
function askAround(
  ask: (cluster: StagedCluster) => number,
  main: Readonly<Record<string, unknown>> = {},
): { cluster: StagedCluster; id: number; arrive: (to: string) => void } {
  const cluster = new StagedCluster({ memberCount: 3, main, settings: { request_timeout_ms: 100_000 } });
  cluster.stage("r1").put(7, "dead", "ALL");
  cluster.stage("r1").put(8, "alive", "ALL");
  cluster.carry();
  const late: Carried[] = [];
  cluster.isCarried = (carried) => {
    if (!["read", "read_many", "scan"].includes(carried.message.type)) return true;
    late.push(carried);
    return false;
  };
  const id = ask(cluster);
  cluster.carry();
  assertEquals(late.map(({ to }) => to), ["r2", "r3"]);
  cluster.isCarried = () => true;
  cluster.stage("r2").delete(7, "ALL");
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
  const arrive = (to: string): void => {
    cluster.stage(to).deliver("r1", late.find((carried) => carried.to === to)!.message);
    cluster.carry();
  };
  return { cluster, id, arrive };
}

Deno.test("H30: a get finds nothing if one replica answers before a delete and another after its tombstone was collected", () => {
  for (const readRepair of ["background", "blocking", "off"]) {
    for (const [level, others] of [["TWO", ["r2"]], ["ALL", ["r2", "r3"]]] as const) {
      const get = (cluster: StagedCluster): number => cluster.stage("r1").get(7, level);
      const { cluster, id, arrive } = askAround(get, { read_repair: readRepair });
      for (const other of others) arrive(other);
      assertEquals(
        cluster.stage("r1").outcome(id),
        `not_found definite acked=${["r1", ...others]}`,
        `${level}, read_repair ${readRepair}`,
      );
      assertEquals(cluster.stage("r1").counter("read_repairs"), 0);
      assertEquals(cluster.values(7), NONE);
    }
  }
});

Deno.test("H30: a get_many tells a collected key from one that was never deleted", () => {
  const request = { op: "get_many", keys: [7, 8], level: "TWO" } as const;
  const { cluster, id, arrive } = askAround((cluster) => cluster.stage("r1").request(request));
  for (const other of ["r2", "r3"]) arrive(other);
  assertEquals(cluster.stage("r1").reply(id), {
    ok: true,
    value: { kind: "values", values: [null, "alive"] },
  });
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H30: a version that is older than the floor but was never deleted is always found", () => {
  const { cluster, id, arrive } = askAround((cluster) => cluster.stage("r1").get(8, "ALL"));
  for (const other of ["r2", "r3"]) arrive(other);
  assertEquals(cluster.stage("r1").outcome(id), "value alive answered=r1,r2,r3");
});

Deno.test("H30: a scan that merges pages from before and after a delete does not show the deleted key", () => {
  const scan = (cluster: StagedCluster): number => cluster.stage("r1").request({ op: "scan", level: "ALL" });
  const { cluster, id, arrive } = askAround(scan);
  for (const other of ["r2", "r3"]) arrive(other);
  const result = cluster.stage("r1").reply(id);
  assert(result?.ok && result.value.kind === "page", JSON.stringify(result));
  assertEquals(result.value.page.entries.map(({ key, value }) => [key, value]), [[8, "alive"]]);
});
