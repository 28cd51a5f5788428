/** Tests of `src/host/member_client.ts`, mostly through the paths of the dashboard. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { MemberClient } from "../../src/host/member_client.ts";
import { LocalCluster } from "../harness/processes.ts";
import { configOf, FakeReplica, freePorts } from "../transport/fake_replica.ts";

Deno.test("After a close no request connects again", async () => {
  const config = configOf({ ports: freePorts("r1") });
  await using replica = new FakeReplica(config, "r1");
  const members = new MemberClient(config);
  const ask = (): ReturnType<MemberClient["ask"]> => members.ask("r1", { op: "get", key: 7 }, 10_000);
  assert((await ask()).ok);
  members.close();
  const late = await ask();
  assert(!late.ok);
  assertEquals([late.failure.code, late.failure.elsewhere], ["unavailable", true]);
  assertEquals(replica.requests.length, 1);
});

Deno.test("One replica reports the status of all, also of a paused one, and heals it", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 2,
    http: true,
    inProcess: true,
    top: { faults: true, secret: "9f8e7d6c correct horse battery" },
  });
  const { host, httpPort } = cluster.places[0]!;
  const headers = {
    Authorization: "Bearer 9f8e7d6c correct horse battery",
    "Content-Type": "application/json",
  };
  // deno-lint-ignore no-explicit-any -- Why: responses have many types.
  const ask = async (method: string, path: string, fault?: unknown): Promise<any> => {
    const body = fault === undefined ? null : JSON.stringify({ fault });
    return await (await fetch(`http://${host}:${httpPort}${path}`, { method, headers, body })).json();
  };
  const [r1, r2] = (await ask("GET", "/v1/cluster")).replicas;
  assertEquals([r1.status.id, r2.status.id], ["r1", "r2"]);
  const { faults } = await ask("PUT", "/v1/replicas/r2/faults", { kind: "pause" });
  assertEquals(faults[0].kind, "pause");
  // The first answer may be from before the pause.
  let paused = r2;
  while (paused.status !== undefined) [, paused] = (await ask("GET", "/v1/cluster")).replicas;
  assertMatch(paused.error.message, /no answer from r2/);
  assertEquals(paused.faults[0].kind, "pause");
  assertEquals((await ask("DELETE", "/v1/replicas/r2/faults")).faults, []);
  const copies = (await ask("GET", "/v1/keyspaces/main/copies/7")).copies;
  assertEquals(copies, ["r1", "r2"].map((id) => ({ id, is_replica: true, state: "current", versions: [] })));
});
