/** Tests of a data directory on a read-only file system. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { unless, WHY_NOT_LINUX, whyNoMount } from "../../harness/abilities.ts";
import { LocalCluster, runCommand, runQuartet } from "../../harness/processes.ts";
import { SmallDisk } from "../../harness/small_disk.ts";

const CHANGE = 64;

Deno.test({
  ...unless(
    WHY_NOT_LINUX ?? await whyNoMount(),
    "On a read-only file system, a start and --check have the same exit code, with a new or a used directory",
  ),
  fn: async () => {
    await using disk = await SmallDisk.mount(4 * 1024 * 1024);
    await using cluster = await LocalCluster.create({
      replicas: 1,
      settings: { value_bytes_max: 16_384, segment_bytes: 65_536 },
    });
    const used = join(disk.directory, "used");
    await cluster.start("r1", "--data", used);
    await cluster.stop("r1");
    const refused = await runCommand("mount", ["-o", "remount,ro", disk.directory]);
    assertEquals(refused.code, 0, refused.stderr);
    for (const data of [used, disk.directory, join(disk.directory, "deep", "new")]) {
      const args = ["replica", "--config", cluster.config, "--id", "r1", "--data", data];
      const [started, checked] = await Promise.all([runQuartet(args), runQuartet([...args, "--check"])]);
      assertEquals([started.code, checked.code], [CHANGE, CHANGE], `${started.stderr}${checked.stdout}`);
      for (const text of [started.stderr, checked.stdout]) {
        assertMatch(
          text,
          /: Read-only file system \(os error 30\); mount it read-write, or choose another directory with --data/,
        );
      }
    }
  },
});
