/** Looks for leaks of heap, file descriptors and disk space. `leaks/run.ts` explains the method. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import type { SourceChange } from "../../../scripts/planted/bug.ts";
import { PlantedCopy } from "../../../scripts/planted/planted_copy.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { runCommand } from "../../harness/processes.ts";

/** Sets a constant. Its former value becomes a comment. */
function scaled(file: string, name: string, value: number): SourceChange {
  return { file, find: `const ${name} = `, put: `const ${name} = ${value}; // ` };
}

/** With these limits, the first rounds fill every table. A new table that fills slowly needs a line here. */
const SMALL_LIMITS: readonly SourceChange[] = [
  scaled("protocol/limits.ts", "WATCH_CHANGES_MAX", 16),
  scaled("protocol/limits.ts", "WATCH_MS_DEFAULT", 500),
  scaled("http/routes/watch.ts", "WAIT_MS_MAX", 500),
  scaled("protocol/limits.ts", "FORWARDS_REMEMBERED", 4),
  scaled("protocol/limits.ts", "ONCE_CLIENTS_MAX", 16),
  scaled("protocol/limits.ts", "ENTRIES_KEPT_MAX", 32),
  scaled("replica/core/forward_window.ts", "INCARNATIONS_MAX", 2),
  scaled("replica/strong/state/key_slots.ts", "SLOTS_MAX", 4),
  scaled("replica/strong/state/applied_state.ts", "HASHES_MAX", 2),
  scaled("replica/eventual/read_repair.ts", "KEYS_MAX", 4),
  scaled("replica/eventual/recent_writes.ts", "GENERATION_KEYS_MAX", 2),
  scaled("replica/configuration/baseline.ts", "PAST_MAX", 4),
  scaled("placement/changes.ts", "PURGES_MAX", 2),
  scaled("client/library/own_writes.ts", "WEAK_KEYS_MIN", 2),
  scaled("membership/partitioner.ts", "HASH_CELLS", 512),
  { file: "membership/partitioner.ts", find: "hash64(key).high >>> 16;", put: "hash64(key).high >>> 23;" },
];

/** In so short a run, optimizing costs more than it saves, and makes heap snapshots larger. */
const V8_FLAGS = "--v8-flags=--no-opt,--no-maglev";

Deno.test(
  unless(WHY_NOT_LINUX, "Heap, descriptors and disk stay level while ordinary events repeat"),
  async () => {
    await using copy = await PlantedCopy.make([]);
    for (const change of SMALL_LIMITS) await copy.apply(change);
    const flags = ["-A", "--no-check", V8_FLAGS, "--config", join(copy.root, "deno.json")];
    const args = ["run", ...flags, join(copy.root, "tests/cluster/limits/leaks/run.ts")];
    // A program that was built beforehand has the full limits.
    const env = { QUARTET_BINARY: "", QUARTET_BUNDLE: "" };
    const { code, stdout, stderr } = await runCommand(Deno.execPath(), args, "", env);
    assertEquals(code, 0, stdout + stderr);
  },
);
