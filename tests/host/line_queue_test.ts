import { assert, assertEquals } from "@std/assert";
import { LineQueue } from "../../src/host/line_queue.ts";

Deno.test("while the reader stalls, lines wait up to a limit, and the rest are dropped and counted", async () => {
  const resumed = Promise.withResolvers<void>();
  let text = "";
  const writeSync = (bytes: Uint8Array): number => {
    text += new TextDecoder().decode(bytes.subarray(0, 50_000));
    return Math.min(bytes.length, 50_000);
  };
  const sink = { writeSync, write: (bytes: Uint8Array) => resumed.promise.then(() => writeSync(bytes)) };
  const queue: LineQueue = new LineQueue(sink, (count) => queue.write(`dropped ${count}`));
  const lines = Array.from({ length: 3000 }, (_, at) => String(at).padEnd(999));
  for (const line of lines) await queue.write(line);
  assertEquals(text, "");
  const { droppedCount } = queue;
  assert(droppedCount > 1000 && droppedCount < 2000);
  resumed.resolve();
  await queue.drain();
  assertEquals(text.split("\n"), [...lines.slice(0, -droppedCount), `dropped ${droppedCount}`, ""]);
  queue.write("halted");
  queue.flushSync();
  assert(text.endsWith("\nhalted\n"));
});
