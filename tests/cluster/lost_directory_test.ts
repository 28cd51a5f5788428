/** Removes the data directories of a cluster that runs in the background. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { readSupervisorState } from "../../src/cli/local/data_directory.ts";
import { isRunning } from "../../src/cli/local/os_process.ts";
import { unless } from "../harness/abilities.ts";
import { writeClusterToml } from "../../src/testing/cluster_toml.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { binaryUnderTest, type CommandResult, runCommand, runQuartet } from "../harness/processes.ts";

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
