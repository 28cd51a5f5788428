/** Backups and restores when something is missing, stale or too large. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { gunzipSync, gzipSync } from "node:zlib";
import { parse } from "smol-toml";
import type { BackupEntry } from "../../../src/backup/entry.ts";
import { BackupWriter } from "../../../src/backup/files/backup_file.ts";
import { Draft } from "../../../src/backup/files/draft.ts";
import type { Reading } from "../../../src/backup/read.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { runInProcess } from "../../harness/command_line.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";

const KEYSPACES = {
  main: { keys: "text" },
  carts: { keys: "text", siblings: true, siblings_max: 2 },
  ledger: { keys: "text", mode: "strong" },
};

/** Runs a command line, which must end with this exit code and print this text. `@` is a directory for files. */
type Run = (line: string, text?: string, exit?: number) => Promise<string>;

function guardTest(name: string, test: (run: Run, at: string, cluster: LocalCluster) => Promise<void>): void {
  const setup = { inProcess: true, replicas: 1, keyspaces: KEYSPACES, top: { secret: generateSecret() } };
  clusterTest(name, setup, async (cluster) => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-backup-" });
    const run: Run = async (line, text = "", exit = 0) => {
      const words = line.split(" ").map((word) => word.replace("@", directory));
      const { code, stdout, stderr } = await runInProcess(
        ["client", "--config", cluster.config, ...words],
        "",
        {},
      );
      assertEquals(code, exit, `${line}: ${stdout}${stderr}`);
      assertStringIncludes(stdout + stderr, text);
      return stdout.trim();
    };
    await test(run, directory, cluster).finally(() => Deno.remove(directory, { recursive: true }));
  });
}

/** Writes a backup of five replicas with TLS, in which each keyspace has the same keys. */
async function writeBackup(
  path: string,
  readings: Record<string, Reading>,
  keys: Record<string, string[]>,
  { createdMs = Date.now(), written_ms, times = {} }: {
    createdMs?: number;
    written_ms?: number;
    times?: Record<string, number>;
  } = {},
): Promise<void> {
  using draft = Draft.for(path);
  const replica = [1, 2, 3, 4, 5].map((at) => ({ id: `r${at}`, address: `127.0.0.1:${at}` }));
  const configuration = {
    cluster: "lab",
    default_keyspace: "main",
    replica,
    keyspace: KEYSPACES,
    settings: { tls: "required" },
  };
  const writer = new BackupWriter(draft, {
    created: new Date(createdMs).toISOString(),
    version: "0",
    configuration,
  });
  const entries = Object.entries(keys).map(([key, texts]): BackupEntry => ({
    key,
    values: texts.map((value) => ({ value })),
    written_ms: times[key] ?? written_ms,
  }));
  for (const [name, reading] of Object.entries(readings)) {
    await writer.add(name, (sink) => {
      sink.add(entries);
      return Promise.resolve(reading);
    }, { hasTimes: true });
  }
  writer.end();
  await draft.publish();
}

guardTest("backup: the command and the file say what is left out", async (run, at, { places: [place] }) => {
  const env = { QUARTET_TOKEN: await run("token create nightly --read main") };
  const { stderr } = await runInProcess(
    ["client", "--connect", `${place!.host}:${place!.port}`, "backup", `${at}/b`],
    "",
    env,
  );
  assertStringIncludes(stderr, "the token cannot read 2 keyspaces");
  for (const verb of ["backup verify --allow-doubt", "restore --allow-doubt"]) {
    await run(`${verb} @/b.new-1`, "left out: 2 keyspaces");
  }
  await run("backup @/b --keyspace main", "left out: carts, ledger");
});

clusterTest(
  "restore creates a keyspace whose backup says leader_lease = false",
  {
    inProcess: true,
    replicas: 1,
    keyspaces: { main: { keys: "text", mode: "strong", leader_lease: false } },
  },
  async ({ config }) => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-backup-" });
    const run = async (...words: string[]): Promise<string> => {
      const { code, stdout, stderr } = await runInProcess(["client", "--config", config, ...words], "", {});
      assertEquals(code, 0, stderr);
      return stdout.trim();
    };
    try {
      await run("put", "k", "v");
      await run("backup", `${directory}/b`);
      await run("restore", `${directory}/b`, "--keyspace", "main", "--into", "copy");
      assertEquals(await run("get", "k", "--keyspace", "copy"), "v");
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);

guardTest("import: a refused object names the rows that it wraps", async (run, at) => {
  Deno.writeTextFileSync(`${at}/page.json`, '{"next":null,"results":[{"id":1},{"id":2}]}');
  await run("import @/page.json", "jq '.results' FILE", 2);
});

guardTest("export: a file that has much more is kept", async (run) => {
  for (const line of ["put a 1", "export @/e.csv", "delete a"]) await run(line);
  await run("export @/e.csv", "--replace", 2);
  for (const line of ["export @/e.csv --replace", "export @/e.csv"]) await run(line);
});

/** The values in each backup of a directory, by the name of its file. */
function valuesIn(directory: string): Record<string, string> {
  return Object.fromEntries([...Deno.readDirSync(directory)].map(({ name }) => {
    const text = gunzipSync(Deno.readFileSync(`${directory}/${name}`)).toString();
    return [name, [...text.matchAll(/"value":"(\w+)"/g)].map(([, value]) => value).join(" ")];
  }));
}

guardTest(
  "backup: after a keyspace has shrunk, the new file takes the name and the old one is kept",
  async (run, at) => {
    const fillAndDrain = async (keyspace: string, value: string): Promise<void> => {
      const where = `--keyspace ${keyspace}`;
      for (const line of [`put a ${value} ${where}`, "backup @/b", `delete a ${where}`]) await run(line);
      await run("backup @/b", "b.kept-");
      await run("backup @/b");
    };
    for (const line of ["put a 1 --ttl 1h", "backup @/b", "delete a", "backup @/b"]) await run(line);
    assertEquals(valuesIn(at), { b: "" });
    await fillAndDrain("ledger", "job1");
    await fillAndDrain("main", "precious");
    for (const job of ["job2", "job3", "job4"]) await fillAndDrain("ledger", job);
    assertEquals(valuesIn(at), { b: "", "b.kept-1": "job1", "b.kept-2": "precious", "b.kept-5": "job4" });
  },
);

guardTest(
  "backup: if a keyspace is left out, the old file keeps its name and the new one is saved too",
  async (run, at) => {
    for (const line of ["put a old", "put a other --keyspace ledger", "backup @/b"]) await run(line);
    for (const line of ["put a v1", "put a v2", "put a v3", "delete a", "count"]) {
      await run(line);
      await run("backup @/b --keyspace main", "b.new-", 2);
    }
    const saved = { "b.new-1": "v1", "b.new-3": "v3", "b.new-5": "" };
    assertEquals(valuesIn(at), { b: "old other", ...saved });
    await run("backup @/b --keyspace main --replace");
    assertEquals(valuesIn(at), { b: "", ...saved });
  },
);

guardTest("backup: the backup of another cluster is kept, although it is no larger", async (run, at) => {
  await writeBackup(`${at}/b`, { main: {} }, { a: ["other"] });
  for (const line of ["put a own", "backup @/b", "backup @/b"]) await run(line);
  assertEquals(valuesIn(at), { b: "own", "b.kept-1": "other" });

  await writeBackup(`${at}/b`, { main: {} }, { a: ["unwanted"] });
  await run("backup @/b --replace");
  assertEquals(valuesIn(at), { b: "own", "b.kept-1": "other" });
});

guardTest("backup: a damaged file is kept, and takes the place of no intact one", async (run, at) => {
  for (const name of ["b.kept-1", "b.kept-2"]) {
    await writeBackup(`${at}/${name}`, { main: {} }, { a: ["good"] });
  }
  const text = gunzipSync(Deno.readFileSync(`${at}/b.kept-1`)).toString();
  Deno.writeFileSync(`${at}/b`, gzipSync(text.replace("good", "flipped")));
  assertStringIncludes(JSON.parse(await run("backup @/b --json")).kept_file, "b.kept-3");
  assertEquals(valuesIn(at), { b: "", "b.kept-1": "good", "b.kept-2": "good", "b.kept-3": "flipped" });
});

guardTest("restore: --since writes only what is newer than another backup", async (run, at) => {
  for (const index of [1, 2, 3]) {
    await writeBackup(`${at}/${index}`, { ledger: { index, doubt: "is one copy" } }, { a: [`v${index}`] });
  }
  await run("restore @/2 --merge", "may be older");
  await run("restore @/1 --merge --since @/2", "ledger: 0 written");
  await run("restore @/3 --merge --since @/2", "ledger: 1 written");
  for (
    const line of [
      "put a old",
      "backup @/last",
      "put b new",
      "backup @/rest --allow-doubt",
      "put a new",
      "delete b",
    ]
  ) await run(line);
  await run("restore @/rest --merge --since @/last", "main: 1 written");
  assertEquals([await run("get a"), await run("get b")], ["new", "new"]);
  await run("restore @/last --merge --since @/rest", "does not record", 2);
});

guardTest("restore: --since leaves the unchanged keys of a strong keyspace alone", async (run, at) => {
  await writeBackup(`${at}/last`, { ledger: { index: 5 } }, { a: ["1"], b: ["1"], c: ["1"] });
  await writeBackup(`${at}/left`, { ledger: { index: 9 } }, { a: ["1"], c: ["2"], d: ["2"] });
  await run("put a newest --keyspace ledger");
  await run("restore @/left --merge --since @/last", "ledger: 2 written");
  assertEquals(await run("get a --keyspace ledger"), "newest");
  assertEquals(await run("get c --keyspace ledger"), "2");
});

guardTest("restore: --since does not trust the index of a log that has begun again", async (run, at) => {
  const doubt = "is one copy";
  const yesterdayMs = Date.now() - 86_400_000;
  await writeBackup(`${at}/old`, { ledger: { index: 900 } }, { a: ["1"] }, { createdMs: yesterdayMs });
  await writeBackup(
    `${at}/stale`,
    { ledger: { index: 900, doubt } },
    { a: ["1"] },
    { written_ms: yesterdayMs },
  );
  await writeBackup(`${at}/new`, { ledger: { index: 5 } }, { a: ["2"] }, { written_ms: Date.now() });
  await writeBackup(`${at}/left`, { ledger: { index: 5, doubt } }, { a: ["2"] }, { written_ms: Date.now() });
  for (const name of ["new", "left"]) {
    await run(`restore @/${name} --merge --since @/old`, "ledger: 1 written");
  }
  // After --accept-loss, a later backup without doubt may have older values.
  await writeBackup(`${at}/back`, { ledger: { index: 5 } }, { a: ["0"] }, { written_ms: yesterdayMs - 1000 });
  await run("restore @/back --merge --since @/old", "ledger: 0 written");
  for (const name of ["old", "stale"]) {
    await run(`restore @/${name} --merge --since @/new`, "ledger: 0 written");
  }
});

guardTest(
  "restore: --since compares two logs by the times of their keys, and refuses if it has none",
  async (run, at) => {
    const nowMs = Date.now();
    const keys = { a: ["1"], b: ["2"] };
    await writeBackup(`${at}/last`, { ledger: { index: 20 } }, { a: ["1"] }, { createdMs: nowMs - 5000 });
    await writeBackup(
      `${at}/stopped`,
      { ledger: { index: 20, doubt: "is one copy" } },
      { a: ["1"] },
      { written_ms: nowMs - 5000 },
    );
    for (const index of [3, 20]) {
      await writeBackup(`${at}/left`, { ledger: { index } }, keys, { written_ms: nowMs - 1000 });
      await run("restore @/left --merge --since @/last", "ledger: 1 written");
      await run("restore @/left --merge --since @/stopped", "ledger: 1 written");
      await writeBackup(`${at}/left`, { ledger: { index } }, keys);
      await run("restore @/left --merge --since @/last", "make it again with --allow-doubt", 2);
    }
    await writeBackup(`${at}/same`, { ledger: { index: 3 } }, { a: ["1"] });
    await run("restore @/same --merge --since @/last", "ledger: 0 written");
  },
);

guardTest("restore: --since takes nothing from an earlier state of the same log", async (run, at) => {
  const nowMs = Date.now();
  const doubt = "is one copy";
  const times = { a: nowMs - 9000, b: nowMs - 3000 };
  await writeBackup(`${at}/left`, { ledger: { index: 4, doubt } }, { a: ["1"], b: ["1"] }, { times });
  // The next entry of the log has deleted b, which leaves no time in a backup.
  await writeBackup(`${at}/deleted`, { ledger: { index: 5, doubt } }, { a: ["1"] }, { times });
  // This backup began before the first write of b, and took its snapshot after the second.
  await writeBackup(
    `${at}/slow`,
    { ledger: { index: 5 } },
    { a: ["1"], b: ["2"] },
    { createdMs: nowMs - 5000 },
  );
  for (const name of ["deleted", "slow"]) {
    await run(`restore @/left --merge --since @/${name}`, "ledger: 0 written");
  }
  // --accept-loss has given up the write of c, so b is in another log.
  await writeBackup(
    `${at}/lost`,
    { ledger: { index: 5, doubt } },
    { a: ["1"], c: ["1"] },
    { times: { ...times, c: nowMs - 7000 } },
  );
  await run("restore @/left --merge --since @/lost", "ledger: 1 written");
});

guardTest("restore: a move that waits for a member is no obstacle", async (run, _at, cluster) => {
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = silent.addr;
  void (async () => {
    for await (const connection of silent) connection.close();
  })();
  for (const line of ["put a 1", "backup @/b --keyspace main", "delete a"]) await run(line);
  const table = `\n[[replica]]\nid = "r2"\naddress = "127.0.0.1:${port}"\n`;
  await Deno.writeTextFile(cluster.config, table, { append: true });
  await run(`member add r2 127.0.0.1:${port} --yes --timeout 500ms`, "", 6);
  await run("restore @/b --merge", "main: 1 written");
  await run("restore @/b --into copy", "copy: 1 written");
  await run("restore --cancel", "no restore is incomplete");
});

guardTest("restore: a key with too many siblings does not hold up the others", async (run, at) => {
  await writeBackup(`${at}/b`, { carts: {} }, { a: ["1", "2", "3"], b: ["4"] });
  await run("put a kept --keyspace carts");
  await run("restore @/b --replace", "setting carts.siblings_max 3", 6);
  assertEquals([await run("get a --keyspace carts"), await run("get b --keyspace carts")], ["kept", "4"]);
  for (const count of [3, 2]) {
    await run(`setting carts.siblings_max ${count}`);
    await run("restore @/b --replace");
  }
});

Deno.test("init --from keeps TLS and the number of copies, or says that it does not", async () => {
  const path = await Deno.makeTempFile();
  await using _file = { [Symbol.asyncDispose]: () => Deno.remove(path) };
  await writeBackup(path, {}, {});
  const init = (...more: string[]) =>
    runInProcess(["client", "init", "--stdout", "--from", path, ...more], "", {});
  const { replica, settings, secret } = parse((await init()).stdout);
  assertEquals([(replica as object[]).length, { ...settings as object }], [5, { tls: "required" }]);
  assert(secret);
  assertStringIncludes((await init("--replicas", "3")).stderr, "main gets 3 of its 5 copies");
});

guardTest("backup: a missing directory is not called a full disk", async (run) => {
  assert(!(await run("backup @/none/b --json", "create the directory", 74)).includes("disk_full"));
});
