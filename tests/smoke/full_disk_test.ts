/** `src/host/deno_disk.ts` on a real file system that is full. Mounting one needs root. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { DenoDisk } from "../../src/host/deno_disk.ts";
import { DiskFullError } from "../../src/ports.ts";
import { unless, whyNoMount } from "../harness/abilities.ts";
import { SmallDisk } from "../harness/small_disk.ts";

Deno.test({
  ...unless(
    await whyNoMount(),
    "a full disk is a DiskFullError, after a short write, and ends when there is room",
  ),
  fn: async () => {
    await using small = await SmallDisk.mount(64 * 1024);
    const disk = await DenoDisk.open(join(small.directory, "r1"));
    const file = await disk.open("log-1");
    const chunk = new Uint8Array(48 * 1024);
    assertEquals(file.write(chunk, 0), chunk.length);
    const count = file.write(chunk, chunk.length);
    assert(count > 0 && count < chunk.length, `${count} bytes were written`);
    assertThrows(() => file.write(chunk, chunk.length + count), DiskFullError);
    file.close();
    await disk.remove("log-1");
    const again = await disk.open("log-1");
    assertEquals(again.write(chunk, 0), chunk.length);
    again.close();
  },
});
