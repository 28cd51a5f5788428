/** The listener relies on how Deno implements `node:net`, so this test needs a real shortage. @module */
import { assertEquals } from "@std/assert";
import { eventually } from "../../src/testing/eventually.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { takeDescriptors } from "../harness/machine_faults.ts";
import { clusterTest } from "../harness/processes.ts";
import { askOnce, encodeRequest, RawHttp } from "../http/raw_http.ts";

const KEYS = "/v1/keyspaces/main/keys";

clusterTest(
  unless(
    await whyNoProgram("prlimit"),
    "After a lack of descriptors, HTTP serves the clients that have waited, and drops the writes of those that left",
  ),
  { replicas: 1, http: true },
  async (cluster) => {
    const { host, httpPort: port } = cluster.places[0]!;
    const shortage = await takeDescriptors(cluster.pid("r1"));
    {
      using impatient = await RawHttp.open(port, host);
      await impatient.send(encodeRequest(`PUT ${KEYS}/1`, { value: "abandoned" }));
    }
    using patient = await RawHttp.open(port, host);
    await patient.send(encodeRequest(`PUT ${KEYS}/2`, { value: "awaited" }));
    await eventually(async () => (await cluster.log("r1")).includes("no file descriptor is free"), {
      withinMs: 20_000,
      what: "the log names the fault",
    });
    await shortage[Symbol.asyncDispose]();
    let status: number | undefined;
    patient.answer().then((answer) => status = answer.status, () => status = 0);
    assertEquals(await eventually(() => status, { withinMs: 20_000, what: "the put is answered" }), 200);
    assertEquals((await askOnce({ host, port }, `GET ${KEYS}/1`)).status, 404);
  },
);

clusterTest(
  unless(
    await whyNoProgram("prlimit"),
    "With few descriptors, which no sweep finds taken, HTTP drops the writes of clients that left the backlog",
  ),
  { replicas: 1, http: true },
  async (cluster) => {
    const { host, httpPort: port } = cluster.places[0]!;
    const shortage = await takeDescriptors(cluster.pid("r1"), { leftCount: 2 });
    // The accepted connections end at once, and so free their descriptors before the next sweep.
    Deno.kill(cluster.pid("r1"), "SIGSTOP");
    for (let count = 0; count < 6; count++) (await Deno.connect({ hostname: host, port: port! })).close();
    {
      using impatient = await RawHttp.open(port, host);
      await impatient.send(encodeRequest(`PUT ${KEYS}/1`, { value: "abandoned" }));
    }
    Deno.kill(cluster.pid("r1"), "SIGCONT");
    assertEquals((await askOnce({ host, port }, "GET /healthz")).status, 200);
    await shortage[Symbol.asyncDispose]();
    assertEquals((await askOnce({ host, port }, `GET ${KEYS}/1`)).status, 404);
  },
);
