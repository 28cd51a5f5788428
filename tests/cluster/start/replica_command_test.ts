/** Tests of `quartet replica` as a separate process: its start, its errors and its end. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { writeClusterToml } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { binaryUnderTest, type CommandResult, runCommand, runQuartet } from "../../harness/processes.ts";

/** A directory with the configuration of one replica, and a function that runs `quartet replica` with it. */
interface Ground {
  readonly directory: string;
  readonly configFile: string;
  readonly address: { readonly host: string; readonly port: number };
  run(...flags: string[]): Promise<CommandResult>;
}

async function withGround(use: (ground: Ground) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const { configFile, places } = writeClusterToml(directory, { replicas: 1 });
    const run = (...flags: string[]): Promise<CommandResult> =>
      runQuartet(["replica", "--config", configFile, ...flags]);
    await use({ directory, configFile, address: places[0]!, run });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** A replica that is ready, in its own process. */
class Running {
  readonly ready: string;
  readonly #child: Deno.ChildProcess;

  private constructor(child: Deno.ChildProcess, ready: string) {
    this.#child = child;
    this.ready = ready;
  }

  static async start(configFile: string, ...flags: string[]): Promise<Running> {
    const [command, args] = quartetCommand(binaryUnderTest(), [
      "replica",
      "--config",
      configFile,
      "--id",
      "r1",
      ...flags,
    ]);
    const child = new Deno.Command(command, { args: [...args], stdout: "piped", stderr: "null" }).spawn();
    let text = "";
    for await (const chunk of child.stdout.pipeThrough(new TextDecoderStream())) {
      text += chunk;
      if (text.includes("\n")) return new Running(child, text);
    }
    throw new Error(`the replica ended before it was ready: ${(await child.status).code}`);
  }

  async end(signal: Deno.Signal): Promise<Deno.CommandStatus> {
    this.#child.kill(signal);
    return await this.#child.status;
  }
}

Deno.test("a replica prints that it is ready, answers requests, and exits with 0 after SIGTERM and SIGINT", async () => {
  await withGround(async ({ configFile, directory, address: { host, port } }) => {
    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      const replica = await Running.start(configFile);
      assertMatch(
        replica.ready,
        new RegExp(`^ready r1 ${host}:${port} data=${join(directory, "data", "r1")} epoch=[0-9a-f]{8}\n$`),
      );
      const put = await runQuartet(["client", "--config", configFile, "put", "7", signal, "ONE"]);
      assertEquals([put.code, put.stdout], [0, ""]);
      assertMatch(put.stderr, /^ok {2}acked r1 \(ONE of 1\) {2}written .* coordinator r1 {2}\d+\.\d ms\n$/);
      const status = await replica.end(signal);
      assertEquals([status.code, status.signal], [0, null]);
    }
    const replica = await Running.start(configFile);
    const get = await runQuartet(["client", "--connect", `${host}:${port}`, "get", "7"]);
    assertEquals([get.code, get.stdout], [0, "SIGINT\n"]);
    await replica.end("SIGTERM");
  });
});

Deno.test("a data directory in use is refused to a second replica, and to --rebuild", async () => {
  await withGround(async ({ configFile, directory, run }) => {
    const replica = await Running.start(configFile);
    for (const flags of [[], ["--rebuild"]]) {
      const { code, stderr } = await run("--id", "r1", ...flags);
      assertEquals(code, 5);
      assertEquals(
        stderr,
        `error: the data directory ${join(directory, "data", "r1")} is in use by another replica; ` +
          "stop it, or choose another directory with --data\n",
      );
    }
    assertEquals((await replica.end("SIGTERM")).code, 0);
  });
});

Deno.test("On a Deno before 2.9.6, a replica and a local cluster refuse to start, and other commands warn", async () => {
  await withGround(async ({ configFile, directory }) => {
    const preload = join(directory, "old_deno.js");
    await Deno.writeTextFile(
      preload,
      'Object.defineProperty(Deno, "version", { value: { deno: "2.9.5" } });',
    );
    const run = (...args: string[]): Promise<CommandResult> =>
      runCommand(Deno.execPath(), ["run", "-A", "--preload", preload, join(ROOT, "main.ts"), ...args]);
    for (const flag of ["--id=r1", "--local"]) {
      const { code, stderr } = await run("replica", "--config", configFile, flag);
      assertEquals(code, 1, stderr);
      assertMatch(stderr, /^error: quartet needs Deno 2\.9\.6 or later, and this is 2\.9\.5; .* deno@\d/m);
    }
    const { code, stderr } = await run("--version");
    assertEquals(code, 0, stderr);
    assertMatch(stderr, /^warning: quartet needs Deno 2\.9\.6 or later/m);
  });
});

Deno.test("an address in use is reported once, with the fix, and nothing stays locked", async () => {
  await withGround(async ({ configFile, address: { host, port }, run }) => {
    const taken = Deno.listen({ hostname: host, port });
    const { code, stderr, stdout } = await run("--id", "r1");
    taken.close();
    assertEquals([code, stdout], [5, ""]);
    const lines = stderr.split("\n").filter((line) => line.startsWith("error:"));
    assertEquals(lines, [
      `error: the address ${host}:${port} of r1 is already in use; stop the program that listens there ` +
      "(ss -ltnp shows it), " +
      `or give r1 another address in ${configFile}`,
    ]);
    const replica = await Running.start(configFile);
    assertEquals((await replica.end("SIGTERM")).code, 0);
  });
});

Deno.test("--accept-loss refuses a keyspace that is not strong, before anything is created", async () => {
  await withGround(async ({ directory, run }) => {
    const { code, stderr } = await run("--id", "r1", "--accept-loss", "main");
    assertEquals(
      [code, stderr.split("\n")[0]],
      [64, "error: --accept-loss main: not a strong keyspace; the cluster has none"],
    );
    assertEquals([...Deno.readDirSync(directory)].filter(({ name }) => name === "data"), []);
  });
});

Deno.test("A repeated --accept-loss is refused, and the error names the form with commas", async () => {
  await withGround(async ({ run }) => {
    const { code, stderr } = await run("--id", "r1", "--accept-loss", "items", "--accept-loss", "main");
    assertEquals(code, 64);
    assertStringIncludes(stderr, "--accept-loss is given twice; keep one, or write --accept-loss items,main");
  });
});

Deno.test("--rebuild does not move the directory if the port is in use", async () => {
  await withGround(async ({ configFile, directory, address: { host, port }, run }) => {
    await (await Running.start(configFile)).end("SIGTERM");
    const taken = Deno.listen({ hostname: host, port });
    const { code, stderr } = await run("--id", "r1", "--rebuild");
    taken.close();
    assertEquals(code, 5);
    assertStringIncludes(stderr, `error: the address ${host}:${port} of r1 is already in use`);
    assertEquals([...Deno.readDirSync(join(directory, "data"))].map(({ name }) => name), ["r1"]);
  });
});

Deno.test("a directory of another replica or cluster is refused", async () => {
  await withGround(async ({ configFile, directory, run }) => {
    const replica = await Running.start(configFile, "--log", join(directory, "r1.log"));
    const agreed = join(directory, "data", "r1", "configuration.json");
    await eventually(() => Deno.stat(agreed), { withinMs: 20_000, what: "the replica has a vote" });
    await replica.end("SIGTERM");
    const text = await Deno.readTextFile(configFile);
    await Deno.writeTextFile(configFile, text.replace('cluster = "test"', 'cluster = "barn"'));
    const other = await run("--id", "r1");
    assertEquals(other.code, 64);
    assertStringIncludes(other.stderr, "belongs to replica r1 of cluster test, not to r1 of barn");
    await Deno.writeTextFile(configFile, text.replace('id = "r1"', 'id = "r9"'));
    // A replica that is stopped soon after its first start has not stored an agreed configuration yet.
    for (const isEarly of [false, true]) {
      if (isEarly) await Deno.remove(agreed);
      const another = await run("--id", "r9", "--data", join(directory, "data", "r1"));
      assertEquals(another.code, 64);
      assertStringIncludes(another.stderr, "belongs to replica r1 of cluster test, not to r9 of test");
    }
  });
});

Deno.test("damaged data ends a start with 9, file and offset; --rebuild renames the directory and starts again", async () => {
  await withGround(async ({ configFile, directory, run }) => {
    const data = join(directory, "data", "r1");
    await (await Running.start(configFile)).end("SIGTERM");
    for (const name of ["identity", "identity.copy"]) await Deno.writeTextFile(join(data, name), "junk\n");
    const { code, stderr } = await run("--id", "r1");
    assertEquals(code, 9);
    assertMatch(stderr, /error: .*identity is damaged at byte \d+: expected .* --rebuild/);

    const rebuilt = await Running.start(configFile, "--rebuild");
    assertStringIncludes(rebuilt.ready, "ready r1");
    assertEquals((await rebuilt.end("SIGTERM")).code, 0);
    const names = [...Deno.readDirSync(join(directory, "data"))].map(({ name }) => name).sort();
    assertEquals(names.length, 2);
    assertEquals(names[0], "r1");
    assertMatch(names[1]!, /^r1\.\d{4}-\d\d-\d\dT/);
  });
});

Deno.test("flags and the cluster file are checked before anything is written", async () => {
  await withGround(async ({ configFile, directory, run }) => {
    const cases: [string[], string][] = [
      [[], `error: --id is missing; replicas in ${configFile}: r1\n`],
      [["r1"], 'error: quartet replica takes only flags, not "r1"\n'],
    ];
    for (const [flags, expected] of cases) {
      const { code, stderr, stdout } = await run(...flags);
      assertEquals([code, stdout, stderr], [64, "", expected]);
    }
    // The cluster may be adding this replica, so a later start can succeed.
    const unknown = await run("--id", "r9");
    assertEquals([unknown.code, unknown.stdout], [5, ""]);
    assertStringIncludes(
      unknown.stderr,
      'no replica "r9" in the file (known: r1), and none of these answers',
    );
    const missing = await runQuartet(["replica", "--config", join(directory, "nope.toml"), "--id", "r1"]);
    assertEquals(
      [missing.code, missing.stderr],
      [64, `error: ${join(directory, "nope.toml")}: no such file\n`],
    );
    assertEquals([...Deno.readDirSync(directory)].map(({ name }) => name), ["cluster.toml"]);
  });
});

Deno.test("a data directory that cannot be created is a usage error", async () => {
  await withGround(async ({ configFile, run }) => {
    for (const path of [configFile, join(configFile, "r1")]) {
      const { code, stderr } = await run("--id", "r1", "--data", path);
      assertEquals(code, 64);
      assertStringIncludes(stderr, `error: the data directory ${path} cannot be created: `);
      assertStringIncludes(stderr, "; choose another directory with --data DIR");
    }
  });
});

Deno.test("addresses that other machines can reach need a secret or --insecure", async () => {
  await withGround(async ({ configFile, run }) => {
    const text = await Deno.readTextFile(configFile);
    await Deno.writeTextFile(configFile, text.replace(/address = .*/, 'address = "203.0.113.1:7411"'));
    const refused = await run("--id", "r1");
    assertEquals(refused.code, 64);
    assertMatch(
      refused.stderr,
      /: no secret is set, and other machines can reach r1 203\.0\.113\.1; .* or start with --insecure/,
    );
    const checked = await run("--id", "r1", "--check");
    assertStringIncludes(checked.stdout, "no secret is set, and other machines can reach r1 203.0.113.1");
    const allowed = await run("--id", "r1", "--insecure", "--check");
    assertEquals(allowed.code, 5);
    assertStringIncludes(allowed.stdout, "203.0.113.1:7411 of r1 is not an address of this machine");
  });
});

Deno.test("--listen needs an address, and a secret if other machines can reach it", async () => {
  await withGround(async ({ run }) => {
    const open = await run("--id", "r1", "--listen", "0.0.0.0");
    assertEquals(open.code, 64);
    assertStringIncludes(
      open.stderr,
      "no secret is set, and other machines can reach this replica on 0.0.0.0",
    );
    assertStringIncludes(
      (await run("--id", "r1", "--listen", "7411")).stderr,
      "--listen 7411: not an address",
    );
  });
});

Deno.test("on such addresses faults = true needs a secret, even with --insecure", async () => {
  await withGround(async ({ configFile, run }) => {
    const text = await Deno.readTextFile(configFile);
    const open = text.replace(/address = .*/, 'address = "203.0.113.1:7411"');
    await Deno.writeTextFile(configFile, `faults = true\n${open}`);
    const expected = "faults = true, but no secret is set, and other machines can reach r1 203.0.113.1";
    const refused = await run("--id", "r1", "--insecure");
    assertEquals(refused.code, 64);
    assertStringIncludes(refused.stderr, `${expected}: anyone could inject faults; set a secret`);
    assertStringIncludes((await run("--id", "r1", "--insecure", "--check")).stdout, expected);
    await Deno.writeTextFile(
      configFile,
      `faults = true\nsecret = "sixteen characters"\n${open}\ntls = "off"`,
    );
    const allowed = await run("--id", "r1", "--check");
    assertEquals(allowed.code, 5);
    assertStringIncludes(allowed.stdout, "203.0.113.1:7411 of r1 is not an address of this machine");
  });
});

Deno.test("quartet prints its version and its help, and suggests the right command after a wrong one", async () => {
  const version = await runQuartet(["--version"]);
  assertMatch(version.stdout, /^quartet \d+\.\d+\.\d+( \([0-9a-f]{8,}\+?\))?\n$/);
  for (const args of [["--help"], ["replica", "--help"], ["client", "--help"], ["client", "put", "-h"]]) {
    const help = await runQuartet(args);
    assertEquals([help.code, help.stderr], [0, ""]);
    assert(help.stdout.startsWith("quartet"), help.stdout);
  }
  const none = await runQuartet([]);
  assertEquals([none.code, none.stdout], [64, ""]);
  const wrong = await runQuartet(["cilent"]);
  assertEquals(wrong.code, 64);
  assertStringIncludes(wrong.stderr, 'error: unknown subcommand "cilent"; did you mean client?');
  const verb = await runQuartet(["get", "7"]);
  assertStringIncludes(verb.stderr, "get is a verb of the client: quartet client get …");
  assertStringIncludes((await runQuartet(["help", "replica"])).stdout, "--rebuild");
  const page = await runQuartet(["help", "put"]);
  assertEquals([page.code, page.stdout], [64, ""]);
  assertStringIncludes(
    page.stderr,
    'no help page for "put"; put is a verb of the client: quartet client help put',
  );
});
