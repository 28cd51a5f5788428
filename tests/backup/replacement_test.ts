/** Tests of `src/backup/files/replacement.ts`: which backups are kept when a new one has much less. @module */
import { assert, assertEquals } from "@std/assert";
import { basename } from "@std/path";
import { BackupWriter, verifyBackup } from "../../src/backup/files/backup_file.ts";
import { Draft } from "../../src/backup/files/draft.ts";
import { isSameCluster, type Provenance } from "../../src/backup/files/provenance.ts";
import {
  removeSuperseded,
  type SetAside,
  setAside,
  setAsideIfOtherCluster,
  setAsideIfUnknownCluster,
} from "../../src/backup/files/replacement.ts";
import type { Reading } from "../../src/backup/read.ts";

const DOUBT = { doubt: "is one copy" };
const CONFIGURATION = {
  cluster: "lab",
  replica: [{ id: "r1", address: "127.0.0.1:1" }],
  keyspace: { main: { keys: "text" } },
};

async function writeBackup(
  path: string,
  reading: Reading,
  keys: readonly string[],
  provenance?: Provenance,
): Promise<void> {
  using draft = Draft.for(path);
  const created = new Date().toISOString();
  const writer = new BackupWriter(draft, { created, version: "0", configuration: CONFIGURATION, provenance });
  await writer.add("main", (sink) => {
    sink.add(keys.map((key) => ({ key, values: [{ value: "v" }] })));
    return Promise.resolve(reading);
  }, { hasTimes: true });
  writer.end();
  await draft.publish();
}

/** Begins to replace the backup `b` with an empty one, and stops before the rename. */
async function beginReplacing(directory: string, reading: Reading): Promise<SetAside> {
  await writeBackup(`${directory}/next`, reading, []);
  using next = Deno.openSync(`${directory}/next`);
  using old = Deno.openSync(`${directory}/b`);
  using draft = Draft.for(`${directory}/b`);
  return (await setAside(old, draft, await verifyBackup(next)))!;
}

function directoryTest(name: string, test: (directory: string) => Promise<void>): void {
  Deno.test(name, async () => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-backup-" });
    await writeBackup(`${directory}/b`, {}, ["a"]);
    await test(directory).finally(() => Deno.remove(directory, { recursive: true }));
  });
}

directoryTest("A smaller backup with doubt does not take the name of the old one", async (directory) => {
  const { isAlarm, path } = await beginReplacing(directory, DOUBT);
  assert(isAlarm);
  assertEquals(basename(path), "b.new-1");
});

directoryTest("A backup that stops before the rename loses nothing", async (directory) => {
  const read = (name: string): Uint8Array => Deno.readFileSync(`${directory}/${name}`);
  const old = read("b");
  await beginReplacing(directory, {});
  assertEquals([read("b"), read("b.kept-1")], [old, old]);
  assertEquals(basename((await beginReplacing(directory, {})).path), "b.kept-2");
});

directoryTest("A kept backup with doubt supersedes no file without doubt", async (directory) => {
  const removedFor = async (reading: Reading): Promise<string[]> => {
    await writeBackup(`${directory}/b`, reading, ["a"]);
    return (await removeSuperseded(await beginReplacing(directory, {}))).map((path) => basename(path));
  };
  assertEquals([await removedFor({}), await removedFor({})], [[], []]);
  assertEquals(await removedFor(DOUBT), []);
  assertEquals(await removedFor({}), ["b.kept-2", "b.kept-3"]);
});

Deno.test("A local cluster stays the same when its folder is renamed, but a copy is another", () => {
  const head = (file: string, epoch = "a", account = "1000") => ({
    configuration: CONFIGURATION,
    provenance: { epochs: [epoch], local: { account, file } },
  });
  const [present, gone] = [import.meta.filename!, `${import.meta.filename}.gone`];
  assert(isSameCluster(head(gone), head(present)));
  assert(!isSameCluster(head(gone), head(present, "b")));
  assert(!isSameCluster(head(gone), head(present, "a", "1001")));
  assert(!isSameCluster(head(present), head("/copy/cluster.toml")));
});

Deno.test("Backups are of one cluster by its mark, identity or data directories, and old ones by its members", () => {
  const head = (provenance?: Provenance, changed = {}) => ({
    configuration: { ...CONFIGURATION, ...changed },
    provenance,
  });
  const [a, b] = [{ epochs: ["a"] }, { epochs: ["b"] }];
  const local = { account: "1000", file: "/one/cluster.toml" };
  const moved = { replica: [{ id: "r1", address: "127.0.0.1:2" }] };
  const cases = [
    [head(a), head({ epochs: ["b", "a"], identity: "x" }, moved), true],
    [head(a), head(b), false],
    [head({ ...a, identity: "x" }), head({ ...b, identity: "x" }), true],
    [head({ ...a, identity: "x" }), head({ ...a, identity: "y" }), false],
    [head({ ...a, local }), head({ ...b, local }, moved), true],
    [head(), head(a), true],
    [head(), head(a, moved), false],
    [head(), head(a, { cluster: "shop" }), false],
  ] as const;
  for (const [one, other, isSame] of cases) {
    assertEquals(
      [isSameCluster(one, other), isSameCluster(other, one)],
      [isSame, isSame],
      JSON.stringify([one, other]),
    );
  }
});

directoryTest(
  "A backup of another cluster neither takes the name of a file nor supersedes one",
  async (directory) => {
    await writeBackup(`${directory}/b`, {}, ["a"], { epochs: ["first"] });
    const backUp = async (epoch: string): Promise<string[]> => {
      await writeBackup(`${directory}/next`, {}, ["a"], { epochs: [epoch] });
      using next = Deno.openSync(`${directory}/next`);
      using old = Deno.openSync(`${directory}/b`);
      using draft = Draft.for(`${directory}/b`);
      draft.append(Deno.readFileSync(`${directory}/next`));
      const aside = await setAsideIfOtherCluster(old, draft, await verifyBackup(next));
      // As in the command, because Windows may refuse to replace a file that is open.
      old.close();
      await draft.publish();
      return [draft.target, ...aside ? await removeSuperseded(aside) : []].map((path) => basename(path));
    };
    assertEquals(await backUp("first"), ["b"]);
    assertEquals(
      [await backUp("x"), await backUp("y"), await backUp("z")],
      [["b.new-1"], ["b.new-2"], ["b.new-3"]],
    );
    assertEquals(await backUp("y"), ["b.new-4", "b.new-2"]);
  },
);

directoryTest("A backup that does not tell its cluster is kept, once", async (directory) => {
  const old = Deno.readFileSync(`${directory}/b`);
  await writeBackup(`${directory}/next`, {}, ["a"], { epochs: ["first"] });
  for (const expected of ["b.kept-1", undefined]) {
    using next = Deno.openSync(`${directory}/next`);
    using present = Deno.openSync(`${directory}/b`);
    using draft = Draft.for(`${directory}/b`);
    draft.append(Deno.readFileSync(`${directory}/next`));
    const aside = await setAsideIfUnknownCluster(present, draft, await verifyBackup(next));
    assertEquals(aside && basename(aside.path), expected);
    present.close();
    await draft.publish();
  }
  assertEquals(Deno.readFileSync(`${directory}/b.kept-1`), old);
});
