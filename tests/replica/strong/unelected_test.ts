/** The advice for a strong keyspace that loses its majority before its first election. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { type ClusterTable, membersOf } from "../../../src/config/agreed.ts";
import { acceptLoss } from "../../../src/protocol/remedy.ts";
import { operatorStep, remediesOf } from "../../../src/view/remedies.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

const LOCKS = { locks: { keys: "text", mode: "strong", replication: 3 } };

function table(ids: string, keyspaces: ClusterTable = {}): ClusterTable {
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ids.split(" ").map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text", replication: 3 }, ...keyspaces },
    settings: {},
  };
}

/** A cluster that can found groups, but loses all votes for their leaders. */
function withoutVotes(ids: string): ChangingCluster {
  const changing = new ChangingCluster(table(ids));
  changing.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== "vote";
  return changing;
}

function adviceIn({ cluster, agreed }: ChangingCluster) {
  cluster.tick(3000);
  const ids = membersOf(agreed);
  const statuses = ids.filter((id) => cluster.isUp(id)).map((id) => cluster.stage(id).status());
  return { remedies: remediesOf(ids, statuses), whileWaiting: operatorStep(ids, statuses)?.advice };
}

function wipe(changing: ChangingCluster, id: string): void {
  changing.cluster.add(id, { file: changing.agreed.content, joined: changing.known });
  changing.cluster.start(id);
}

function expectWayOut(changing: ChangingCluster): void {
  changing.isCarried = () => true;
  assertEquals(adviceIn(changing), {
    remedies: [acceptLoss("r1", "locks")],
    whileWaiting: "waiting does not help: restart r1 with --accept-loss locks",
  });
  changing.cluster.crash("r1");
  changing.cluster.stage("r1").restart({ acceptLoss: ["locks"] });
  changing.cluster.start("r1");
  changing.end();
  changing.cluster.tick(5000);
  assertEquals(adviceIn(changing).remedies, []);
  assert(changing.ask("r2", { op: "put", keyspace: "locks", key: "a", value: "b" }).startsWith("written"));
}

Deno.test("Before the first election, status advises --accept-loss once most directories are lost", () => {
  const changing = withoutVotes("r1 r2 r3");
  changing.change(table("r1 r2 r3", LOCKS));
  for (const id of ["r2", "r3"]) {
    assertEquals(adviceIn(changing), { remedies: [], whileWaiting: undefined });
    wipe(changing, id);
  }
  expectWayOut(changing);
});

Deno.test("Before the first election, a waiting command names the stopped replicas that a majority needs", () => {
  const changing = withoutVotes("r1 r2 r3");
  changing.change(table("r1 r2 r3", LOCKS));
  for (const id of ["r2", "r3"]) changing.cluster.crash(id);
  assertMatch(adviceIn(changing).whileWaiting ?? "", /^locks has no majority: start r2 r3;/);
});

Deno.test("A keyspace that was dropped before its first election gets advice if it returns without a majority", () => {
  const changing = withoutVotes("r1 r2 r3 r4");
  assertEquals(changing.begin(table("r1 r3 r4", LOCKS), ["r2"], ["r2"]), undefined);
  changing.change(table("r1 r2 r4"));
  assertEquals(changing.begin(table("r1 r2 r4", LOCKS)), undefined);
  expectWayOut(changing);
});
