/** Tests of replicas that lose their data directories while they run. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { readSupervisorState } from "../../../src/cli/local/data_directory.ts";
import { isRunning } from "../../../src/cli/local/os_process.ts";
import { writeClusterToml } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless } from "../../harness/abilities.ts";
import {
  binaryUnderTest,
  type CommandResult,
  LocalCluster,
  runCommand,
  runQuartet,
} from "../../harness/processes.ts";
import { RawClient } from "../../transport/fake_replica.ts";

/** A replica checks its directory once a second. On a busy machine, commands take time too. */
const NOTICED_WITHIN_MS = 20_000;

Deno.test({
  ...unless(
    Deno.build.os === "windows" ? "Windows does not remove open files" : undefined,
    "If the data of a running cluster is removed, puts are refused with the reason, and stop still works",
  ),
  fn: async () => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-lost-" });
    const data = join(directory, "data");
    const { configFile } = writeClusterToml(directory, { replicas: 2 });
    const binary = binaryUnderTest();
    const cluster = (...words: string[]): Promise<CommandResult> => {
      const flags = ["--config", configFile, ...(binary === undefined ? [] : ["--binary", binary])];
      return runCommand(Deno.execPath(), ["run", "-A", join(ROOT, "scripts/cluster.ts"), ...flags, ...words]);
    };
    const put = (value: string): Promise<CommandResult> =>
      runQuartet(["client", "--config", configFile, "put", "7", value, "TWO"]);
    try {
      const started = await cluster("-d");
      assertEquals(started.code, 0, started.stderr);
      const { supervisor, replicas } = readSupervisorState(data)!;
      const first = await put("kept");
      assertEquals(first.code, 0, first.stderr);

      // If only one directory is lost, `start` restarts its replica.
      await removeAll(join(data, "r2"));
      await eventually(async () => (await cluster("status")).stdout.includes("data directory lost"), {
        withinMs: NOTICED_WITHIN_MS,
        what: "status shows that r2 has lost its directory",
      });
      const again = await cluster("start", "r2");
      assertEquals([again.code, again.stdout], [0, "r2 is ready\n"], again.stderr);

      await removeAll(data);
      const refused = await eventually(async () => {
        const result = await put("lost");
        // The replicas notice the loss at different times, and the client uses one that still serves.
        return result.code === 5 && result.stderr.includes("stopped serving") && result;
      }, { withinMs: NOTICED_WITHIN_MS, what: "a put is refused with the reason" });
      const said = refused.stderr.replaceAll(/\s+/g, " ");
      const [, id] = /^unavailable: (r[12]) has stopped serving: /.exec(said) ?? [];
      assertStringIncludes(
        said,
        `the data directory ${data}/${id} no longer exists (removed, renamed or unmounted); put it back if possible and restart`,
      );
      const status = await cluster("status");
      assertEquals(status.code, 1);
      assertMatch(status.stdout, /^r1 .* \d+\nr2 .* \d+$/m);
      assertMatch(
        status.stderr,
        /replicas are still running \(r1, r2\), but .*cluster\.json does not exist .*; stop them: .* stop/,
      );
      assertStringIncludes((await cluster("-d")).stderr, "cannot start: replicas are still running (r1, r2)");
      const stopped = await cluster("stop");
      assertEquals(stopped.code, 0, stopped.stderr);
      assertMatch(stopped.stdout, /^r1 stopped \(process \d+\)\nr2 stopped \(process \d+\)\n$/);
      assertEquals([supervisor, ...replicas].filter((process) => isRunning(process)), []);
    } finally {
      await cluster("stop");
      await Deno.remove(directory, { recursive: true });
    }
  },
});

/** Removes a directory in which running replicas may create files meanwhile. */
async function removeAll(path: string): Promise<void> {
  // The directory disappears in one step. Why: halfway through a removal, a replica reports a missing file.
  const removed = `${path}.removed`;
  await Deno.rename(path, removed);
  await eventually(async () => {
    await Deno.remove(removed, { recursive: true }).catch(() => {});
    return await Deno.stat(removed).then(() => false, () => true);
  }, { withinMs: NOTICED_WITHIN_MS, what: `${path} is removed` });
}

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
