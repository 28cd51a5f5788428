/** Tests of secret files and data directories with the answers that Windows gives. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { isOpenToOthers } from "../../src/config/file/secret.ts";
import { warnOfLooseMode } from "../../src/host/data_directory.ts";
import { DenoDisk } from "../../src/host/deno_disk.ts";
import { DiskError } from "../../src/host/disk_error.ts";
import { imitate } from "../harness/imitated_system.ts";

Deno.test("Mode 0666 is open to others except on Windows, where every writable file has it", async () => {
  const file = { ...Deno.statSync("."), mode: 0o666 };
  for (const [os, isOpen] of [["linux", true], ["darwin", true], ["windows", false]] as const) {
    using _system = imitate(os, { stat: () => Promise.resolve(file) });
    let hasWarned = false;
    await warnOfLooseMode("data", { write: () => void (hasWarned = true) });
    assertEquals([isOpenToOthers(file), hasWarned], [isOpen, isOpen], os);
  }
});

Deno.test("A data directory on a missing drive is refused", async () => {
  const asked = new Set<string>();
  using _system = imitate("windows", {
    stat(path: string): Promise<never> {
      assert(!asked.has(path), "the search for an existing parent does not end");
      asked.add(path);
      return Promise.reject(new Deno.errors.NotFound());
    },
  });
  await assertRejects(() => DenoDisk.open("Q:/data/r1"), DiskError, "does not exist");
});
