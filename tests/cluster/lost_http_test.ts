/** Tests of a replica that has lost its data directory, and still runs. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { eventually } from "../../src/testing/eventually.ts";
import { LocalCluster } from "../harness/processes.ts";
import { RawClient } from "../transport/fake_replica.ts";

const WITHIN_MS = 20_000;

Deno.test("HTTP answers after the data directory is lost while the first requests of several clients wait", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 2,
    http: true,
    settings: { failure_timeout_ms: 8000, request_timeout_ms: 8000, staleness_bound_ms: 20_000 },
  });
  const { host, port, httpPort } = cluster.places[0]!;
  await cluster.pause("r2");
  const clients = await Promise.all([1, 2, 3].map(() => RawClient.open(port, host)));
  for (const client of clients) {
    await client.line();
    await client.send('{"id":1,"op":"put","key":7,"value":"x","level":"ALL"}\n');
  }
  // The directory disappears in one step. Why: a removal fails if the replica creates a file meanwhile.
  const data = cluster.dataDirectory("r1");
  await Deno.rename(data, `${data}.away`);
  const health = async (): Promise<number> => {
    const response = await fetch(`http://${host}:${httpPort}/healthz`, { headers: { connection: "close" } });
    await response.body?.cancel();
    return response.status;
  };
  await eventually(async () => await health() === 503, { withinMs: WITHIN_MS, what: "r1 refuses requests" });
  assertEquals([await health(), await health()], [503, 503]);
  cluster.resume("r2");
  for (const client of clients) client[Symbol.dispose]();
});

Deno.test("A replica whose directory came back refuses requests, also after a change of the configuration", async () => {
  await using cluster = await LocalCluster.start({ replicas: 3, settings: { value_bytes_max: 1024 } });
  const { host, port } = cluster.places[2]!;
  const answer = async (): Promise<string> => {
    using client = await RawClient.open(port, host);
    await client.line();
    await client.send('{"id":1,"op":"get","key":7,"level":"ONE"}\n');
    return JSON.stringify(await client.line());
  };
  const data = cluster.dataDirectory("r3");
  await Deno.rename(data, `${data}.away`);
  await eventually(async () => (await answer()).includes("stopped serving"), {
    withinMs: WITHIN_MS,
    what: "r3 notices the loss",
  });
  await Deno.rename(`${data}.away`, data);
  const changed = await cluster.client("setting", "value_bytes_max", "1048576");
  assertMatch(changed.stderr, /configuration 1 is in effect .*; r3 is down/);
  assertMatch(await answer(), /stopped serving/);
});
