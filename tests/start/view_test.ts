/** Tests of `src/start/view.ts`. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { findStart } from "../../src/start/find_cluster.ts";
import { siteAt } from "../../src/start/site.ts";
import { openView, VIEW_FILE } from "../../src/start/view.ts";
import { parseView } from "../../src/start/view_start.ts";
import { openLockedDisk } from "../../src/host/data_directory.ts";
import { runningConfig, startOf } from "../../src/replica/configuration/configuration_start.ts";
import { BASE_FORMAT } from "../../src/protocol/format.ts";
import { openIdentity } from "../../src/storage/identity.ts";
import { MANIFEST } from "../../src/storage/manifest.ts";

const [A, B, C] = ["127.0.0.1:81", "127.0.0.1:82", "127.0.0.1:83"] as const;

function open(data: string, env: Readonly<Record<string, string>> = {}): ReturnType<typeof openView> {
  const options = { data, secret: undefined, onLeft: () => {} };
  return openView(new Map(Object.entries({ VIEW: A, IPPORT: A, ...env })), options);
}

Deno.test("The members that an earlier release has stored count until VIEW changes, and are checked", async () => {
  const data = await Deno.makeTempDir({ prefix: "quartet-view-" });
  const ports = async (env = {}): Promise<unknown> => {
    const opened = await open(data, env);
    if (!opened.ok) return opened.failure;
    const start = await findStart({
      ...opened.value,
      site: siteAt(data),
      isRebuilt: false,
      onWait: () => {},
    });
    assert(start.ok);
    return runningConfig(start.value).members.map(({ http }) => http!.port);
  };
  const path = join(data, VIEW_FILE);
  const store = (members: readonly unknown[]): Promise<void> => {
    const configured = JSON.stringify({ at_ms: 0, members: [A] });
    return Deno.writeTextFile(path, JSON.stringify({ configured, view: { at_ms: 7, members } }));
  };
  await store([A, B]);
  assertEquals([await ports(), await ports({ VIEW: `${A},${C}` })], [[81, 82], [81, 83]]);
  await store([7]);
  assertEquals(await ports(), `${path} is damaged; remove it to start with the members in VIEW`);
  await Deno.remove(data, { recursive: true });
});

Deno.test("A removed member goes on alone under its id, however its host name is typed", async () => {
  for (const address of ["node1:81", "Node1:81"]) {
    const data = await Deno.makeTempDir({ prefix: "quartet-view-" });
    const opened = await open(data, { VIEW: `${address},${B}`, IPPORT: address });
    assert(opened.ok);
    const { members } = runningConfig(await opened.value.afterLeaving!(opened.value.file));
    assertEquals(members.map(({ id }) => id), [opened.value.id]);
    await Deno.remove(data, { recursive: true });
  }
});

Deno.test("A replica starts though its process ended while it moved its old data away", async () => {
  const { rename } = Deno;
  for (let crashAt = 1; crashAt <= 4; crashAt++) {
    const data = await Deno.makeTempDir({ prefix: "quartet-view-" });
    const start = async (): Promise<() => Promise<unknown>> => {
      const opened = await open(data);
      assert(opened.ok, JSON.stringify(opened));
      const { id, file, afterLeaving } = opened.value;
      const disk = await openLockedDisk(data);
      const who = { cluster: file.cluster, id, format: BASE_FORMAT, entropy: { uint32: () => 7 } };
      await openIdentity(disk, who).finally(() => disk.close());
      return () => afterLeaving!(file);
    };
    const leave = await start();
    await Deno.writeTextFile(join(data, MANIFEST), "");
    let count = 0;
    Deno.rename = async (from, to) => {
      if (++count >= crashAt) throw new Error("the process has ended");
      await rename(from, to);
    };
    try {
      await assertRejects(leave, Error, "the process has ended");
    } finally {
      Deno.rename = rename;
    }
    await start();
    const names = (await Array.fromAsync(Deno.readDir(data))).map(({ name }) => name);
    assertEquals(names.includes(MANIFEST), crashAt === 1, `crash at rename ${crashAt}`);
    await Deno.remove(data, { recursive: true });
  }
});

Deno.test("Without a secret, QUARTET_FAULTS ends when the cluster gets a member beyond loopback", () => {
  const own = parseView(new Map([["IPPORT", A], ["QUARTET_FAULTS", "true"]]));
  assert(own.ok);
  const allowsFaults = (other: string, secret?: string): boolean => {
    const grown = parseView(new Map([["IPPORT", A], ["VIEW", `${A},${other}`]]));
    assert(grown.ok);
    const start = startOf({
      id: own.value.id,
      file: { ...own.value.config, secret },
      stored: undefined,
      isNew: true,
      joined: { number: 1, value: { content: grown.value.config.content } },
    });
    assert(start.ok);
    return runningConfig(start.value).faults;
  };
  assert(allowsFaults(B));
  assert(!allowsFaults("192.0.2.1:81"));
  assert(allowsFaults("192.0.2.1:81", "sixteen characters"));
});
