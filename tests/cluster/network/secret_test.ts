/** Tests of the cluster's secret and of file modes, on real processes. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import type { TestMember } from "../../../src/testing/cluster_toml.ts";
import { clusterTest, type CommandResult, LocalCluster, runQuartet } from "../../harness/processes.ts";

const SECRET = "9f8e7d6c correct horse battery";
const isWindows = Deno.build.os === "windows";

async function writeSecret(cluster: LocalCluster, text: string, mode = 0o600): Promise<string> {
  const path = join(cluster.directory, "secret");
  await Deno.writeTextFile(path, text, { mode });
  if (!isWindows) await Deno.chmod(path, mode);
  return path;
}

Deno.test("A secret comes from a file beside the configuration or from the environment, and no output contains it", async () => {
  await using cluster = await LocalCluster.create({ replicas: 2, top: { secret_file: "secret" } });
  const { config } = cluster;
  const [{ host, port }] = cluster.places as readonly [TestMember, ...TestMember[]];
  const path = await writeSecret(cluster, `${SECRET}\n`);
  await cluster.startAll();
  const shown: string[] = [];
  const keep = (result: CommandResult): CommandResult => {
    shown.push(result.stdout, result.stderr);
    return result;
  };
  const client = async (env: Record<string, string>, ...args: string[]): Promise<CommandResult> =>
    keep(await runQuartet(["client", ...args], "", env));
  const at = ["--connect", `${host}:${port}`];

  assertEquals(keep(await cluster.client("put", "7", "by file", "ALL")).code, 0);
  assertEquals((await client({}, ...at, "get", "7")).code, 8);
  assertEquals((await client({ QUARTET_SECRET: SECRET }, ...at, "get", "7")).stdout, "by file\n");
  assertEquals((await client({ QUARTET_SECRET_FILE: path }, ...at, "get", "7")).stdout, "by file\n");
  const wrong = await client({ QUARTET_SECRET: `not ${SECRET}` }, "--config", config, "get", "7");
  assertEquals(wrong.code, 8, "the environment overrides the file");
  assertStringIncludes(wrong.stderr, "the proof of the cluster's secret is wrong");
  const both = await client(
    { QUARTET_SECRET: SECRET, QUARTET_SECRET_FILE: path },
    "--config",
    config,
    "get",
    "7",
  );
  assertEquals(
    [both.code, both.stderr],
    [2, "error: both QUARTET_SECRET and QUARTET_SECRET_FILE are set; unset one of them\n"],
  );
  const short = await client({ QUARTET_SECRET: SECRET.slice(0, 9) }, ...at, "get", "7");
  assertEquals(
    [short.code, short.stderr],
    [2, "error: QUARTET_SECRET has 8 characters; a secret has 16 to 1024\n"],
  );

  for (const flag of [[], ["--json"]]) {
    keep(await cluster.client(...flag, "status"));
    const check = ["replica", "--check", "--config", config, "--id", "r1", ...flag];
    assertStringIncludes(keep(await runQuartet(check)).stdout, `from ${path}`);
    assertStringIncludes(
      keep(await runQuartet(check, "", { QUARTET_SECRET: SECRET })).stdout,
      "from QUARTET_SECRET",
    );
  }
  assertEquals(await cluster.stop("r2"), "ended with exit code 0");
  for (const id of cluster.ids) shown.push(await cluster.log(id));
  if (Deno.build.os === "linux") shown.push(await Deno.readTextFile(`/proc/${cluster.pid("r1")}/cmdline`));
  for (const text of shown) assert(!text.includes(SECRET.slice(0, 9)), text);
});

Deno.test("A secret file that is missing, too short, too long or readable by other users is refused with the fix", async () => {
  await using cluster = await LocalCluster.create({ replicas: 1, top: { secret_file: "secret" } });
  const path = join(cluster.directory, "secret");
  const refusal = async (text: string | undefined, mode?: number): Promise<string> => {
    if (text !== undefined) await writeSecret(cluster, text, mode);
    // Runs the client, not a replica. Why: a replica that is not refused would run forever. Both read the
    // secret in the same way.
    const { code, stderr } = await cluster.client("status");
    assertEquals(code, 2, stderr);
    assert(!stderr.includes("hunter2"), stderr);
    return stderr.replaceAll(path, "PATH").replaceAll(cluster.config, "FILE");
  };
  assertEquals(
    await refusal(undefined),
    "error: FILE: secret_file: PATH does not exist; create it with the secret on one line and mode 600\n",
  );
  if (!isWindows) {
    const open =
      "error: FILE: secret_file: other users have access to PATH (mode 0640); run chmod 600 PATH, or mount it with mode 0440\n";
    assertEquals(await refusal(SECRET, 0o640), open);
  }
  assertEquals(await refusal("hunter2\n"), "error: PATH has 7 characters; a secret has 16 to 1024\n");
  assertEquals(
    await refusal("hunter2\n".repeat(9)),
    "error: FILE: secret_file: PATH has more than one line; it may hold only the secret\n",
  );
});

clusterTest(
  "Only the owner can read the files of a replica, and a directory that others can read causes a warning",
  { inProcess: true, replicas: 1 },
  async (cluster) => {
    if (isWindows) return;
    const data = cluster.dataDirectory("r1");
    const modes = (): number[] =>
      [data, ...[...Deno.readDirSync(data)].map(({ name }) => join(data, name))].map(
        (path) => Deno.statSync(path).mode! & 0o777,
      );
    assertEquals((await cluster.client("put", "7", "x")).code, 0);
    const [ofDirectory, ...ofFiles] = modes();
    assertEquals(ofDirectory, 0o700);
    assert(ofFiles.length >= 4 && ofFiles.every((mode) => mode === 0o600), String(ofFiles));
    assertEquals(Deno.statSync(`${data}.log`).mode! & 0o777, 0o600);
    assert(!(await cluster.log("r1")).includes("other users have access"));

    await cluster.stop("r1");
    await Deno.chmod(data, 0o750);
    await cluster.start("r1");
    assertMatch(
      await cluster.log("r1"),
      /warn other users have access to the data directory; run chmod 700 \S+ data=\S+ mode=0750\n/,
    );
  },
);
