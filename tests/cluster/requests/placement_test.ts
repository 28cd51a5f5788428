/** Tests of partitioners, and of `client locate`, on real replicas. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

clusterTest(
  "byte-ordered: any replica can coordinate, three of four have a copy of a key, and inspect shows which",
  {
    inProcess: true,
    keyspaces: {
      ranges: { keys: "byte", partitioner: "byte-ordered", replication: 3, default_level: "ALL" },
    },
  },
  async (cluster) => {
    for (const [key, holders] of [["63", ["r1", "r2", "r3"]], ["64", ["r2", "r3", "r4"]]] as const) {
      for (const coordinator of cluster.ids) {
        const put = await cluster.client(
          "--json",
          "--coordinator",
          coordinator,
          "put",
          key,
          `by ${coordinator}`,
        );
        assertEquals(put.code, 0, put.stderr);
        const { acked, copies } = JSON.parse(put.stdout);
        assertEquals([acked, copies], [holders, 3]);
        const get = await cluster.client("get", key, "one", "--coordinator", coordinator);
        assertEquals(get.stdout, `by ${coordinator}\n`);
      }
    }
    const table = await cluster.client("inspect");
    assertMatch(table.stdout, /^63 +"by r4" \S+ \S+ +"by r4" \S+ \S+ +"by r4" \S+ \S+ +no copy$/m);
    assertMatch(table.stdout, /^64 +no copy +"by r4"/m);
    assertStringIncludes(table.stderr, "2 keys, all equal");
    const { keys } = JSON.parse((await cluster.client("--json", "inspect", "64")).stdout);
    assertEquals(keys[0].holders, ["r2", "r3", "r4"]);
  },
);

clusterTest(
  "consistent-hash: keys spread over the replicas, and two of three holders are enough for QUORUM",
  {
    inProcess: true,
    keyspaces: {
      items: { keys: "text", partitioner: "consistent-hash", replication: 3, default_level: "QUORUM" },
    },
  },
  async (cluster) => {
    // The places of these keys never change: see tests/membership.
    const places = { "user:1": ["r1", "r2", "r4"], "a": ["r2", "r3", "r4"], "user:2": ["r1", "r3", "r4"] };
    for (const [key, holders] of Object.entries(places)) {
      const put = await cluster.client("--json", "put", key, "v", "ALL");
      assertEquals(JSON.parse(put.stdout).acked, holders);
    }
    await cluster.stop("r3");
    const put = await cluster.client("--json", "put", "a", "w");
    assertEquals([put.code, JSON.parse(put.stdout).acked], [0, ["r2", "r4"]], put.stdout);
    await cluster.stop("r2");
    await eventually(async () => /1 is live/.test((await cluster.client("get", "a")).stderr), {
      withinMs: 20_000,
      what: "r1 has noticed both stops",
    });
    const refused = await cluster.client("put", "a", "x");
    assertEquals(refused.code, 5);
    assertMatch(
      refused.stderr,
      /QUORUM needs 2 of the 3 replicas that hold this key of "items"; 1 is live \(r4\)/,
    );
    const other = await cluster.client("put", "user:1", "x");
    assertEquals(other.code, 0, "r1 and r4 hold this one");
  },
);

clusterTest(
  "locate shows the replicas of a key, their state and their copies, even if some or all are down",
  {
    inProcess: true,
    keyspaces: {
      items: { keys: "text", partitioner: "consistent-hash", replication: 3, default_level: "QUORUM" },
      ranges: { keys: "byte", partitioner: "byte-ordered", replication: 3, default_level: "ALL" },
    },
  },
  async (cluster) => {
    const put = await cluster.client("--json", "put", "user:1", "v", "ALL");
    const { acked } = JSON.parse(put.stdout);
    const whole = await cluster.client("locate", "user:1");
    assertEquals(whole.code, 0, whole.stderr);
    assertMatch(
      whole.stdout,
      /^keyspace items: consistent-hash, 3 copies\nkey user:1: position [0-9a-f]{16}, in cell \d+ of 65536\n/,
    );
    assertEquals(whole.stdout.match(/^r\d +(primary|copy \d) +up +"v" \d{16} r1$/gm)?.length, 3);
    assertEquals(whole.stderr, "3 of 3 replicas are up: enough for ONE TWO THREE QUORUM ALL\n");
    const { preference, holders, replicas } = JSON.parse(
      (await cluster.client("--json", "locate", "user:1")).stdout,
    );
    assertEquals([holders, [...preference].sort()], [acked, acked]);
    assertEquals(
      replicas.map(({ id, state, held }: { id: string; state: string; held: { value: string }[] }) =>
        `${id} ${state} ${held[0]!.value}`
      ),
      preference.map((id: string) => `${id} up v`),
    );

    const byte = JSON.parse((await cluster.client("--json", "where", "64", "--keyspace", "ranges")).stdout);
    assertEquals(
      [byte.token, byte.range, byte.preference],
      [64, { first: 64, last: 127 }, [
        "r2",
        "r3",
        "r4",
      ]],
    );
    const [{ host, port } = { host: "", port: 0 }] = cluster.places;
    const address = `${host}:${port}`;
    const bare = await runQuartet([
      "client",
      "--connect",
      address,
      "locate",
      "64",
      "--keyspace",
      "ranges",
      "--json",
    ]);
    assertEquals(JSON.parse(bare.stdout), byte);
    const unnamed = await runQuartet(["client", "--connect", address, "locate", "64"]);
    assertEquals([unnamed.code, unnamed.stdout], [2, ""]);
    assertMatch(unnamed.stderr, /several keyspaces: name one with --keyspace; known: items, ranges/);
    const strange = await runQuartet(["client", "--connect", address, "locate", "64", "--keyspace", "no"]);
    assertMatch(strange.stderr, /unknown_keyspace: the replica has no keyspace "no"; known: items, ranges/);
    const unknown = await cluster.client("locate", "64", "--keyspace", "no");
    assertMatch(unknown.stderr, /unknown_keyspace: no keyspace "no"; known: items, ranges/);
    const outside = await cluster.client("locate", "256", "--keyspace", "ranges");
    assertEquals(outside.code, 2);

    await cluster.stop("r2");
    const less = await cluster.client("locate", "user:1");
    assertEquals(less.code, 0);
    assertMatch(less.stdout, /^r2 +\S+( \d)? +down +\?$/m);
    assertEquals(less.stdout.match(/ up +"v" /g)?.length, 2);
    assertEquals(less.stderr, "2 of 3 replicas are up: enough for ONE TWO QUORUM\n");
    await Promise.all(["r1", "r3", "r4"].map((id) => cluster.stop(id)));
    const none = await cluster.client("--json", "locate", "user:1");
    const told = JSON.parse(none.stdout);
    assertEquals([none.code, told.preference], [0, preference]);
    assertEquals(
      told.replicas.map(({ state, error }: Record<string, string>) => `${state} ${error}`),
      Array(3).fill("down unavailable"),
    );
  },
);
