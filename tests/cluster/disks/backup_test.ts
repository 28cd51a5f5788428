/** `backup`, `restore`, `export`, `import`, `count` and `delete --prefix` on real replicas. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { gunzipSync } from "node:zlib";
import { decodeText } from "../../../src/base/bytes.ts";
import { parseClusterConfig } from "../../../src/config/cluster.ts";
import { parse } from "smol-toml";
import { runInProcess } from "../../harness/command_line.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const KEYSPACES = {
  main: { keys: "text", replication: 3, default_level: "QUORUM" },
  carts: { keys: "text", siblings: true, replication: 3, default_level: "QUORUM" },
  ledger: { keys: "text", mode: "strong", replication: 3 },
};

/** Runs a command line that must end with this exit code, and returns all that it has printed. */
async function run(cluster: LocalCluster, line: string, exit = 0): Promise<string> {
  const { stdout, stderr } = await cluster.expectExit(line, exit);
  return stdout + stderr;
}

/** Repeats a command until it prints these words. Its short timeout may pass before the live replicas answer. */
async function runUntilItSays(
  cluster: LocalCluster,
  line: string,
  exit: number,
  words: string,
): Promise<void> {
  await eventually(async () => {
    assertStringIncludes(await run(cluster, line, exit), words);
    return true;
  }, { withinMs: 60_000, what: `${line} says "${words}"` });
}

async function withDirectory(use: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-backup-" });
  await use(directory).finally(() => Deno.remove(directory, { recursive: true }));
}

clusterTest(
  "backup: a file brings keys back, to the same keyspaces and to new ones",
  { inProcess: true, replicas: 3, keyspaces: KEYSPACES, settings: PATIENT_PEERS },
  (cluster) =>
    withDirectory(async (directory) => {
      const [file, csv] = [`${directory}/b.gz`, `${directory}/a.csv`];
      await Deno.writeTextFile(csv, "key;value\nuser:2;=1\nuser:1;one\nz;last\n");
      for (const name of ["main", "ledger"]) await run(cluster, `import ${csv} --keyspace ${name}`);
      for (
        const line of ["put t x --ttl 1h", "put c 1 --keyspace carts", "put c 2 --keyspace carts"]
      ) await run(cluster, line);
      assertStringIncludes(await run(cluster, `backup ${csv}`, 2), "is no backup");
      await run(cluster, `backup ${file}`);
      await Deno.copyFile(file, `${directory}/b`);
      assertStringIncludes(await run(cluster, `export ${directory}/b`, 2), "this file is a backup");
      for (
        const [expires_ms, problem] of [[1_900_000_000, "milliseconds"], [1e12, "all have expired"]] as const
      ) {
        await Deno.writeTextFile(`${directory}/old`, JSON.stringify({ key: "a", value: "1", expires_ms }));
        assertStringIncludes(await run(cluster, `import ${directory}/old --replace`, 2), problem);
      }
      await Deno.writeTextFile(`${directory}/line`, '{"keyspace":"ledger","key":"z","value":"1"}');
      assertStringIncludes(await run(cluster, `import ${directory}/line`, 2), "--keyspace ledger");
      assertStringIncludes(await run(cluster, `import ${csv} --prefix z --dry-run`), "2 rows skipped");
      assertStringIncludes(await run(cluster, `restore ${file} --prefix user* --replace`, 2), "no pattern");
      assertStringIncludes(
        decodeText(gunzipSync(await Deno.readFile(file))),
        '{"keyspace":"ledger","key":"z","value":"last"}\n',
      );
      const { keyspaces } = JSON.parse(await run(cluster, `backup verify ${file} --json`));
      assertEquals(keyspaces.map(({ keys }: { keys: number }) => keys), [4, 1, 3]);
      assertStringIncludes(await run(cluster, `restore ${file}`), "main: 0 written");

      assertStringIncludes(
        await run(cluster, "delete --prefix user:", 2),
        "2 keys of main with the prefix user: without a question",
      );
      for (const line of ["delete --prefix user: --yes", "put z changed", "put extra 1"]) {
        await run(cluster, line);
      }
      assertEquals(JSON.parse(await run(cluster, "count --json")).count, 3);
      assertStringIncludes(await run(cluster, `restore ${file}`, 2), "main has keys; add --merge");
      assertStringIncludes(
        await run(cluster, `restore ${file} --dry-run`),
        "main: 2 new, 1 changed, 1 equal, 1 surplus",
      );
      assertStringIncludes(
        await run(cluster, `restore ${file} --prefix user: --keyspace main`),
        "main: 2 written",
      );
      assertStringIncludes(await run(cluster, `restore ${file} --replace`), "main: 4 written, 1 deleted");
      assertStringIncludes(
        await run(cluster, `restore ${file} --keyspace main --into ledger`, 2),
        "ledger in the cluster is strong text",
      );
      await run(cluster, `restore ${file} --keyspace carts --into copy`);
      for (const name of ["carts", "copy"]) {
        assertStringIncludes(
          await run(cluster, `export --keyspace ${name}`),
          '{"key":"c","siblings":[{"value":"2"},{"value":"1"}]}\n',
        );
      }
      assertStringIncludes(await run(cluster, `export ${csv} --keyspace carts`, 2), "has 2 siblings");
      assertStringIncludes(await run(cluster, "export --format json", 2), "has an expiry time");
      assertStringIncludes(await run(cluster, "export --format csv"), ",expires_ms\r\nt,x,1");
      assertStringIncludes(await run(cluster, "export --drop-expiry", 2), "ndjson keeps");
      await run(cluster, `export ${csv} --drop-expiry`);
      assertStringIncludes(await Deno.readTextFile(csv), "t,x\r\nuser:1,one\r\nuser:2,'=1\r\nz,last\r\n");

      const init = await runInProcess(
        ["client", "init", "--stdout", "--replicas", "2", "--from", file],
        "",
        {},
      );
      const config = parseClusterConfig(parse(init.stdout));
      assert(config.ok);
      assertEquals(
        [...config.value.keyspaces.values()].map(({ name, replication }) => `${name} ${replication}`),
        ["main 2", "carts 2", "ledger 2"],
      );
    }),
);

clusterTest(
  "backup: no file is written if another cluster takes the addresses meanwhile",
  { inProcess: true, replicas: 2, keyspaces: { main: { keys: "text" } }, settings: PATIENT_PEERS },
  (cluster) =>
    withDirectory(async (directory) => {
      await run(cluster, "put a 1 ALL");
      await cluster.stop("r2");
      const backup = run(cluster, `backup ${directory}/b.gz --timeout 1m`, 5);
      await eventually(() => [...Deno.readDirSync(directory)].length > 0, {
        withinMs: 20_000,
        what: "the backup waits for r2",
      });
      await cluster.stop("r1");
      for (const id of cluster.ids) await Deno.remove(cluster.dataDirectory(id), { recursive: true });
      await cluster.startAll();
      assertStringIncludes(await backup, "new data directories");
      assertEquals([...Deno.readDirSync(directory)], []);
    }),
);

clusterTest(
  "restore: status warns after a failure, and the same command completes the work",
  { inProcess: true, replicas: 3, keyspaces: KEYSPACES, settings: PATIENT_PEERS },
  (cluster) =>
    withDirectory(async (directory) => {
      const file = `${directory}/b.gz`;
      for (const line of ["put a 1", "put c 1 --keyspace carts", `backup ${file}`]) await run(cluster, line);
      for (const line of ["delete a ALL", "delete --prefix c --keyspace carts --yes"]) {
        await run(cluster, line);
      }
      await cluster.stop("r3");
      await runUntilItSays(cluster, `backup ${file} --timeout 500ms`, 5, "bring the replicas back");
      // Only the siblings of carts need r3.
      await runUntilItSays(cluster, `restore ${file} --timeout 1s`, 6, "run the same command again");
      await runUntilItSays(cluster, "status", 0, "the restore of main, carts, ledger is incomplete");
      await cluster.start("r3");
      await cluster.waitUp();
      await run(cluster, `restore ${file} --keyspace main --prefix a --merge`);
      assertStringIncludes(
        await run(cluster, `backup ${file} --replace`, 5),
        "main was read while its restore was incomplete",
      );
      assertStringIncludes(await run(cluster, "export", 5), "the restore of main is incomplete");
      await run(cluster, `backup ${file}.2 --allow-doubt`);
      assertStringIncludes(await run(cluster, `restore ${file}.2 --replace`, 2), "add --allow-doubt");
      assertStringIncludes(await run(cluster, `restore ${file}`), "main: 1 written\ncarts: 1 written");
      assert(!(await run(cluster, "status")).includes("incomplete"));
      await run(cluster, "export");
    }),
);
