/** Tests of `src/transport/connection/line_channel.ts`. @module */
import { Buffer } from "node:buffer";
import { assert } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { LineChannel, type Socket } from "../../../src/transport/connection/line_channel.ts";

Deno.test("Short and long lines arrive whole and in order, wherever a write ends", async () => {
  const random = new Random(1);
  const written: Uint8Array[] = [];
  const socket: Socket = {
    read: () => Promise.resolve(null),
    write(bytes): Promise<number> {
      written.push(bytes.slice(0, random.pick([50_000, bytes.length])));
      return Promise.resolve(written.at(-1)!.length);
    },
    closeWrite: () => Promise.resolve(),
    close: () => {},
  };
  const lines = Array.from(
    { length: 100 },
    (_, at) => at + random.pick(["x", "é", "€", "😀"]).repeat(random.below(random.pick([10, 8000, 150_000]))),
  );
  await new Promise<void>((resolve, halt) => {
    const onChange = (): void => resolve();
    const channel = new LineChannel(socket, { lineBytesMax: 1024, readBytesMax: 1024, onChange, halt });
    for (const line of lines) channel.outbox.pushLine(line);
    channel.flush();
  });
  assert(Buffer.concat(written).equals(Buffer.from(`${lines.join("\n")}\n`)));
});
