/** A backup that cannot read everything saves the rest beside the last good file, and fails. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { clusterTest, type LocalCluster, runQuartet } from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const KEYSPACES = { main: { keys: "text" }, ledger: { keys: "text", mode: "strong" } };

/** Runs a command line that must end with this exit code, and returns all that it has printed. */
async function run(cluster: LocalCluster, line: string, exit = 0): Promise<string> {
  const { stdout, stderr } = await cluster.expectExit(line, exit);
  return stdout + stderr;
}

/** The keyspaces of a backup that a failed run has saved, each with its number of keys. */
async function savedInDoubt(cluster: LocalCluster, path: string): Promise<string[]> {
  // `backup verify` succeeds only with the flag that `restore` needs for the file too.
  assertStringIncludes(await run(cluster, `backup verify ${path}`, 2), "--allow-doubt");
  assertStringIncludes(await run(cluster, `backup verify ${path} --allow-doubt`), "intact, but in doubt");
  const { ok, in_doubt, keyspaces } = JSON.parse(await run(cluster, `backup verify ${path} --json`, 2));
  assertEquals({ ok, in_doubt }, { ok: false, in_doubt: true });
  return keyspaces.map(({ name, keys }: { name: string; keys: number }) => `${name} ${keys}`);
}

function exists(cluster: LocalCluster, file: string): boolean {
  return [...Deno.readDirSync(cluster.directory)].some(({ name }) => name === file);
}

clusterTest("backup: while a replica is down, the others' keys are saved beside the last good file", {
  inProcess: true,
  replicas: 3,
  keyspaces: KEYSPACES,
  settings: PATIENT_PEERS,
}, async (cluster) => {
  const file = `${cluster.directory}/b`;
  await run(cluster, `backup ${file}`);
  const good = Deno.readFileSync(file);
  await cluster.stop("r3");
  for (const line of ["put a 1 QUORUM", "put a 1 --keyspace ledger"]) await run(cluster, line);

  assertStringIncludes(await run(cluster, `backup ${file} --timeout 1s --replace`, 5), `${file}.new-1`);
  assertEquals(await savedInDoubt(cluster, `${file}.new-1`), ["main 1", "ledger 1"]);
  const restore = `restore ${file}.new-1 --merge`;
  assertStringIncludes(await run(cluster, restore, 2), "add --allow-doubt");
  await run(cluster, `${restore} --allow-doubt`);
  await run(cluster, `${restore} --since ${file}`);

  assertEquals(Deno.readFileSync(file), good);
  await run(cluster, `backup ${file} --timeout 1s --allow-doubt`);
  for (const line of [`backup verify ${file}`, `restore ${file} --merge`]) await run(cluster, line);

  await run(cluster, `backup ${file}2 --timeout 1s`, 5);
  assert(!exists(cluster, "b2") && exists(cluster, "b2.new-1"), "a script could rotate b2 as a good file");
});

clusterTest("backup: a token that cannot read a keyspace saves the others beside the last good file", {
  inProcess: true,
  replicas: 1,
  keyspaces: KEYSPACES,
  top: { secret: generateSecret() },
}, async (cluster) => {
  const { host, port } = cluster.places[0]!;
  // With the right monitor, a token sees the keyspaces that it may not read.
  for (const [name, rights] of [["blind", "--read main"], ["seeing", "--read main --monitor"]]) {
    const file = `${cluster.directory}/${name}`;
    for (const line of ["put a 1", `backup ${file}`]) await run(cluster, line);
    const good = Deno.readFileSync(file);
    const token = (await cluster.expectExit(`token create ${name} ${rights}`)).stdout.trim();
    const backUp = (...words: string[]) =>
      runQuartet(["client", "--connect", `${host}:${port}`, "backup", ...words], "", {
        QUARTET_TOKEN: token,
      });

    const { code, stderr } = await backUp(file, "--replace", "--allow-doubt");
    assertEquals(code, 8, stderr);
    assertEquals(Deno.readFileSync(file), good);
    assertEquals(await savedInDoubt(cluster, `${file}.new-1`), ["main 1"]);
    assertStringIncludes(await run(cluster, `restore ${file}.new-1 --merge`, 2), "add --allow-doubt");
    await run(cluster, `restore ${file}.new-1 --merge --keyspace main`);

    const piped = await backUp("-");
    assertEquals([piped.code, piped.stdout], [8, ""]);
    assertEquals((await backUp(`${file}.main`, "--keyspace", "main")).code, 0);
    await run(cluster, `restore ${file}.main --merge`);
  }
});

clusterTest("backup and restore refuse a second --keyspace, which overrides the first for other verbs", {
  inProcess: true,
  replicas: 1,
  keyspaces: KEYSPACES,
}, async (cluster) => {
  const file = `${cluster.directory}/b`;
  await run(cluster, `--timeout 9s --keyspace main backup ${file} --keyspace main --timeout 20s`);
  for (const verb of [`backup ${file}`, `restore ${file}`, "restore --cancel"]) {
    const said = await run(cluster, `--keyspace ledger ${verb} --keyspace main`, 2);
    assertStringIncludes(said, "--keyspace ledger,main");
  }
  await run(cluster, "--keyspace main put backup restore --keyspace ledger");
  assertStringIncludes(await run(cluster, "get backup --keyspace ledger"), "restore");
});
