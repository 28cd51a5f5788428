/** Tests of `src/cli/view/majorities.ts`. @module */
import { assertEquals } from "@std/assert";
import { majorityProblems } from "../../../src/cli/view/majorities.ts";
import type { Status } from "../../../src/protocol/status.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const cluster = new StagedCluster({
  memberCount: 4,
  main: { replication: 3 },
  others: { ledger: { keys: "text", mode: "strong", replication: 3 } },
});
cluster.tick(3000);

/** The problems without `stopping`, if the status of r2 has these changes. */
function problems(
  stopping: readonly string[],
  change: (r2: Status) => Partial<Status> = () => ({}),
): string[] {
  const statuses = [...cluster.stages.values()].map((stage) => stage.status())
    .map((status) => status.id === "r2" ? { ...status, ...change(status) } : status);
  return majorityProblems(cluster.stage("r1").config, statuses, stopping);
}

const line = (name: string): string =>
  `${name} needs a majority of r1 r2 r3 that reach each other; left would be r3`;

Deno.test("Replicas may stop as long as every key keeps a majority", () => {
  assertEquals([problems(["r1"]), problems(["r1", "r4"])], [[], []]);
  assertEquals(problems(["r1", "r2"]).sort(), [line("ledger"), line("main")]);
});

Deno.test("A replica that is full, recovers or has no vote is no part of a majority", () => {
  assertEquals(problems(["r1"], () => ({ disk_full: true })).sort(), [line("ledger"), line("main")]);
  assertEquals(problems(["r1"], () => ({ recovering: true })), [line("main")]);
  const learner = ({ groups }: Status): Partial<Status> => ({
    groups: groups!.map((group) => ({ ...group, voter: false })),
  });
  assertEquals(problems(["r1"], learner), [line("ledger")]);
  assertEquals(problems(["r4"], () => ({ disk_full: true })), [], "r4 has no keys");
});
