/**
 * Every file that a start or a destructive command reads, with each way in which it can be unusable. Only a missing
 * file counts as absent, and a refusal leaves all files as they were.
 * @module
 */
import { cpSync } from "node:fs";
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { basename, dirname, join } from "@std/path";
import { BackupWriter, verifyBackup } from "../../src/backup/files/backup_file.ts";
import { Draft } from "../../src/backup/files/draft.ts";
import { setAside as keepBackup } from "../../src/backup/files/replacement.ts";
import { type ByteString, encodeText } from "../../src/base/bytes.ts";
import { clean, type ClusterSetup, createDataDirectory } from "../../src/cli/local/data_directory.ts";
import { isBackup } from "../../src/cli/verbs/backup/backup.ts";
import { openInput, replacedBytes } from "../../src/cli/verbs/backup/job_files.ts";
import { readConfigFile } from "../../src/config/file/config_file.ts";
import { openLockedDisk } from "../../src/host/data_directory.ts";
import { describeHalt } from "../../src/host/process.ts";
import { UnreadableError } from "../../src/host/unreadable.ts";
import { dataKey, KEYS_KEY } from "../../src/placement/store_keys.ts";
import { encodeStored } from "../../src/replica/configuration/stored.ts";
import type { Consents } from "../../src/start/consent.ts";
import { requirePrivateSecret } from "../../src/start/private_secret.ts";
import { finishEmptying, setAside } from "../../src/start/set_aside.ts";
import { siteAt } from "../../src/start/site.ts";
import { prepareStart } from "../../src/start/start.ts";
import { openView } from "../../src/start/view.ts";
import { StoredDirectory } from "../cli/replica/stored_directory.ts";
import { FILE_FAULTS, type FileFault, spoil, type Timing } from "../harness/file_faults.ts";
import { imitate } from "../harness/imitated_system.ts";
import { configOf } from "../harness/replica_stage.ts";

/** A command in the directory `root`. It says what it has done, or throws its refusal. */
type Command = (root: string) => Promise<string>;

/** The outcomes for: missing, empty, denied, EIO on opening, EIO on reading. */
type Row = readonly [string, string, string, string, string];

const CONTENT = { cluster: "lab", replica: [{ id: "r1", address: "127.0.0.1:1" }], keyspace: { main: {} } };
const TOML = 'cluster = "lab"\n[[replica]]\nid = "r1"\naddress = "127.0.0.1:1"\n[keyspace.main]\n';
const CONFIGURATION = "data/r1/configuration.json";
const RECORD = ".quartet/cluster.toml/local.json";
const SECRET = ".quartet/cluster.toml/secret";

/** A private local cluster of one replica. A command has created the keyspace `orders`, which has the only key. */
async function writeCluster(root: string): Promise<void> {
  await createDataDirectory(join(root, "data"), ["r1"]);
  await using stored = await StoredDirectory.write([[
    { key: KEYS_KEY, value: encodeText('{"main":"byte single","orders":"strong text"}') },
    { key: dataKey("orders", "k" as ByteString), value: encodeText("v") },
  ]], (_key, _old, value) => value);
  cpSync(stored.path, join(root, "data/r1"), { recursive: true });
  const keyspace = { main: {}, orders: { keys: "text", mode: "strong" } };
  const content = { ...CONTENT, default_keyspace: "main", keyspace };
  const vote = { chosen: { number: 1, value: { content } } };
  const consents = ["--rebuild"];
  Deno.writeFileSync(join(root, CONFIGURATION), encodeStored({ vote, file: CONTENT, consents }));
  write(root, { "cluster.toml": TOML, [RECORD]: '{"data":"data"}', [SECRET]: "sixteen characters" });
}

function write(root: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(root, name)), { recursive: true });
    Deno.writeTextFileSync(join(root, name), text, { mode: 0o600 });
  }
}

/** The steps of `quartet replica` before the store is opened. */
function start(flags: Partial<Consents> = {}): Command {
  return async (root) => {
    const [path, directory] = [join(root, "cluster.toml"), join(root, "data/r1")];
    const file = await readConfigFile(path);
    if (!file.ok) throw new Error("bad file");
    requirePrivateSecret(file.value, path);
    await finishEmptying(directory);
    let outcome = file.value.secret === undefined ? "starts open" : "starts";
    const starting = { id: "r1", file: file.value, site: siteAt(directory), onWait: () => {} };
    const prepared = await prepareStart(
      { ...starting, isRebuilt: false, acceptLoss: [], ...flags },
      {
        whileLocked: async (action) => {
          const disk = await openLockedDisk(directory);
          return await action(disk).finally(() => disk.close());
        },
        tryAddresses: () => undefined,
        setAside: () => setAside(directory).then(() => void (outcome = "rebuilds")),
      },
    );
    if (!prepared.ok) throw new Error(prepared.failure.message);
    return outcome === "starts" && prepared.value.start.stored.vote.chosen.number === 0
      ? "starts anew"
      : outcome;
  };
}

async function startWithView(root: string): Promise<string> {
  const options = { data: join(root, "data"), secret: undefined, onLeft: () => {} };
  const opened = await openView(new Map([["PORT", "81"]]), options);
  if (!opened.ok) throw new Error(opened.failure);
  return "starts";
}

async function cleanAll(root: string): Promise<string> {
  const setup = {
    dataDirectory: join(root, "data"),
    configFile: join(root, "cluster.toml"),
    config: configOf({}),
  };
  // As on Windows, the locks tell what runs, so that no process is listed.
  using _system = imitate("windows");
  await clean(setup as ClusterSetup, []);
  return "removes";
}

/** The guards of `backup`, for a new backup without keys. */
async function backUp(root: string): Promise<string> {
  const path = join(root, "backup");
  if (await isBackup(path) === false) throw new Error("no backup");
  using draft = await draftOf(path, 0);
  using old = replacedBytes(path) > 0 ? await openInput(path) : undefined;
  return old && await keepBackup(old, draft, await verifyBackup(draft.file)) ? "keeps" : "replaces";
}

async function draftOf(path: string, keyCount: number): Promise<Draft> {
  const draft = Draft.for(path);
  const writer = new BackupWriter(draft, { created: "", version: "0", configuration: CONTENT });
  await writer.add("main", (sink) => {
    sink.add(Array.from({ length: keyCount }, (_, key) => ({ key, values: [{ value: "v" }] })));
    return Promise.resolve({});
  });
  writer.end();
  return draft;
}

async function writeBackup(root: string): Promise<void> {
  using draft = await draftOf(join(root, "backup"), 1);
  await draft.publish();
}

/** The guard of `export`. */
async function exportOver(root: string): Promise<string> {
  if (await isBackup(join(root, "backup"))) throw new Error("a backup");
  return "replaces";
}

/** The names and bytes of all files. */
function picture(path: string): unknown {
  if (Deno.statSync(path).isFile) return Deno.readFileSync(path).toHex();
  return Object.fromEntries([...Deno.readDirSync(path)].map(({ name }) => [name, picture(join(path, name))]));
}

/** A refusal in a few words. Those of a start for a file that cannot be read have their exit code. */
function refusalOf(cause: unknown): string {
  const { text, exitCode } = describeHalt(cause);
  if (exitCode === 64) assertMatch(text, /cannot be read: Permission denied.*chown -R/);
  if (exitCode === 5 || exitCode === 64) return `exit ${exitCode}`;
  return /cannot be (read|written|checked)|damaged|last copy|DiskError/.exec(text)?.[0] ?? text;
}

/** Runs commands on copies of a directory. */
class Ground implements Disposable {
  readonly #parent = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "quartet-test-" }));
  readonly original = join(this.#parent, "original");
  #count = 0;

  static async with(fill: (root: string) => Promise<void> | void): Promise<Ground> {
    const ground = new Ground();
    Deno.mkdirSync(ground.original);
    await fill(ground.original);
    return ground;
  }

  async outcome(command: Command, name: string, fault: FileFault, timing?: Timing): Promise<string> {
    const root = join(this.#parent, String(this.#count++));
    cpSync(this.original, root, { recursive: true });
    const isLasting = fault === "missing" || fault === "empty";
    if (isLasting) spoil(join(root, name), fault);
    const before = picture(root);
    try {
      using _fault = isLasting ? undefined : spoil(join(root, name), fault, timing);
      return await command(root);
    } catch (cause) {
      assertEquals(picture(root), before, `${name}, ${fault}: changed before ${cause}`);
      return refusalOf(cause);
    }
  }

  async check(command: Command, table: Readonly<Record<string, Row>>): Promise<void> {
    const found: Record<string, readonly string[]> = {};
    for (const name of Object.keys(table)) {
      found[name] = await Array.fromAsync(FILE_FAULTS, (fault) => this.outcome(command, name, fault));
    }
    assertEquals(found, table);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#parent, { recursive: true });
  }
}

const all = (outcome: string): Row => [outcome, outcome, outcome, outcome, outcome];

Deno.test("A start takes only a missing file for absent", async () => {
  using ground = await Ground.with(writeCluster);
  await ground.check(start(), {
    "cluster.toml": all("bad file"),
    [SECRET]: ["starts open", "bad file", "bad file", "bad file", "bad file"],
    [RECORD]: ["starts open", "damaged", "exit 64", "exit 5", "exit 5"],
    "data/r1": ["starts anew", "starts anew", "exit 64", "exit 5", "exit 5"],
    "data/r1/LOCK": ["starts", "starts", "DiskError", "DiskError", "starts"],
    [CONFIGURATION]: ["starts anew", "damaged", "exit 64", "exit 5", "exit 5"],
    // The store checks its own files when it is opened.
    "data/r1/identity": ["starts", "starts", "exit 64", "starts", "starts"],
  });
  assertEquals(await ground.outcome(start(), SECRET, "EIO on stat"), "exit 5");
});

Deno.test("A data directory that fails every call is said to be unreadable, with the exit code of a wrong flag", async () => {
  using ground = await Ground.with(writeCluster);
  const directory = join(ground.original, "data/r1");
  using _listing = spoil(directory, "EIO on opening");
  using _stat = spoil(directory, "EIO on stat");
  const { text, exitCode } = describeHalt(await assertRejects(() => start()(ground.original)));
  assertMatch(text, /^the data directory .* cannot be read: Input\/output error/);
  assertEquals(exitCode, 64);
});

Deno.test("A fault that passes at once neither drops the configuration or the secret, nor renews a flag", async () => {
  using ground = await Ground.with(writeCluster);
  const command = start({ acceptLoss: ["orders"] });
  for (const name of [RECORD, "data/r1", CONFIGURATION]) {
    assertEquals(
      await ground.outcome(command, name, "EIO on opening", (index) => index === 0),
      "exit 5",
      name,
    );
  }
});

Deno.test("A record that cannot be used stops no replica that has no secret to lose", async () => {
  using ground = await Ground.with(writeCluster);
  Deno.removeSync(join(ground.original, SECRET));
  await ground.check(start(), { [RECORD]: all("starts open") });
  assertEquals(await ground.outcome(start(), SECRET, "denied"), "starts open");
  write(ground.original, { [SECRET]: "sixteen characters" });
  if (Deno.build.os === "windows") return;
  const uid = Deno.uid()! + 1;
  using _otherAccount = imitate(Deno.build.os, { uid: () => uid });
  await ground.check(start(), { [RECORD]: all("starts open") });
});

Deno.test("A spent --rebuild never acts again, and a new one acts for damage and a failing disk", async () => {
  using ground = await Ground.with(writeCluster);
  const { name: table } = [...Deno.readDirSync(join(ground.original, "data/r1"))]
    .find(({ name }) => name.startsWith("table-"))!;
  // Opening the store then reports the damage.
  await ground.check(start({ isRebuilt: true }), {
    "data/r1/manifest": all("starts"),
    [`data/r1/${table}`]: all("starts"),
  });
  await ground.check(start({ isRebuilt: true }), {
    "data/r1/identity": ["starts", "starts", "exit 64", "starts", "starts"],
    "data/r1": ["starts anew", "rebuilds", "exit 64", "exit 5", "exit 5"],
  });
  await start()(ground.original);
  const rebuild = start({ isRebuilt: true, acceptLoss: ["main", "orders"] });
  await ground.check(rebuild, {
    [CONFIGURATION]: ["rebuilds", "rebuilds", "exit 64", "rebuilds", "rebuilds"],
    "data/r1/manifest": all("rebuilds"),
  });
  assertEquals(await ground.outcome(rebuild, CONFIGURATION, "EMFILE"), "exit 5");
});

Deno.test("Without its configuration, --rebuild still protects a keyspace that a command has created", async () => {
  using ground = await Ground.with(writeCluster);
  await ground.check(start({ isRebuilt: true }), {
    [CONFIGURATION]: ["last copy", "last copy", "exit 64", "last copy", "last copy"],
  });
});

Deno.test("A start without a cluster file takes only a missing file for absent", async () => {
  const view = JSON.stringify({ configured: "", view: { members: [] } });
  using ground = await Ground.with((root) => write(root, { "data/view.json": view }));
  await ground.check(startWithView, {
    "data/view.json": ["starts", "damaged", "exit 64", "exit 5", "exit 5"],
  });
  write(ground.original, { "data/old-incomplete/manifest": "" });
  await ground.check(startWithView, {
    "data/old-incomplete": ["starts", "starts", "exit 64", "exit 5", "exit 5"],
  });
});

Deno.test("clean removes nothing if it cannot tell whether the data is in use", async () => {
  using ground = await Ground.with((root) => write(root, { "data/r1/LOCK": "", "data/cluster.json": "{}" }));
  const [denied, failed] = [
    "PermissionDenied: Permission denied (os error 13)",
    "Input/output error (os error 5)",
  ];
  await ground.check(cleanAll, {
    "data": ["removes", "removes", denied, failed, failed],
    "data/cluster.json": ["removes", "removes", denied, failed, failed],
    "data/r1/LOCK": ["removes", "removes", "cannot be checked", "cannot be checked", "removes"],
  });
});

Deno.test("clean removes only the names that quartet makes", async () => {
  const users = ["r1.2026-01-31", "r1.2026-01-31T10-00-00.000Z.tar", "r1.bak", "r1.key", "r1.log.1", "r12"];
  const ours = ["r1/LOCK", "r1.log", "cluster.json", "cluster.json.new", "supervisor.lock", "supervisor.log"];
  using ground = await Ground.with(async (root) => {
    write(root, { "data/r1/LOCK": "" });
    assertMatch(basename(await setAside(join(root, "data/r1"))), /^r1\./);
    write(join(root, "data"), Object.fromEntries([...users, ...ours].map((name) => [name, ""])));
  });
  await cleanAll(ground.original);
  assertEquals([...Deno.readDirSync(join(ground.original, "data"))].map(({ name }) => name).sort(), users);
});

Deno.test("A user's .gitignore stays if the data directory cannot be checked for a moment", async () => {
  using ground = await Ground.with((root) => write(root, { "data/.gitignore": "mine" }));
  const create: Command = async (root) => {
    await createDataDirectory(join(root, "data"), ["r1"]);
    return Deno.readTextFileSync(join(root, "data/.gitignore"));
  };
  assertEquals(await ground.outcome(create, "data", "EIO on stat", (index) => index === 0), "mine");
});

Deno.test("backup and export replace no file that they cannot read", async () => {
  using ground = await Ground.with(writeBackup);
  for (const command of [backUp, exportOver]) {
    await ground.check(command, {
      backup: ["replaces", "replaces", "cannot be read", "cannot be read", "cannot be read"],
    });
    assertEquals(await ground.outcome(command, "backup", "EIO on stat"), "cannot be written");
    for (let failing = 0; failing < 8; failing++) {
      const outcome = await ground.outcome(command, "backup", "EIO on reading", (index) => index === failing);
      assert(["cannot be read", "keeps", "a backup"].includes(outcome), `read ${failing} fails: ${outcome}`);
    }
  }
});

Deno.test("The advice for a directory that cannot be seen names the one above it that can", async () => {
  using ground = await Ground.with(() => {});
  const denied = new Deno.errors.PermissionDenied("Permission denied (os error 13)");
  Object.assign(denied, { code: "EACCES" });
  const adviceFor = (directory: string): string =>
    new UnreadableError({ name: "it", directory, wayOut: "" }, denied).message;
  assertStringIncludes(adviceFor(ground.original), `the owner (chown -R USER ${ground.original}/)`);
  assertStringIncludes(
    adviceFor(join(ground.original, "hidden")),
    `access to ${ground.original} (if a start`,
  );
});
