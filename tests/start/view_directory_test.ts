/**
 * Tests of `src/start/view_directory.ts`: a data directory whose host name was typed in another case.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { directoryLike, findView } from "../../src/start/view_directory.ts";
import type { ViewStart } from "../../src/start/view_start.ts";
import { openLockedDisk } from "../../src/host/data_directory.ts";
import { BASE_FORMAT } from "../../src/protocol/format.ts";
import { openIdentity } from "../../src/storage/identity.ts";
import { MANIFEST } from "../../src/storage/manifest.ts";

type Env = Readonly<Record<string, string>>;

async function viewIn(data: string, env: Env): Promise<ViewStart> {
  const view = await findView(new Map(Object.entries(env)), data);
  assert(view.ok, JSON.stringify(view));
  return view.value;
}

/** Creates the files of a first start that matter here. */
async function begin(data: string, { config: { cluster }, id }: ViewStart): Promise<void> {
  const disk = await openLockedDisk(data);
  await openIdentity(disk, { cluster, id, format: BASE_FORMAT, entropy: { uint32: () => 7 } });
  disk.close();
  await Deno.writeTextFile(join(data, MANIFEST), "");
}

Deno.test("A replica keeps the id in its directory when its host name is typed in another case", async () => {
  const root = await Deno.makeTempDir();
  try {
    const [small, large] = ["node1:8080,node2:8080", "Node1:8080,Node2:8080"]
      .map((view): Env => ({ VIEW: view, IPPORT: view.split(",")[0]! }));
    for (const [index, [first, second]] of [[small!, large!], [large!, small!]].entries()) {
      const data = join(root, String(index));
      const begun = await viewIn(data, first!);
      await begin(data, begun);
      assertEquals(await viewIn(data, first!), begun);
      assertEquals(await viewIn(data, second!), begun);
    }
    const foreign = { IPPORT: "node3:8080" };
    const { id } = await viewIn(join(root, "0"), foreign);
    assertEquals(id, "node3_08080", "the start reports the other owner");
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});

Deno.test("A directory whose name differs only in case is found, but the exact name wins", async () => {
  const root = await Deno.makeTempDir();
  const named = (name: string): string => join(root, name);
  try {
    assertEquals(await directoryLike(named("localhost_8080")), named("localhost_8080"));
    await Deno.mkdir(named("LocalHost_8080"));
    assertEquals(await directoryLike(named("localhost_8080")), named("LocalHost_8080"));
    assertEquals(await directoryLike(named("localhost_8081")), named("localhost_8081"));
    if (Deno.build.os !== "linux") return;
    await Deno.mkdir(named("localhost_8080"));
    assertEquals(await directoryLike(named("localhost_8080")), named("localhost_8080"));
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});
