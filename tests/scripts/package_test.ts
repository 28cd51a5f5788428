/** Makes the npm package, installs it in an empty folder, and uses it on Node and on Deno. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { basename, join, toFileUrl } from "@std/path";
import { existsSync } from "node:fs";
import deno from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { filesIn } from "../../scripts/compile/bundler.ts";
import { installCommands, makePackage } from "../../scripts/package.ts";
import { ENTRIES } from "../../scripts/package/modules.ts";
import { ROOT } from "../../scripts/repository.ts";
import { buildText } from "../../src/base/quartet_version.ts";
import { findProcess } from "../../src/cli/local/os_process.ts";
import { commitOf } from "../../src/host/commit.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { LocalCluster } from "../harness/processes.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { RealCluster } from "../../src/testing/real_cluster.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { useInApplication } from "./package_application.ts";
import { makeFolder, run } from "./package_folder.ts";

/** A second signal would kill the job before it has cleaned up. npx may exit before its command does. */
const INTERRUPTING = `
import { spawn } from "node:child_process";
import { once } from "node:events";
const job = "trap 'sleep 1; echo cleaned; exit 7' TERM; echo working; for i in $(seq 300); do sleep 0.1; done";
async function interrupt(sign, command, ...words) {
  const args = [...words, "client", "--config", process.argv[1], "lock", "a", "--", "sh", "-c", job];
  const child = spawn(command, args, { detached: true });
  await once(child.stdout, "data");
  process.kill(sign * child.pid, "SIGINT");
  const [output, [, signal]] = await Promise.all([child.stdout.toArray(), once(child, "exit")]);
  return output.join("").trim() + (command === "npx" ? "" : "," + signal);
}
const quartet = "node_modules/.bin/quartet";
console.log(await interrupt(1, quartet), await interrupt(-1, quartet), await interrupt(-1, "npx", "quartet"));
`;

const APPLICATION = `
import process from "node:process";
import { connect, QuartetError } from "quartet-kv";
const kv = await connect({ config: process.argv[2] });
await Promise.all(Array.from({ length: 300 }, (_, i) => kv.put("key" + i, "x".repeat(10 * i))));
let length = 0;
for await (const { value } of kv.scan("key")) length += value.length;
const error = await kv.put("", "x").catch((error) => error);
console.log(length, error instanceof QuartetError, error.code, error.definite);
kv.close();
`;

/** A program whose types must be right, and which starts a cluster from the package. */
const TESTS = `
import { connect, type Entry, type KvClient } from "quartet-kv";
import { RealCluster, SimCluster } from "quartet-kv/testing";
await using simulated = await SimCluster.start({ seed: 1 });
await simulated.put(7, "simulated");
await using cluster = await RealCluster.start({ replicas: 2 });
await using kv: KvClient = await connect({ addresses: cluster.addresses });
await kv.put(7, "real");
const entry: Entry | undefined = await kv.entry(7);
await Deno.writeTextFile("served.html", await (await fetch(cluster.url("r1") + "/playground")).text());
console.log(await simulated.get(7), entry?.value);
`;

const RANGES = `
import process from "node:process";
import { connect } from "quartet-kv";
const kv = await connect({ config: process.argv[2], tls: "required" });
await kv.put("log/1", "x");
const changes = kv.watch("log/", { after: "0" });
await changes.next();
await kv.put("log/2", "x");
const { cursor } = (await changes.next()).value;
await changes.return();
await kv.put("log/3", "x");
for await (const { key } of kv.watch("log/", { after: cursor, signal: AbortSignal.timeout(30000) })) {
  console.log("resumed at", key);
  break;
}
for await (const key of kv.keys("log/", { reverse: true, limit: 2 })) console.log(key);
const unusable = [kv.keys(/^tmp/).next(), kv.deletePrefix("log/", /1$/), kv.cas("log/2", () => false, null)];
console.log(String(await Promise.all(unusable.map((call) => call.catch((error) => error.code)))));
console.log(await kv.deleteRange({ prefix: "log/", before: "log/3" }), await kv.deleteRange({ all: true }));
kv.close();
`;

/** Tests for `node --test`. */
const NODE_TESTS = `
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import test from "node:test";
const globals = () => [globalThis, Map, Promise, Array, Symbol, Set.prototype].map(Object.getOwnPropertyNames);
const before = globals();
const { connect, QuartetError } = await import("quartet-kv");
const { RealCluster, SimCluster } = await import("quartet-kv/testing");

test("require and import give the same classes, and change no globals", () => {
  const require = createRequire(import.meta.url);
  assert.equal(require("quartet-kv").QuartetError, QuartetError);
  assert.equal(require("quartet-kv/testing").SimCluster, SimCluster);
  assert.deepEqual(globals(), before);
});

test("each job runs once although a replica is killed", async (t) => {
  const cluster = await RealCluster.start({ replicas: 3, keyspace: { ledger: { mode: "strong", keys: "text" } } });
  t.after(() => cluster.stop());
  const kv = await connect({ addresses: cluster.addresses, timeout_ms: 30_000 });
  t.after(() => kv.close());
  const commands = ["a", "b", "c", "d", "e", "f"];
  for (const command of commands) await kv.putJson("job/" + command, { command, state: "waiting" });
  const ran = [];
  async function work() {
    for await (const { key, value } of kv.scan("job/")) {
      const job = JSON.parse(value);
      if (job.state !== "waiting") continue;
      const running = JSON.stringify({ ...job, state: "running" });
      if (!await kv.cas(key, value, running)) continue;
      if (ran.push(job.command) === 2) await cluster.kill("r1");
      assert(await kv.cas(key, running, JSON.stringify({ ...job, state: "done" })));
    }
  }
  await Promise.all([work(), work()]);
  assert.deepEqual(ran.sort(), commands);
  assert.equal(cluster.isRunning("r1"), false);
  await cluster.heal();
  await cluster.assertConverged();
});

test("a simulated cluster stores a value, and is judged", async () => {
  const cluster = await SimCluster.start({ seed: 1 });
  await cluster.put(7, "simulated");
  assert.equal(await cluster.get(7), "simulated");
  await cluster.assertConverged();
  assert.match(cluster.timeline("quorum"), /simulated/);
});

test("the library runs in a simulated cluster", async (t) => {
  const cluster = await SimCluster.start({ keyspace: { ledger: { mode: "strong", keys: "text" } } });
  t.after(() => cluster.stop());
  const kv = await cluster.connect();
  const lock = await kv.lock("a");
  await assert.rejects(kv.lock("a", { timeout_ms: 20_000 }), QuartetError);
  assert(await lock.release());
});
`;

/** A CommonJS program that does not stop its cluster. */
const FORGETFUL = `
require("quartet-kv/testing").RealCluster.start({ replicas: 1 }).then(async (cluster) => {
  await cluster.put(7, "hello");
  console.log(cluster.pid("r1"), cluster.directory);
});
`;

/** The entries in a folder of the package that refer to the npm package `deno`, directly or through their imports. */
function entriesThatLoadDeno(folder: string): string[] {
  return Object.keys(ENTRIES).filter((entry) => {
    const names = new Set([`${entry}.js`]);
    for (const name of names) {
      const code = Deno.readTextFileSync(join(folder, name));
      if (code.includes('"deno/install_api.cjs"')) return true;
      for (const [, imported] of code.matchAll(/(?:from |import |require\()"\.\/([\w-]+\.js)"/g)) {
        names.add(imported!);
      }
    }
    return false;
  });
}

/** Types the commands of `install.md` for a machine without a network, and then runs `npm ci` as on a machine without the sources. */
async function installAndMove(tarball: string): Promise<void> {
  const folder = await makeFolder();
  const page = await Deno.readTextFile(join(ROOT, "src/manual/install.md"));
  const commands = /^mkdir -p vendor\n[^]*?(?=\n```$)/m.exec(page)![0];
  assertEquals(
    commands.split("\n"),
    installCommands("PATH/dist/npm-client.tgz"),
    "deno task package prints the same",
  );
  await Deno.mkdir(join(folder, "sources/dist"), { recursive: true });
  await Deno.copyFile(tarball, join(folder, "sources/dist/npm-client.tgz"));
  const application = join(folder, "application");
  await Deno.mkdir(application);
  await Deno.writeTextFile(join(application, "package.json"), "{}");
  await run(application, "sh", "-ec", commands.replace("PATH", "../sources"));
  await Deno.remove(join(folder, "sources"), { recursive: true });
  await run(application, "npm", "ci", "--no-audit", "--cache", join(folder, "empty-cache"));
  await run(application, "node", "--eval", 'require("quartet-kv")');
  await Deno.remove(folder, { recursive: true });
}

/** Saves the tests for Deno of `proving.md` in an empty folder, and types the commands of that page. */
async function runDenoExamples(tarball: string): Promise<void> {
  const folder = await makeFolder();
  const page = await Deno.readTextFile(join(ROOT, "src/manual/proving.md"));
  const names = page.match(/\w+_test\.ts/g)!;
  for (const [index, [, code]] of [...page.matchAll(/^```ts\n([^]*?)^```$/gm)].entries()) {
    await Deno.writeTextFile(join(folder, names[index]!), code!);
  }
  const commands = /^```sh\n([^]*?)^```$/m.exec(page)![1]!.replace("git+URL", tarball);
  assertMatch(await run(folder, "sh", "-ec", commands), /^ok \| 2 passed/m);
  await Deno.remove(folder, { recursive: true });
}

Deno.test(
  unless(
    await whyNoProgram("node", "npm", "tar"),
    "the npm package works in an empty folder, on Node and on Deno",
  ),
  async (t) => {
    const folder = await makeFolder();
    await makePackage(join(folder, "made"));
    assertMatch(await run(folder, "tar", "-xzOf", "made.tgz", "made/package.json"), /"deno": "2\./);
    await run(folder, "npm", "install", "--no-audit", "--no-fund", "./made-client.tgz");
    assert(!existsSync(join(folder, "node_modules/deno")));
    assertEquals(
      await run(folder, "npx", "quartet", "--version"),
      `quartet ${buildText(manifest.version, commitOf(ROOT))}\n`,
    );
    assertStringIncludes(await run(folder, "npx", "quartet", "replica", "--help"), "USAGE");
    await Deno.writeTextFile(join(folder, "application.mjs"), APPLICATION);
    await Deno.writeTextFile(join(folder, "tests.ts"), TESTS);
    await using cluster = await RealCluster.start({ replicas: 3, keyspace: { items: { keys: "text" } } });
    const expected = "448500 true malformed_request true\n";
    assertEquals(await run(folder, "node", "application.mjs", cluster.config), expected);
    assertEquals(await run(folder, "deno", "run", "-A", "application.mjs", cluster.config), expected);
    assertEquals(await run(folder, "deno", "run", "-A", "--check", "tests.ts"), "simulated real\n");
    const read = (name: string): string => Deno.readTextFileSync(join(folder, name));
    assert(read("served.html") === read("playground.html"), "a replica of the package serves the playground");

    await t.step("the package has the notices of what it bundles, and no path of this machine", async () => {
      const notices = await run(folder, "npx", "quartet", "help", "notices");
      assertEquals(read("node_modules/quartet-kv/quartet-NOTICES.txt"), notices);
      for (const name of ["smol-toml", "tsyringe", "deno-std"]) assertStringIncludes(notices, `\n${name}@`);
      const traces = [basename(folder), "/npm/registry", "// ../"];
      const paths = filesIn(join(folder, "made")).map((path) => `made/${path}`);
      assertEquals(paths.filter((path) => traces.some((trace) => read(path).includes(trace))), []);
    });
    await t.step(
      "unbuilt.js has the names of all entries, and both manifests the name of the package",
      async () => {
        const entries = await Promise.all(Object.values(ENTRIES).map((source) => import(`../../${source}`)));
        const unbuilt = Deno.readTextFileSync(join(ROOT, "scripts/package/unbuilt.js"));
        assertEquals(
          new Set(unbuilt.match(/(?<=^export const )\w+/gm)),
          new Set(entries.flatMap(Object.keys)),
        );
        assertEquals(deno.name, manifest.name);
      },
    );
    await t.step("only quartet-kv/testing leads a bundler to the Deno executable", () => {
      for (const format of ["esm", "lib"]) {
        assertEquals(entriesThatLoadDeno(join(folder, "made", format)), ["testing"], format);
      }
    });
    await t.step("node --test runs real and simulated clusters", async () => {
      await Deno.writeTextFile(join(folder, "queue.test.mjs"), NODE_TESTS);
      const page = await Deno.readTextFile(join(ROOT, "src/manual/proving.md"));
      await Deno.writeTextFile(
        join(folder, "jobs.test.mjs"),
        /^\/\/ jobs\.test\.mjs[^]*?(?=^```$)/m.exec(page)![0],
      );
      const files = ["queue.test.mjs", "jobs.test.mjs"];
      assertMatch(await run(folder, "node", "--test", "--test-reporter=tap", ...files), /^# pass 6$/m);
    });
    await t.step(
      "after the manual's installation, npm ci works without the sources",
      () => installAndMove(join(folder, "made-client.tgz")),
    );
    await t.step(
      "the manual's tests for Deno pass in an empty folder",
      () => runDenoExamples(join(folder, "made-client.tgz")),
    );
    await t.step("a program that does not stop its cluster exits, and leaves nothing", async () => {
      const output = await run(folder, "node", "--eval", FORGETFUL);
      const [, pid, directory] = /^(\d+) (.+)\n$/.exec(output)!;
      await eventually(() => findProcess(Number(pid)) === undefined && !existsSync(directory!), {
        withinMs: 20_000,
        what: "the replica and its directory are gone",
      });
    });
    await t.step("the command passes on a SIGINT, and one for its whole group counts once", async () => {
      await using strong = await RealCluster.start({
        replicas: 1,
        keyspace: { ledger: { keys: "text", mode: "strong" } },
      });
      assertEquals(
        await run(folder, "node", "--input-type=module", "--eval", INTERRUPTING, strong.config),
        "cleaned,SIGINT cleaned,SIGINT cleaned\n",
      );
    });
    await t.step("a change's cursor, reverse, refusals and deleteRange work on Node with TLS", async () => {
      await using secured = await LocalCluster.start({
        replicas: 1,
        top: { secret: generateSecret() },
        settings: { tls: "required" },
        keyspaces: { main: { keys: "text", mode: "strong", replication: 1 } },
      });
      await Deno.writeTextFile(join(folder, "ranges.mjs"), RANGES);
      assertEquals(
        await run(folder, "node", "ranges.mjs", secured.config),
        "resumed at log/3\nlog/3\nlog/2\nmalformed_request,malformed_request,malformed_request\n2 1\n",
      );
    });
    await useInApplication(t, folder);
    await t.step("the modules have one QuartetError", () => {
      const esm = join(folder, "made", "esm");
      const lines = [...Deno.readDirSync(esm)].flatMap(({ name }) =>
        Deno.readTextFileSync(join(esm, name)).split("\n")
      );
      assertEquals(lines.filter((line) => /^var QuartetError\d* = class/.test(line)).length, 1);
    });
    await Deno.remove(folder, { recursive: true });
  },
);

Deno.test(
  unless(
    await whyNoProgram("git", "sh"),
    "the line of the manual clones a git URL and installs the command with all that it needs",
  ),
  async () => {
    const folder = await makeFolder();
    const page = await Deno.readTextFile(join(ROOT, "src/manual/install.md"));
    const [line] = /^git clone .* && deno install .*$/m.exec(page) ?? [];
    assert(line !== undefined, "install.md has no such line");
    const command = line.replace("URL", toFileUrl(ROOT).href).replace(
      "deno install",
      `deno install --root ${folder}/own`,
    );
    const withEmptyCache = (line: string): Promise<string> =>
      run(folder, "sh", "-c", `export DENO_DIR=${folder}/cache; ${line}`);
    await withEmptyCache(command);
    const output = await withEmptyCache("own/bin/quartet replica --help 2>&1");
    assert(!output.includes("Download"), output);
    const commit = commitOf(ROOT)!.replace("+", "");
    assertMatch(
      await run(folder, `${folder}/own/bin/quartet`, "--version"),
      new RegExp(`^quartet [\\d.]+ \\(${commit}\\)\n$`),
    );
    await Deno.remove(folder, { recursive: true });
  },
);
