/** The series of `/metrics` that show which keyspace grows, and how long syncs take. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Histogram } from "../../src/base/histogram.ts";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { metricsPage } from "../../src/http/pages/metrics.ts";
import { ChangingCluster } from "../harness/changing_cluster.ts";
import { parsePrometheus } from "./prometheus_text.ts";
import { HOST_METRICS } from "./staged_api.ts";

const KEYSPACES = {
  ledger: { keys: "text", mode: "strong" },
  items: { keys: "text" },
  carts: { keys: "text", anti_entropy: false },
};

function table(keyspaces: object): ClusterTable {
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ["r1", "r2", "r3"].map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text" }, ...keyspaces },
    settings: {},
  };
}

/** A cluster in which each of `KEYSPACES` has got three keys, and one of them was deleted. */
function usedCluster(): ChangingCluster {
  const changing = new ChangingCluster(table(KEYSPACES));
  for (const keyspace of Object.keys(KEYSPACES)) {
    for (const key of ["a", "b", "c"]) {
      assertMatch(changing.ask("r1", { op: "put", keyspace, key, value: "1" }), /^written/);
    }
    changing.ask("r1", { op: "delete", keyspace, key: "a" });
  }
  changing.cluster.tick(500);
  return changing;
}

function pageOf({ cluster }: ChangingCluster, id: string, host = HOST_METRICS): string {
  const stage = cluster.stage(id);
  return metricsPage(stage.status(), { ...stage.metrics(), ...host });
}

function byKeyspace(page: string, name: string): Record<string, number> {
  const { samples = [] } = parsePrometheus(page).get(name) ?? {};
  return Object.fromEntries(samples.map(({ labels, value }) => [labels.keyspace, value]));
}

Deno.test("/metrics counts the keys of strong keyspaces and the tombstones of eventual ones, also after a restart", () => {
  const changing = usedCluster();
  changing.cluster.crash("r2");
  changing.cluster.stage("r2").restart();
  changing.cluster.start("r2");
  changing.cluster.tick(1000);
  for (const id of ["r1", "r2", "r3"]) {
    const page = pageOf(changing, id);
    assertEquals(byKeyspace(page, "quartet_group_keys"), { ledger: 2 }, id);
    assertEquals(byKeyspace(page, "quartet_tombstones"), { main: 0, items: 1, carts: 1 }, id);
  }
});

Deno.test("Only keyspaces that remove tombstones count their removals, so that the alert spares the others", () => {
  const changing = usedCluster();
  changing.until(() => byKeyspace(pageOf(changing, "r1"), "quartet_tombstones").items === 0);
  const page = pageOf(changing, "r1");
  assertEquals(byKeyspace(page, "quartet_tombstones"), { main: 0, items: 0, carts: 1 });
  assertEquals(byKeyspace(page, "quartet_tombstones_removed_total"), { main: 0, items: 1 });
});

Deno.test("A purged keyspace loses all its series, and the others keep theirs", () => {
  const changing = usedCluster();
  const names = Object.keys(KEYSPACES);
  const linesAbout = (id: string, name: string): string[] =>
    pageOf(changing, id).split("\n").filter((line) => !line.startsWith("#") && line.includes(name));
  const mainCount = linesAbout("r1", '"main"').length;
  for (const name of names) assert(linesAbout("r1", name).length > 0, name);
  assertEquals(changing.propose({ content: table({}), purge: names }), undefined);
  changing.end();
  for (const id of ["r1", "r2", "r3"]) assertEquals(names.flatMap((name) => linesAbout(id, name)), [], id);
  assertEquals(linesAbout("r1", '"main"').length, mainCount);
});

Deno.test("/metrics has a histogram of syncs in seconds", () => {
  const syncTimesMs = new Histogram([1, 500]);
  for (const ms of [0.5, 1, 248.5, 2000]) syncTimesMs.add(ms);
  const page = pageOf(new ChangingCluster(table({})), "r1", { ...HOST_METRICS, syncTimesMs });
  assertEquals(page.split("\n").filter((line) => line.startsWith("quartet_sync_duration")), [
    'quartet_sync_duration_seconds_bucket{le="0.001"} 2',
    'quartet_sync_duration_seconds_bucket{le="0.5"} 3',
    'quartet_sync_duration_seconds_bucket{le="+Inf"} 4',
    "quartet_sync_duration_seconds_sum 2.25",
    "quartet_sync_duration_seconds_count 4",
  ]);
});
