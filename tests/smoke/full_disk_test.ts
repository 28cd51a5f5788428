/** The disk of a replica, and new cluster files, on a real file system that is full. Mounting one needs root. @module */
import { assert, assertEquals, assertMatch, assertNotEquals, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { LOCAL_FILE } from "../../src/cli/cluster/default_file.ts";
import { DenoDisk } from "../../src/host/deno_disk.ts";
import { DiskFullError } from "../../src/ports.ts";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { unless, whyNoMount } from "../harness/abilities.ts";
import { binaryUnderTest } from "../harness/processes.ts";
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

for (
  const [command, file] of [["client init", "cluster.toml"], ["replica --local 1 -d", LOCAL_FILE]] as const
) {
  Deno.test({
    ...unless(
      await whyNoMount(),
      `On a full disk, ${command} leaves no cluster file that would block a later start`,
    ),
    fn: async () => {
      await using small = await SmallDisk.mount(4096);
      await Deno.writeFile(join(small.directory, "ballast"), new Uint8Array(4096));
      const [program, args] = quartetCommand(binaryUnderTest(), command.split(" "));
      const { code, stderr } = await new Deno.Command(program, { args: [...args], cwd: small.directory })
        .output();
      assertThrows(() => Deno.statSync(join(small.directory, file)), Deno.errors.NotFound);
      assertNotEquals(code, 0);
      assertMatch(new TextDecoder().decode(stderr), /cluster\.toml cannot be written: .*[Nn]o space/);
    },
  });
}
