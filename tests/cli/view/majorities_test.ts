/** Tests of `src/cli/view/majorities.ts`. @module */
import { assertEquals } from "@std/assert";
import { majorityProblems } from "../../../src/cli/view/majorities.ts";
import type { GroupStatus, Status } from "../../../src/protocol/status.ts";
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

const line = (name: string, ...reasons: string[]): string =>
  [`${name} needs a majority of r1 r2 r3; left would be r3`, ...reasons].join("; ");

Deno.test("The links are blamed if enough replicas are left, but do not reach each other", () => {
  const statuses = [...cluster.stages.values()].map((stage) => ({ ...stage.status(), peers: [] }));
  assertEquals(
    majorityProblems(cluster.stage("r1").config, statuses, ["r1"]).sort(),
    ["ledger", "main"].map((name) =>
      `${name} needs a majority of r1 r2 r3 that reach each other; left would be r2 r3`
    ),
  );
});

Deno.test("Replicas may stop as long as every key keeps a majority", () => {
  assertEquals([problems(["r1"]), problems(["r1", "r4"])], [[], []]);
  assertEquals(problems(["r1", "r2"]).sort(), [line("ledger"), line("main")]);
});

Deno.test("A replica that is full, recovers or has no vote is no part of a majority", () => {
  assertEquals(problems(["r1"], () => ({ disk_full: true })).sort(), [
    line("ledger", "r2 has a full disk"),
    line("main", "r2 has a full disk"),
  ]);
  assertEquals(problems(["r1"], () => ({ recovering: true })), [line("main", "r2 is recovering")]);
  const learner = ({ groups }: Status): Partial<Status> => ({
    groups: groups!.map((group) => ({ ...group, voter: false })),
  });
  assertEquals(problems(["r1"], learner), [line("ledger", "r2 has no vote yet")]);
  assertEquals(problems(["r4"], () => ({ disk_full: true })), [], "r4 has no keys");
});

// The leader r1 has all 1000 entries, and r3 the last `kept` of them. r2 reports `last`, and has acknowledged `match`.
for (
  const { name, kept, last, match, isOldTerm, isSafe } of [
    { name: "lacks entries that only the leader has", kept: 100, last: 800, match: 800, isSafe: false },
    { name: "lacks entries that are about to be dropped", kept: 100, last: 905, match: 905, isSafe: false },
    {
      name: "has entries that will be replaced",
      kept: 100,
      last: 1000,
      match: 800,
      isOldTerm: true,
      isSafe: false,
    },
    { name: "lags a little under load", kept: 100, last: 970, match: 960, isSafe: true },
    { name: "has acknowledgements under way", kept: 100, last: 990, match: 800, isSafe: true },
    { name: "has sent its status before the others", kept: 100, last: 800, match: 990, isSafe: true },
    { name: "is idle beside one that keeps no log", kept: 0, last: 1000, match: 1000, isSafe: true },
  ]
) {
  Deno.test(`The leader ${isSafe ? "may" : "must not"} stop if a follower ${name}`, () => {
    const upToDate = {
      role: "follower",
      term: 2,
      last_term: 2,
      last: 1000,
      commit: 1000,
      applied: 1000,
    } as const;
    const changes: Record<string, Partial<GroupStatus>> = {
      r1: {
        role: "leader",
        log: 1000,
        members: [{ id: "r1" }, { id: "r2", match }, { id: "r3", match: 1000 }],
      },
      r2: { last, last_term: isOldTerm ? 1 : 2, log: last - 700, commit: 800, applied: 800 },
      r3: { log: kept },
    };
    const statuses = Object.entries(changes).map(([id, change]) => {
      const status = cluster.stage(id).status();
      return { ...status, groups: [{ ...status.groups![0]!, ...upToDate, ...change }] };
    });
    assertEquals(
      majorityProblems(cluster.stage("r1").config, statuses, ["r1"]),
      isSafe ? [] : [line("ledger", "r2 lags too far behind (wait longer, or reduce the write load)")],
    );
  });
}
