/** Tests of `src/storage/recovery/opening.ts`, mostly with directories that it must refuse. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { DiskFullError } from "../../src/ports.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { DirectoryError } from "../../src/storage/identity.ts";
import { writeCheckpoint } from "./format_1.ts";
import { deriveOneEntry, StoreUnderTest, write } from "./tested_store.ts";

/** The error from opening the engine, or "opened" if there is none. */
async function failureOf(store: StoreUnderTest): Promise<unknown> {
  store.disk.kill();
  return await store.time.finish(store.beginOpen().then(() => "opened", (cause: unknown) => cause));
}

Deno.test("A segment or checkpoint whose number is too large is reported as corrupt, with its file name", async () => {
  for (const file of ["log-9999999999", "log-4294967295", "checkpoint-9999999999"]) {
    for (const isNew of [true, false]) {
      const store = isNew ? new StoreUnderTest() : await StoreUnderTest.opened();
      (await store.disk.open(file)).close();
      const error = await failureOf(store);
      assert(error instanceof CorruptionError && error.file === file, `${file}: ${error}`);
      assertStringIncludes(error.message, "a number below 4000000000 in its name");
    }
  }
});

Deno.test("A store with an entry larger than segment_bytes allows is refused with both sizes, and not changed", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 4096 });
  await store.put("large", "x".repeat(3000));
  const smaller = new StoreUnderTest({ segmentBytes: 2048, isRewritten: true });
  for (const name of store.disk.names()) (await smaller.disk.open(name)).write(store.disk.peek(name), 0);
  const names = smaller.disk.names();
  const error = await failureOf(smaller);
  assert(error instanceof DirectoryError, String(error));
  assertStringIncludes(error.message, "segment_bytes = 2048 is too small");
  assertEquals(smaller.disk.names(), names);
  const needed = Number(/at least (\d+)/.exec(error.message)![1]);
  const fitting = new StoreUnderTest({ segmentBytes: needed, isRewritten: true });
  for (const name of names) (await fitting.disk.open(name)).write(smaller.disk.peek(name), 0);
  await fitting.open();
  // The size of the same entry as a hint.
  assertEquals((await fitting.apply(write("large".padEnd(38), "x".repeat(3009))))?.kind, "applied");
});

Deno.test("A segment of another kind or a later format is refused", async () => {
  for (const offset of [0, 4]) {
    const store = await StoreUnderTest.opened();
    await store.put("k", "v");
    store.disk.flipBit("log-1", offset, 1);
    const error = await failureOf(store);
    assert(error instanceof CorruptionError, String(error));
    assertEquals([error.file, error.offset], ["log-1", offset]);
  }
});

/** A killed store with the key `a` in a table, and `b` only in the log. */
async function withTableAndLog(): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened();
  await store.put("a", "1");
  await store.powerCut();
  await store.put("b", "2");
  store.disk.kill();
  return store;
}

Deno.test("A directory that lacks its manifest or a table is refused, and not changed", async () => {
  for (const missing of [["table-1"], ["manifest", "table-1"], ["manifest", "log-2"]]) {
    const store = await withTableAndLog();
    for (const name of missing) await store.disk.remove(name);
    const names = store.disk.names();
    const error = await failureOf(store);
    assert(error instanceof CorruptionError, `without ${missing}: ${error}`);
    assertEquals(
      [error.file, error.message.includes("no such file"), store.disk.names()],
      [missing[0], true, names],
    );
  }
});

Deno.test("A checkpoint without a manifest is refused unless it has only derived data", async () => {
  for (const [name, expected] of [["derived", "opened"], ["k", "checkpoint-1 contains data"]] as const) {
    const store = new StoreUnderTest({ derive: deriveOneEntry });
    await store.time.finish(writeCheckpoint(store.disk, 1, [write(name, "v")]));
    assertStringIncludes(String(await failureOf(store)), expected);
  }
});

Deno.test("A start that finds no room for a table or the manifest removes nothing that the next one needs", async () => {
  for (const refused of ["table-2", "manifest.tmp"]) {
    const store = await withTableAndLog();
    const open = store.disk.open.bind(store.disk);
    store.disk.open = (name) =>
      name >= refused && name[0] === refused[0] ? Promise.reject(new DiskFullError("no room")) : open(name);
    assert(await failureOf(store) instanceof DiskFullError, refused);
    store.disk.open = open;
    await store.open();
    assertEquals(store.all(), [["a", "1"], ["b", "2"]]);
  }
});

Deno.test("H5: a copied directory survives a power cut once it has been opened", async () => {
  const { disk } = await withTableAndLog();
  for (let seed = 0; seed < 8; seed++) {
    const copy = new StoreUnderTest({ seed });
    for (const name of disk.names()) (await copy.disk.open(name)).write(disk.peek(name), 0);
    await copy.open();
    await copy.powerCut();
    assertEquals(copy.all(), [["a", "1"], ["b", "2"]], `seed ${seed}`);
  }
});

Deno.test("A start removes the temporary files of every release, and keeps a user's", async () => {
  const ours = [
    "identity",
    "identity.copy",
    "manifest",
    "configuration.json",
    "segment",
    "trial",
    "quartet-check-4711",
  ];
  const kept = [
    "changes",
    "thesis",
    "my-manifest",
    "manifest.tmp",
    "table-7",
    "quartet-check-",
    "identity-copy",
  ];
  const store = await StoreUnderTest.opened();
  for (const name of [...ours, ...kept]) (await store.disk.open(`${name}.tmp`)).close();
  assertEquals(await failureOf(store), "opened");
  assertEquals(
    store.disk.names().filter((name) => name.endsWith(".tmp")).sort(),
    kept.map((name) => `${name}.tmp`).sort(),
  );
});
