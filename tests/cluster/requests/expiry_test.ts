/** Tests of values that expire on real processes: command line, console, HTTP and restarts. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const OPTIONS = {
  replicas: 3,
  keyspaces: {
    main: { keys: "text" },
    ledger: { keys: "text", mode: "strong" },
    carts: { keys: "text", siblings: true },
  },
  settings: PATIENT,
  inProcess: true,
};

async function isGone(cluster: LocalCluster, key: string, ...words: string[]): Promise<boolean> {
  return (await cluster.client("get", key, ...words)).code === 4;
}

clusterTest(
  "A value put with --ttl expires in each kind of keyspace, and in a strong one expire changes its time",
  OPTIONS,
  async (cluster) => {
    for (const keyspace of ["main", "ledger", "carts"]) {
      const where = ["--keyspace", keyspace];
      const put = await cluster.client("put", "a", "1", "--ttl", "1h", ...where);
      assertMatch(put.stderr, /^ok .* {2}expires [\d:. -]+ \(in 59 min\)/, keyspace);
      const object = JSON.parse((await cluster.client("--json", "get", "a", ...where)).stdout);
      const leftMs = object.version.expires_ms - Date.now();
      assert(leftMs > 3_500_000 && leftMs <= 3_600_000, `${keyspace}: ${leftMs} ms left`);
      const shown = await cluster.client("inspect", "a", ...where);
      assertMatch(shown.stdout, /expires [\d:. -]+ \(in 59 min\)/);
      const never = await cluster.client("expire", "a", "never", ...where);
      if (keyspace !== "ledger") {
        assertEquals(never.code, 2);
        assertMatch(never.stderr, /mode = "strong"[^]*--keyspace ledger/);
        await cluster.client("put", "brief", "1", "--ttl", "1ms", ...where);
        await eventually(() => isGone(cluster, "brief", ...where), {
          withinMs: 5000,
          what: "the key expires",
        });
        continue;
      }
      assertEquals(never.code, 0, never.stderr);
      const kept = await cluster.client("get", "a", ...where);
      assertEquals([kept.stdout, kept.stderr.includes("expires")], ["1\n", false], keyspace);
      const soon = await cluster.client("expire", "a", "1ms", ...where);
      assertEquals(soon.code, 0, soon.stderr);
      await eventually(() => isGone(cluster, "a", ...where), { withinMs: 5000, what: "the key expires" });
      assertEquals((await cluster.client("expire", "a", "1h", ...where)).code, 4);
    }
    const script = "use ledger\nput b 1 --ttl 1h\nexpire b 2h\nget b\n";
    const { code, stdout, stderr } = await cluster.clientWithInput(script);
    assertEquals([code, stdout], [0, "1\n"], stderr);
    assertMatch(stderr, /\(in 119 min\)|\(in 1 h\)/);
  },
);

clusterTest("Wrong expiry times are rejected before anything is sent", OPTIONS, async (cluster) => {
  for (
    const words of [
      ["put", "a", "1", "--ttl", "0s"],
      ["put", "a", "1", "--ttl", "4000d"],
      ["expire", "a", "60"],
    ]
  ) {
    const { code, stderr } = await cluster.client(...words);
    assertEquals(code, 2);
    assertMatch(stderr, /not a time; allowed: 1ms to 3650d, such as 60s, 1h30m or 7d/);
  }
  const text = await cluster.client("get", "a", "--ttl", "5s");
  assertMatch(text.stderr, /get takes no --ttl; it belongs to put, cas/);
});

clusterTest(
  "The library and HTTP change and remove an expiry time, and refuse that in an eventual keyspace",
  { ...OPTIONS, http: true },
  async (cluster) => {
    const [{ host, httpPort }] = cluster.places as [LocalCluster["places"][number]];
    for (const keyspace of ["main", "ledger", "carts"]) {
      await using kv = await connect({ config: cluster.config, keyspace });
      const post = async (key: string, query: string): Promise<number> => {
        const url = `http://${host}:${httpPort}/v1/keyspaces/${keyspace}/keys/${key}/expire${query}`;
        const response = await fetch(url, { method: "POST" });
        await response.body?.cancel();
        return response.status;
      };
      /** The value, the number of siblings and the hours left. */
      const state = async (): Promise<unknown[]> => {
        const { value, siblings, version: { expires_ms } } = (await kv.entry("a"))!;
        return [value, siblings?.length, expires_ms && Math.round((expires_ms - Date.now()) / 3_600_000)];
      };
      await kv.put("a", "1");
      if (keyspace !== "ledger") {
        assertEquals(
          [await post("a", "?ttl=2h"), await state()],
          [400, ["1", undefined, undefined]],
          keyspace,
        );
        continue;
      }
      await kv.session().expire("a", 3_600_000);
      assertEquals(await state(), ["1", undefined, 1], keyspace);
      assertEquals(await post("a", "?ttl=never"), 200);
      assertEquals(await state(), ["1", undefined, undefined], keyspace);
      assertEquals(await post("a", "?ttl=2h"), 200);
      assertEquals(await state(), ["1", undefined, 2], keyspace);
      await kv.expire("a", null);
      assertEquals(await state(), ["1", undefined, undefined], keyspace);
      assertEquals(await kv.expire("missing", 1000), undefined);
      assertEquals(
        [await post("missing", "?ttl=1s"), await post("a", ""), await post("a", "?ttl=0")],
        [404, 400, 400],
      );
    }
  },
);
