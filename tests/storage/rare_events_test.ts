/** Tests of rare contents of a store: values that look like its own files, and damage in small tables. @module */
import { assert, assertEquals } from "@std/assert";
import { decodeText, encodeText, utf8ByteString } from "../../src/base/bytes.ts";
import { Cache } from "../../src/base/cache.ts";
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import { encodeLayout, layoutOf } from "../../src/placement/layout.ts";
import { writesForLost } from "../../src/placement/lost_keys.ts";
import { cellKey, dataKey, FILLED_KEY } from "../../src/placement/store_keys.ts";
import { FrameEncoder } from "../../src/storage/log/frame.ts";
import { Table } from "../../src/storage/table/table.ts";
import { configOf } from "../harness/replica_stage.ts";
import { key, StoreUnderTest } from "./tested_store.ts";
import { cpuMs } from "../harness/cpu_time.ts";

/** Text in the form of empty frames of these segments. All bytes are ASCII, so that clients can store it. */
function textLikeFrames(from: number, to: number): string {
  const encoder = new FrameEncoder();
  let text = "";
  for (let segment = from; segment <= to; segment++) {
    for (let i = 0;; i++) {
      encoder.begin();
      const syncedUntil = 2 ** 40 + (i >> 7) * 256 + (i & 127);
      const frame = encoder.finish({ segment, sequence: 1, syncedUntil });
      if (frame.some((byte) => byte > 127)) continue;
      text += decodeText(frame.slice());
      break;
    }
  }
  return text;
}

Deno.test("After a clean stop, old values in the form of log frames do not prevent a start", async () => {
  const store = await StoreUnderTest.opened();
  // The first write of a frame: its value begins at an odd offset.
  const text = `.${textLikeFrames(1, 100)}`;
  for (let i = 0; i < 30; i++) await store.apply({ key: key("k"), value: encodeText(text) });
  await store.put("other", "value");
  await store.close();
  await store.open();
  assertEquals(store.get("other"), "value");
});

Deno.test("After a kill, old values in the form of log frames do not prevent a start", async () => {
  const store = await StoreUnderTest.opened();
  const text = `.${textLikeFrames(1, 100)}`;
  for (let i = 0; i < 30; i++) await store.apply({ key: key("k"), value: encodeText(text) });
  await store.put("other", "value");
  store.disk.kill();
  await store.open();
  assertEquals(store.get("other"), "value");
});

Deno.test("After a kill, old values in the form of frame headers do not delay a start", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 4 * 1024 * 1024 });
  // Every eighth byte could begin a frame of 2 MB in one of the segments 1 to 10.
  const segments = Array.from({ length: 10 }, (_, i) => String.fromCharCode(i + 1));
  const text = segments.map((segment) => `\0\0\0${segment}\0\x1f\0\0`.repeat(30_000)).join("");
  for (let i = 0; i < 6; i++) await store.apply({ key: key("k"), value: encodeText(`.${text}`) });
  store.disk.kill();
  const beginMs = cpuMs();
  await store.open();
  assertEquals(store.get("k")?.length, text.length + 1);
  // The checksums of all these frames take much longer.
  assert(cpuMs() - beginMs < 5000, `${cpuMs() - beginMs} ms`);
});

Deno.test("A damaged block with keys of one keyspace is replaced, wherever it is in its table", async () => {
  const config = configOf({ memberCount: 3, main: { keys: "text", replication: 3 } });
  const members = config.members.map(({ id }) => id);
  const sizes = { memoryBytes: 1024 * 1024, segmentBytes: 64 * 1024 };
  const store = await StoreUnderTest.opened(sizes);
  await store.apply({
    key: FILLED_KEY,
    value: encodeLayout(layoutOf(members, [...keyspacesOf(config).values()])),
  });
  for (let i = 0; i < 200; i++) {
    const name = utf8ByteString(`k${String(i).padStart(3, "0")}`);
    await store.apply(
      { key: dataKey("main", name), value: encodeText("x".repeat(50)) },
      { key: cellKey("main", 7, name), value: encodeText("1") },
    );
  }
  await store.close();
  const file = store.disk.names().find((name) => name.startsWith("table-"))!;
  const table = await Table.open(
    store.disk.mount(),
    Number(file.slice(6)),
    new Cache<number, never>(0, () => 1),
  );
  const blocks = [...table.handles()].slice(1);
  assert(blocks.length > 2);
  for (const { handle } of blocks) {
    const copy = new StoreUnderTest({
      ...sizes,
      damaged: [file],
      onLost: (lost, reader) => writesForLost(lost, reader, { config, selfId: "r1" }),
    });
    for (const name of store.disk.names()) (await copy.disk.open(name)).write(store.disk.peek(name), 0);
    copy.disk.flipBit(file, handle.offset + 100, 1);
    await copy.open();
  }
});
