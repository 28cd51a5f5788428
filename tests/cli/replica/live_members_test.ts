/** Tests of `src/cli/replica/live_members.ts`. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { LiveMembers } from "../../../src/cli/replica/live_members.ts";
import type { Replaceable } from "../../../src/host/process.ts";
import { openLockedDisk } from "../../../src/host/data_directory.ts";
import { openIdentity } from "../../../src/storage/identity.ts";
import { MANIFEST } from "../../../src/storage/manifest.ts";

Deno.test("A replica starts though its process ended while it moved its old data away", {
  sanitizeOps: false,
  sanitizeResources: false,
}, async () => {
  const { rename } = Deno;
  for (let crashAt = 1; crashAt <= 4; crashAt++) {
    const data = await Deno.makeTempDir({ prefix: "quartet-live-" });
    const open = async (): Promise<LiveMembers> => {
      const live = await LiveMembers.open(new Map([["VIEW", "10.0.0.1:80"], ["IPPORT", "10.0.0.1:80"]]), {
        data,
        secret: undefined,
      });
      assert(live.ok, JSON.stringify(live));
      return live.value;
    };
    const start = async ({ start: { id, config: { cluster } } }: LiveMembers): Promise<void> => {
      const disk = await openLockedDisk(data);
      await openIdentity(disk, { cluster, id, entropy: { uint32: () => 7 } }).finally(() => disk.close());
    };
    const live = await open();
    await start(live);
    await Deno.writeTextFile(join(data, MANIFEST), "");
    const process = {
      hold: () => Promise.resolve(),
      release: () => {},
      replace: async (_next: unknown, between: () => Promise<void>) => {
        await between();
        return { met: Promise.resolve() };
      },
    };
    live.begin(process as unknown as Replaceable);
    let count = 0;
    Deno.rename = async (from, to) => {
      if (++count >= crashAt) throw new Error("the process has ended");
      await rename(from, to);
    };
    try {
      const view = { members: ["10.0.0.1:80", "10.0.0.2:80"], at_ms: 7 };
      await assertRejects(() => live.accept({ view, isNew: true }), Error, "the process has ended");
    } finally {
      Deno.rename = rename;
    }
    await start(await open());
    const names = (await Array.fromAsync(Deno.readDir(data))).map(({ name }) => name);
    assertEquals(names.includes(MANIFEST), crashAt === 1, `crash at rename ${crashAt}`);
    await Deno.remove(data, { recursive: true });
  }
});
