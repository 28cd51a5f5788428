/** Tests of what the replicas of an eventual keyspace send to one that stays full. @module */
import { assert, assertEquals } from "@std/assert";
import { StagedCluster } from "../harness/staged_cluster.ts";

const NO_MEMORY = { kind: "memory", usedBytes: 2 ** 30, limitBytes: 2 ** 30 } as const;

/** The number of messages of these types that r3 gets in the second half of a minute. */
function countSent(cluster: StagedCluster, types: readonly string[]): number {
  cluster.tick(30_000);
  let count = 0;
  cluster.isCarried = ({ to, message }) => {
    if (to === "r3" && types.includes(message.type)) count++;
    return true;
  };
  cluster.tick(30_000);
  return count;
}

Deno.test("Hints for a full replica are repeated less and less often, and at once when it has room", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { anti_entropy: false } });
  cluster.tick(1000);
  cluster.stage("r3").memory = NO_MEMORY;
  cluster.tick(1000);
  cluster.stage("r1").put(7, "a", "QUORUM");
  const count = countSent(cluster, ["write"]);
  assert(count <= 2, `${count} batches`);
  cluster.tick(10_000);
  cluster.stage("r3").memory = undefined;
  cluster.tick(2000);
  assertEquals(cluster.values(7), ["r1=a", "r2=a", "r3=a"]);
});

for (const [what, keyCount] of [["pages", 1], ["passes", 250]] as const) {
  Deno.test(`A full replica that recovers asks for ${what} less and less often, and at once when it has room`, () => {
    const cluster = new StagedCluster({ memberCount: 3, settings: { value_bytes_max: 4096 } });
    cluster.tick(1000);
    for (let key = 0; key < keyCount; key++) {
      cluster.stage("r1").put(key, "x".repeat(100), "ALL");
      cluster.tick();
    }
    cluster.crash("r3");
    // Its memory is full as soon as it has a page, or for the first page.
    cluster.isCarried = ({ message }) =>
      message.type !== "listed" && (keyCount > 1 || message.type !== "filled");
    cluster.start("r3", { epoch: "e3b" });
    cluster.tick(1000);
    cluster.stage("r3").memory = NO_MEMORY;
    cluster.isCarried = () => true;
    const count = countSent(cluster, ["filled", "listed"]);
    assert(count <= 8, `${count} answers`);
    cluster.tick(10_000);
    assert(cluster.stage("r3").status().recovering);
    cluster.stage("r3").memory = undefined;
    cluster.tick(3000);
    assert(!cluster.stage("r3").status().recovering);
  });
}
