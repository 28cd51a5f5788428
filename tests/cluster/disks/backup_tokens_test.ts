/** Which restores bring the tokens of a backup back. @module */
import { assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually } from "../../../src/testing/eventually.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { PATIENT } from "../../harness/cluster_file.ts";
import { binaryUnderTest, clusterTest, LocalCluster, runQuartet } from "../../harness/processes.ts";
import { Terminal } from "../../harness/terminal.ts";

const OPTIONS = {
  inProcess: true,
  replicas: 1,
  keyspaces: { main: { keys: "text", replication: 1 } },
  settings: PATIENT,
  top: { secret: generateSecret() },
};

/** Makes a backup with one key and the tokens shop and feed. */
async function backUp(cluster: LocalCluster): Promise<{ file: string; shop: string }> {
  const file = join(cluster.directory, "backup.gz");
  const shop = (await cluster.expectExit("token create shop --write main")).stdout.trim();
  for (const line of ["token create feed --read main", "put k v"]) await cluster.expectExit(line);
  assertStringIncludes((await cluster.expectExit(`backup ${file}`)).stdout, "tokens: shop feed");
  return { file, shop };
}

async function tokensOf(cluster: LocalCluster): Promise<string[]> {
  const { tokens } = JSON.parse((await cluster.expectExit("token list --json")).stdout);
  return tokens.map(({ name }: { name: string }) => name).sort();
}

function withToken(cluster: LocalCluster, token: string, ...words: string[]): ReturnType<typeof runQuartet> {
  return runQuartet(["client", "--config", cluster.config, ...words], "", { QUARTET_TOKEN: token });
}

clusterTest(
  "A restore into a living cluster leaves tokens alone, and never replaces one",
  OPTIONS,
  async (cluster) => {
    const { file, shop } = await backUp(cluster);
    for (const line of ["token revoke shop", "token revoke feed", "delete k"]) await cluster.expectExit(line);
    for (const flags of ["--yes", "--merge --yes"]) {
      assertStringIncludes(
        (await cluster.expectExit(`restore ${file} ${flags}`)).stderr,
        "stay out: shop feed",
      );
    }
    await cluster.expectExit("token create shop --monitor");
    assertStringIncludes((await cluster.expectExit(`restore ${file} --tokens`, 2)).stderr, "--yes");
    await cluster.expectExit(`restore ${file} --tokens --dry-run`);
    await cluster.expectExit(`restore ${file} --tokens --merge --yes`, 2);
    assertEquals(await tokensOf(cluster), ["shop"]);

    await cluster.expectExit("put k newer");
    const { stderr } = await cluster.expectExit(`restore ${file} --tokens --yes`);
    assertMatch(stderr, /another token named shop.*\nfeed +main.*revoked since/s);
    assertEquals(await tokensOf(cluster), ["feed", "shop"]);
    assertEquals((await withToken(cluster, shop, "get", "k")).code, 8);
    assertEquals((await cluster.expectExit("get k")).stdout, "newer\n");
  },
);

clusterTest("A backup that is made with a token has no tokens", OPTIONS, async (cluster) => {
  const { shop } = await backUp(cluster);
  const file = join(cluster.directory, "own.gz");
  assertEquals((await withToken(cluster, shop, "backup", file)).code, 0);
  assertStringIncludes(
    (await cluster.expectExit(`restore ${file} --tokens --yes`, 2)).stderr,
    "has no tokens",
  );
});

clusterTest("In a script, a new cluster gets the tokens only with --yes", OPTIONS, async (cluster) => {
  const { file, shop } = await backUp(cluster);
  await using next = await LocalCluster.start(OPTIONS);
  assertStringIncludes((await next.expectExit(`restore ${file}`)).stderr, "--tokens brings them back");
  await next.expectExit(`restore ${file} --keyspace main --yes`);
  const planned = await next.expectExit(`restore ${file} --dry-run --yes --json`);
  assertEquals(JSON.parse(planned.stdout).tokens, ["shop", "feed"]);
  assertEquals(await tokensOf(next), []);
  const { stdout, stderr } = await next.expectExit(`restore ${file} --yes --json`);
  assertEquals([JSON.parse(stdout).tokens, /warning/.test(stderr)], [["shop", "feed"], false]);
  assertEquals((await withToken(next, shop, "get", "k")).stdout, "v\n");

  await using other = await LocalCluster.start({ ...OPTIONS, top: { secret: generateSecret() } });
  assertNotMatch((await other.expectExit(`restore ${file} --yes`)).stderr, /warning/);
  assertEquals((await withToken(other, shop, "get", "k")).stdout, "v\n", "without TLS, any secret will do");
});

const WITH_TLS = { ...OPTIONS, settings: { ...PATIENT, tls: "required" } };

/** Waits until a token works. A replica issues its new certificate only a moment after the restore. */
async function awaitTrust(cluster: LocalCluster, token: string): Promise<void> {
  const works = async (): Promise<boolean> => (await withToken(cluster, token, "get", "k")).code === 0;
  await eventually(works, { withinMs: 30_000, what: "the token trusts the cluster" });
}

/** What `init --from` says about a cluster with this secret. */
async function initNotes(file: string, secret: string): Promise<string> {
  await Deno.writeTextFile(`${file}.secret`, secret, { mode: 0o600 });
  const words = ["client", "init", "--from", file, "--secret-file", `${file}.secret`, "--stdout"];
  const { code, stderr } = await runQuartet(words);
  assertEquals(code, 0, stderr);
  return stderr;
}

clusterTest(
  "init and restore warn only of tokens that will not trust the cluster",
  WITH_TLS,
  async (cluster) => {
    const nextSecret = (await cluster.expectExit("secret")).stdout.trim();
    const { file, shop } = await backUp(cluster);
    assertNotMatch(await initNotes(file, nextSecret), /warning/);
    await using next = await LocalCluster.start({ ...WITH_TLS, top: { secret: nextSecret } });
    assertNotMatch((await next.expectExit(`restore ${file} --yes`)).stderr, /warning/);
    await awaitTrust(next, shop);

    const secret = generateSecret();
    assertMatch(await initNotes(file, secret), /with another secret.* its tokens/);
    await using other = await LocalCluster.start({ ...WITH_TLS, top: { secret } });
    assertMatch((await other.expectExit(`restore ${file} --yes`)).stderr, /with another secret.* its tokens/);
    assertEquals((await withToken(other, shop, "get", "k")).code, 8);

    // With the secret from before a change, only the tokens from after it fail.
    const recent = (await next.expectExit("token create recent --read main")).stdout.trim();
    const later = join(next.directory, "later.gz");
    await next.expectExit(`backup ${later}`);
    assertMatch(await initNotes(later, OPTIONS.top.secret), /with a later secret/);
    await using earlier = await LocalCluster.start(WITH_TLS);
    assertMatch((await earlier.expectExit(`restore ${later} --yes`)).stderr, /with a later secret/);
    await awaitTrust(earlier, shop);
    assertEquals((await withToken(earlier, recent, "get", "k")).code, 8);

    const top = { secret, old_secret: nextSecret };
    await using changing = await LocalCluster.start({ ...WITH_TLS, top });
    assertNotMatch((await changing.expectExit(`restore ${later} --yes`)).stderr, /warning/);
    for (const token of [shop, recent]) await awaitTrust(changing, token);
  },
);

clusterTest(
  unless(await whyNoProgram("script"), "restore asks before it brings tokens back"),
  OPTIONS,
  async (cluster) => {
    const { file } = await backUp(cluster);
    await using next = await LocalCluster.start(OPTIONS);
    const [command, words] = quartetCommand(binaryUnderTest(), [
      "client",
      "--config",
      next.config,
      "restore",
      file,
    ]);
    await using script = Terminal.open("sh", [
      "-c",
      '"$@" > /dev/null; echo "exit $?"',
      "sh",
      command,
      ...words,
    ]);
    await script.shows("exit 0");
    for (const [answer, tokens] of [["", []], ["y", ["feed", "shop"]]] as const) {
      await using terminal = Terminal.open(command, words);
      await terminal.shows(/shop +main.*restore 2 tokens\? \[y\/N\]/s);
      await terminal.enter(answer);
      await terminal.shows("is restored");
      assertEquals(await tokensOf(next), [...tokens]);
    }
  },
);
