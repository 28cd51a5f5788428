/** A start refuses a directory in which a file was replaced by its namesake from another directory. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { StoreUnderTest } from "./tested_store.ts";

type Stop = "close" | "kill";

function copy(source: StoreUnderTest, target: StoreUnderTest, names = source.disk.names()): Promise<unknown> {
  return Promise.all(names.map(async (name) => {
    const file = await target.disk.open(name);
    target.disk.truncate(name, 0);
    file.write(source.disk.peek(name), 0);
  }));
}

/** Copies `source`, and starts the copy once for each value. */
async function branchOf(source: StoreUnderTest, values: string, stop: Stop): Promise<StoreUnderTest> {
  const store = new StoreUnderTest({ entropy: Random.of(1, values) });
  await copy(source, store);
  for (const value of values) {
    await store.open();
    // The keys and all sizes are the same in each branch.
    await store.put("k", value);
    await store.idle();
    if (stop === "close") await store.close();
    else store.disk.kill();
  }
  return store;
}

for (
  const [file, stop, own, other] of [
    ["table-2", "close", "a", "b"],
    ["manifest", "close", "a", "b"],
    ["manifest", "close", "ac", "b"],
    ["manifest", "kill", "a", "b"],
    ["manifest", "kill", "ac", "b"],
    ["log-2", "kill", "a", "b"],
  ] as const
) {
  Deno.test(`A ${file} from another directory is refused, and no file changes: ${stop}, ${own}`, async () => {
    const common = await branchOf(new StoreUnderTest(), "0", "close");
    const store = await branchOf(common, own, stop);
    await copy(await branchOf(common, other, stop), store, [file]);
    const picture = (): unknown => store.disk.names().map((name) => [name, store.disk.peek(name).toHex()]);
    const before = picture();
    const error = await store.time.finish(store.beginOpen().catch((cause: unknown) => cause));
    assert(error instanceof CorruptionError, "the store opens");
    assertMatch(error.message, /comes from another directory|no such file/);
    assert(!error.file.startsWith("table-"), "the host would repair the table, and go on");
    assertEquals(picture(), before);
  });
}

for (const stop of ["close", "kill"] as const) {
  Deno.test(`A whole copy that is unpacked over its later directory opens: ${stop}`, async () => {
    const old = await branchOf(new StoreUnderTest(), "0", stop);
    for (const values of ["a", "abc"]) {
      const store = await branchOf(old, values, stop);
      await copy(old, store);
      await store.open();
      // The later directory's segments are still there, and must not pass for this log if they are recycled.
      for (let count = 0; count < 3; count++) await store.powerCut();
      assertEquals(store.get("k"), "0");
    }
  });
}
