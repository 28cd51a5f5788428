/** Tests of commands for a cluster that has changed since the cluster file was written. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { readConfigFile } from "../../src/config/file/config_file.ts";
import { CONFIG } from "../../src/cli/verbs/config.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { binaryUnderTest, clusterTest } from "../harness/processes.ts";

const TEXT = { main: { keys: "text" }, carts: { keys: "text" } };

clusterTest("wait and the verbs for leaders know keyspaces that were created or dropped by commands", {
  replicas: 3,
  keyspaces: TEXT,
}, async (cluster) => {
  const run = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await cluster.client(...args);
    assertEquals(code, 0, `${args.join(" ")}: ${stderr}`);
  };
  await run("keyspace", "create", "accounts", "mode=strong");
  await run("keyspace", "drop", "carts", "--yes");
  await run("watch-leader", "accounts", "--for", "1ms");
  await run("transfer-leader", "accounts");
  await run("wait", "converged");
});

clusterTest("keyspace drop --purge deletes the data, and frees the name for any mode", {
  replicas: 3,
  keyspaces: { ...TEXT, ledger: { keys: "text", mode: "strong" } },
  inProcess: true,
}, async (cluster) => {
  const run = async (line: string, expected = 0): Promise<string> => {
    const { code, stdout, stderr } = await cluster.client("--timeout", "20s", ...line.split(" "));
    assertEquals(code, expected, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  for (const name of ["main", "carts", "ledger"]) await run(`put --keyspace ${name} a 1`);
  await run("keyspace drop carts --yes");
  assertStringIncludes(await run("keyspace create carts --dry-run"), "its old data returns");
  assertStringIncludes(await run("keyspace create carts mode=strong", 2), "keyspace drop carts --purge");
  // Each name gets the other mode, and then its first mode, in which old data would show.
  for (const modes of [{ carts: "strong", ledger: "eventual" }, { carts: "eventual", ledger: "strong" }]) {
    for (const [name, mode] of Object.entries(modes)) {
      await run(`keyspace drop ${name} --purge --yes`);
      await run(`keyspace create ${name} mode=${mode}`);
      await run(`get --keyspace ${name} a`, 4);
      await run(`put --keyspace ${name} a 2`);
    }
  }
  assertEquals((await cluster.client("get", "a")).stdout, "1\n");
  await run("keyspace drop unknown --purge --yes", 2);
  assertEquals(cluster.deaths, []);
});

clusterTest("A script applies the cluster file as it is now", {
  replicas: 3,
  keyspaces: TEXT,
}, async (cluster) => {
  const [command, args] = quartetCommand(binaryUnderTest(), ["client", "--config", cluster.config]);
  const script = new Deno.Command(command, { args, stdin: "piped", stdout: "piped", stderr: "piped" })
    .spawn();
  const writer = script.stdin.getWriter();
  const reader = script.stdout.getReader();
  await writer.write(new TextEncoder().encode("put b 2\nget b\n"));
  await reader.read();
  reader.releaseLock();
  const before = await Deno.readTextFile(cluster.config);
  await Deno.writeTextFile(
    cluster.config,
    before.replace("[settings]", "[settings]\nhints_per_second = 100"),
  );
  await writer.write(new TextEncoder().encode("apply --yes\n"));
  await writer.close();
  const { stdout } = await script.output();
  assertStringIncludes(new TextDecoder().decode(stdout), "hints_per_second: 5000 → 100");
});

clusterTest("A script uses the keyspaces that it creates", {
  replicas: 3,
  keyspaces: TEXT,
}, async (cluster) => {
  const created = await cluster.clientWithInput(
    "keyspace create accounts mode=strong\nuse accounts\nlevel one\nput a 1\nget a linearizable\n",
  );
  assertEquals([created.code, created.stdout.split("\n").at(-2)], [0, "1"], created.stderr);
});

clusterTest("The example of config writes a cluster file, and keeps the one that the command reads", {
  replicas: 1,
  keyspaces: TEXT,
}, async (cluster) => {
  const [, args, target] = /^ {2}quartet (.*) > (\S+)/m.exec(CONFIG.details)!;
  const [command, first] = quartetCommand(binaryUnderTest(), []);
  const before = await Deno.readTextFile(cluster.config);
  const { code, stderr } = await new Deno.Command("sh", {
    args: ["-c", `"$@" ${args} > ${target}`, "sh", command, ...first],
    cwd: cluster.directory,
  }).output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
  assertEquals(await Deno.readTextFile(cluster.config), before);
  assert((await readConfigFile(join(cluster.directory, target!))).ok);
});

clusterTest("A change does not wait for a replica that was down before, and that replica follows later", {
  replicas: 3,
  keyspaces: TEXT,
}, async (cluster) => {
  assertEquals((await cluster.client("wait", "safe-to-stop", "r3")).code, 0);
  await cluster.stop("r3");
  const unsafe = await cluster.answeredWait("safe-to-stop", "r2", "--timeout", "300ms");
  assertEquals(unsafe.code, 6, unsafe.stderr);
  assertStringIncludes(
    unsafe.stderr,
    "main needs a majority of r1 r2 r3 that reach each other; left would be r1",
  );
  const changed = await cluster.client("--timeout", "20s", "setting", "hints_per_second", "100");
  assertEquals(changed.code, 0, changed.stderr);
  assertStringIncludes(changed.stderr, "r3 is down, and follows when it is back");
  const created = await cluster.client("--timeout", "20s", "keyspace", "create", "orders");
  assertEquals(created.code, 0, created.stderr);
  await cluster.start("r3");
  await cluster.waitUp();
  await eventually(async () => {
    const { replicas } = JSON.parse((await cluster.client("--json", "config")).stdout);
    return replicas.map(({ number }: { number: number }) => number).join() === "2,2,2";
  }, { withinMs: 20_000, what: "all replicas run configuration 2" });
});
