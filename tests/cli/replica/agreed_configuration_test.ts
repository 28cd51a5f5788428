/** Tests of `src/cli/replica/agreed_configuration.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { AgreedConfiguration } from "../../../src/cli/replica/agreed_configuration.ts";
import { readConfiguration } from "../../../src/cli/replica/configuration_file.ts";
import { parseClusterConfig } from "../../../src/config/cluster.ts";
import { configOf } from "../../harness/replica_stage.ts";
import { freePorts } from "../../transport/fake_replica.ts";

Deno.test("H17: a vote on a change is on disk before it is answered, and is refused if it cannot be stored", async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "quartet-vote-" });
  // Creates a file first. Why: in a new directory the replica would ask other members for the configuration.
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  const config = configOf({ memberCount: 3 });
  const opened = await AgreedConfiguration.open({ id: "r1", dataDirectory, config }, {
    path: "cluster.toml",
    isRebuilt: false,
    onWait: () => {},
    log: () => undefined,
  });
  assert(opened.ok);
  const isGranted = async (round: number): Promise<boolean> => {
    const question = { kind: "prepare", number: 1, ballot: { round, by: "r2" } };
    const reply = await opened.value.answer({ op: "vote", question, from: "r2" });
    assert(reply.ok && reply.value.kind === "voted");
    return reply.value.answer.isGranted === true;
  };
  assert(await isGranted(1));
  assertEquals((await readConfiguration(dataDirectory))?.vote.promised, { round: 1, by: "r2" });
  await Deno.remove(dataDirectory, { recursive: true });
  assert(!await isGranted(2));
});

Deno.test("A malformed configuration in a question is refused, and ends no replica", async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "quartet-vote-" });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  const config = configOf({ memberCount: 3 });
  const opened = await AgreedConfiguration.open({ id: "r1", dataDirectory, config }, {
    path: "cluster.toml",
    isRebuilt: false,
    onWait: () => {},
    log: () => undefined,
  });
  assert(opened.ok);
  const { content } = config;
  const other = { ...content, keyspace: { ...content.keyspace as object, carts: {} } };
  const moving = { content: other, former: content, step: "hand over" };
  for (
    const value of [
      { ...moving, gone: 5 },
      { content, step: "copy" },
      { content, former: 7, step: "copy" },
      { ...moving, dropped: { carts: { partitioner: "all", replication: 1 } } },
    ]
  ) {
    const question = { kind: "learn", chosen: { number: 1, value } };
    const reply = await opened.value.answer({ op: "vote", question, from: "r2" });
    assertEquals(reply.ok ? reply.value : reply.failure.code, "malformed_request", JSON.stringify(value));
  }
  await Deno.remove(dataDirectory, { recursive: true });
});

const LEAKS = { sanitizeOps: false, sanitizeResources: false };

Deno.test("A change without a majority names the replicas that voted", LEAKS, async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "quartet-vote-" });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  const replica = Object.entries(freePorts("r1", "r2", "r3")).map(([id, port]) => ({
    id,
    address: `127.0.0.1:${port}`,
  }));
  const config = parseClusterConfig({ ...configOf({ memberCount: 3 }).content, replica });
  assert(config.ok);
  const opened = await AgreedConfiguration.open({ id: "r1", dataDirectory, config: config.value }, {
    path: "cluster.toml",
    isRebuilt: false,
    onWait: () => {},
    log: () => undefined,
  });
  assert(opened.ok);
  const content = { ...config.value.content, settings: { hints_per_second: 7 } };
  // The second proposal is the last one, and its id is less than that of the first.
  const ids = ["2-2-2-2-2", "1-1-1-1-1"] as const;
  let count = 0;
  const { random } = Math;
  const randomUUID = crypto.randomUUID.bind(crypto);
  Math.random = () => 20;
  crypto.randomUUID = () => ids[Math.min(count++, 1)]!;
  const reply = await opened.value.answer({ op: "configure", number: 0, content }).finally(() => {
    Math.random = random;
    crypto.randomUUID = randomUUID;
  });
  assertEquals(
    reply.ok || reply.failure.message,
    "a change needs the votes of more than half of r1 r2 r3; only r1 voted",
  );
  await Deno.remove(dataDirectory, { recursive: true });
});
