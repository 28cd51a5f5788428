/**
 * Tests of `scripts/lab/`: the systemd unit, the Containerfile, and the ssh script with directories as
 * machines.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { existsSync } from "node:fs";
import { ROOT } from "../../scripts/repository.ts";
import { parseConfigText } from "../../src/config/file/config_file.ts";
import { unless, WHY_NO_LINKS, WHY_NOT_LINUX, whyNoProgram } from "../harness/abilities.ts";
import { writeClusterToml } from "../../src/testing/cluster_toml.ts";
import { quartetProgram } from "../../src/testing/quartet_command.ts";
import { type CommandResult, runCommand, runQuartet } from "../harness/processes.ts";

const LAB = join(ROOT, "scripts", "lab");
const SCRIPT = join(LAB, "start_over_ssh");
const SECRET = "correct horse battery staple";

/** An `ssh` that runs commands on this machine, in `homes/HOST`. They do not find the path `HIDDEN`. */
const SSH = `#!/usr/bin/env bash
while [[ $1 == -* ]]; do [ "$1" = -o ] && shift; shift; done
host=$1 && mkdir -p "$HOMES/$host" && cd "$HOMES/$host" && sed "s|$HIDDEN|/nonexistent|g" | sh -c "$2"
`;
const SCP = `#!/usr/bin/env bash
while [[ $1 == -* ]]; do [ "$1" = -o ] && shift; shift; done
host=\${2%%]*}
exec cp "$1" "$HOMES/\${host#[}/\${2#*]:}"
`;

/** Two replicas on such machines, and the script that starts them. */
class Lab implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "quartet-test-" });
  readonly config: string;
  readonly hosts: readonly string[];
  readonly #env: Record<string, string>;

  constructor() {
    const { configFile, places } = writeClusterToml(this.directory, {
      replicas: 2,
      top: { secret_file: "secret" },
    });
    // Each replica needs its own host, because each runs on its own machine.
    const [r1, r2] = places.map(({ host, port }) => ({ host, port }));
    const other = r1!.host.replace(/\d+$/, (last) => String(1 + Number(last) % 254));
    const edited = Deno.readTextFileSync(configFile).replace(
      `${r2!.host}:${r2!.port}`,
      `${other}:${r2!.port}`,
    );
    Deno.writeTextFileSync(configFile, edited);
    this.config = configFile;
    this.hosts = [r1!.host, other];
    Deno.writeTextFileSync(join(this.directory, "secret"), `${SECRET}\n`, { mode: 0o600 });
    const bin = join(this.directory, "bin");
    Deno.mkdirSync(bin);
    const quartet = `#!/bin/sh\nexec '${quartetProgram(undefined).join("' '")}' "$@"\n`;
    for (const [name, text] of Object.entries({ ssh: SSH, scp: SCP, quartet })) {
      Deno.writeTextFileSync(join(bin, name), text, { mode: 0o755 });
    }
    this.#env = {
      PATH: `${bin}:${Deno.env.get("PATH")}`,
      HOMES: join(this.directory, "homes"),
      HIDDEN: bin,
      CONFIG: configFile,
      BINARY: join(bin, "quartet"),
    };
  }

  /** The directory of quartet on a machine. */
  home(index: number): string {
    return join(this.directory, "homes", this.hosts[index]!, "quartet");
  }

  run(line: string, env: Record<string, string> = {}): Promise<CommandResult> {
    return runCommand(SCRIPT, line.split(" "), "", { ...this.#env, ...env });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run("stop");
    await Deno.remove(this.directory, { recursive: true });
  }
}

const WHY_NOT = WHY_NOT_LINUX ?? await whyNoProgram("bash", "ps");

Deno.test({
  ...unless(
    WHY_NOT,
    "start_over_ssh copies, checks, starts, kills, cleans and stops replicas on the machines of its file",
  ),
  async fn(): Promise<void> {
    await using lab = new Lab();
    const start = await lab.run("start");
    assertEquals(start.code, 0, start.stdout + start.stderr);
    const place = `${lab.hosts[1]}:7412`;
    assert(!start.stdout.includes("FAIL"), start.stdout);
    assertMatch(start.stdout, new RegExp(`\nr2 +${place} +ready `));
    for (const index of [0, 1]) {
      const modes = ["", "secret", "cluster.toml", "quartet"].map((name) =>
        Deno.statSync(join(lab.home(index), name)).mode! & 0o777
      );
      assertEquals(modes, [0o700, 0o600, 0o600, 0o755]);
    }
    const pid = await Deno.readTextFile(join(lab.home(0), "r1.pid"));
    const binary = Deno.lstatSync(join(lab.home(0), "quartet"));
    assert(binary.isFile);

    const again = await lab.run("start");
    assertEquals(again.code, 0, again.stdout + again.stderr);
    assertStringIncludes(again.stdout, "r1 is already running\n");
    assertEquals(await Deno.readTextFile(join(lab.home(0), "r1.pid")), pid);

    assertEquals((await lab.run("kill r1")).stdout, "r1 was killed (SIGKILL)\n");
    const data = join(lab.home(0), "data", "r1");
    assertStringIncludes((await lab.run("clean")).stderr, "r2 is running; stop it first");
    assert(existsSync(data));
    assertEquals([(await lab.run("clean r1")).code, existsSync(data)], [0, false]);
    assertMatch((await lab.run("start r1")).stdout, /r1 is ready\n$/);
    assertEquals(Deno.lstatSync(join(lab.home(0), "quartet")).ino, binary.ino);

    const stop = await lab.run("stop");
    assertEquals([stop.code, stop.stdout], [0, "r1 stopped\nr2 stopped\n"]);
    assertEquals((await lab.run("stop")).stdout, "r1 is not running\nr2 is not running\n");
    assert(Deno.statSync(join(lab.home(0), "data", "r1")).isDirectory, "the data stays");
    for (const text of [start.stdout, again.stdout, await Deno.readTextFile(join(lab.home(0), "r1.log"))]) {
      assert(!text.includes(SECRET), "a secret is never printed");
    }
  },
});

Deno.test({
  ...unless(WHY_NOT, "start_over_ssh starts no replica after a failed check, and names missing files"),
  async fn(): Promise<void> {
    await using lab = new Lab();
    const good = await Deno.readTextFile(lab.config);
    await Deno.writeTextFile(lab.config, good.replace("replication", "replicatoin"));
    const start = await lab.run("start");
    assertEquals(start.code, 1);
    assertStringIncludes(start.stdout, "unknown key; did you mean replication?");
    assertStringIncludes(start.stderr, "a check failed, and no replica was started");
    assertEquals([...Deno.readDirSync(lab.home(0))].filter(({ name }) => name.endsWith(".pid")), []);
    const lacking = await lab.run("start", { BINARY: "/nonexistent/quartet" });
    assertMatch(lacking.stderr, /there is no \/nonexistent\/quartet; make it with deno task compile/);
    const unnamed = await lab.run("start", { CONFIG: "/nonexistent/cluster.toml" });
    assertMatch(unnamed.stderr, /there is no \/nonexistent\/cluster.toml; set another file: CONFIG=/);
    assertEquals((await lab.run("dance")).code, 2);
    assertStringIncludes((await lab.run("clean ..")).stderr, '".." is not a replica; known: r1 r2');
  },
});

Deno.test({
  ...unless(
    WHY_NOT,
    "start_over_ssh init gives each cluster its own name, directory and ports, and what the tour needs",
  ),
  async fn(): Promise<void> {
    await using lab = new Lab();
    const hostname = lab.hosts[0]!;
    const init = async (name: string) => {
      const CONFIG = join(lab.directory, name);
      const { code, stderr } = await lab.run(`init ${hostname} ${hostname}`, { CONFIG });
      assertEquals(code, 0, stderr);
      assertEquals(Deno.statSync(CONFIG).mode! & 0o777, 0o600);
      const parsed = parseConfigText(Deno.readTextFileSync(CONFIG), name);
      assert(parsed.ok);
      return parsed.value;
    };
    const first = await init("first.toml");
    assertEquals(
      [first.content.faults, [...first.keyspaces.keys()].sort()],
      [true, [
        "carts",
        "items",
        "ledger",
        "main",
      ]],
    );
    using _taken = Deno.listen({ hostname, port: first.members[0]!.http!.port });
    const second = await init("second.toml");
    assert(second.cluster !== first.cluster && second.members[0]!.port !== first.members[0]!.port);
    const env = { CONFIG: join(lab.directory, "second.toml"), HIDDEN: "/nonexistent" };
    assertStringIncludes((await lab.run(`init ${hostname}`, env)).stderr, "already exists");
    assertMatch(
      (await lab.run("check r1", env)).stdout,
      /^== r1 on [^]*\nFAIL +peer +r2 .*connection refused/,
    );
    assert(Deno.lstatSync(join(lab.home(0), "..", second.cluster, "quartet")).isSymlink);
  },
});

Deno.test({
  ...unless(WHY_NO_LINKS, "quartet help prints the ssh script, the unit and the alert rules as they are"),
  fn: async () => {
    for (const name of ["start_over_ssh", "quartet@.service", "alerts.yml"]) {
      const stdout = await Deno.readTextFile(join(LAB, name));
      assertEquals(await runQuartet(["help", name]), { code: 0, stdout, stderr: "" });
    }
  },
});

Deno.test({
  ...unless(
    WHY_NO_LINKS ?? await whyNoProgram("shellcheck"),
    "shellcheck has no warning about the scripts for ssh and Wine",
  ),
  async fn(): Promise<void> {
    const { code, stdout } = await runCommand("shellcheck", [SCRIPT, "scripts/under_wine"]);
    assertEquals([code, stdout], [0, ""]);
  },
});

Deno.test({
  ...unless(await whyNoProgram("systemd-analyze"), "systemd accepts every line of the unit"),
  async fn(): Promise<void> {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    try {
      const path = join(directory, "quartet@r1.service");
      await Deno.copyFile(join(LAB, "quartet@.service"), path);
      const { stdout, stderr } = await runCommand("systemd-analyze", ["verify", path]);
      const said = (stdout + stderr).split("\n").filter((line) => line.includes("quartet@"));
      // The only warning is that the binary is not installed.
      assertEquals(said.filter((line) => !line.includes("/usr/local/bin/quartet is not executable")), []);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});

Deno.test("the unit allows the system calls for the memory protection keys of V8", async () => {
  const unit = await Deno.readTextFile(join(LAB, "quartet@.service"));
  assertMatch(unit, /^SystemCallFilter=.* @pkey\b/m);
});

Deno.test(unless(WHY_NOT_LINUX, "the unit refuses to start without its data directory"), async () => {
  const unit = await Deno.readTextFile(join(LAB, "quartet@.service"));
  assertMatch(unit, /^RequiresMountsFor=\/var\/lib\/quartet\/%i$/m);
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const guard = /^ExecStartPre=(.*)$/m.exec(unit)![1]!.replaceAll("/var/lib/quartet/%i", "r1");
    const run = (): Promise<CommandResult> => runCommand("sh", ["-c", `cd "$0" && ${guard}`, directory]);
    const refused = await run();
    assertEquals(refused.code, 1);
    assertStringIncludes(refused.stderr, "r1 is missing; mount its volume");
    await Deno.mkdir(join(directory, "r1"));
    assertEquals((await run()).code, 0);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("only damaged data ends the restarts of the unit", async () => {
  const unit = await Deno.readTextFile(join(LAB, "quartet@.service"));
  assertMatch(unit, /^RestartPreventExitStatus=9$/m);
});

Deno.test("the flags in the unit and the Containerfile exist", async () => {
  const unit = await Deno.readTextFile(join(LAB, "quartet@.service"));
  const container = await Deno.readTextFile(join(LAB, "Containerfile"));
  const start = /^ExecStart=\S+ (.*)$/m.exec(unit)![1]!.split(" ");
  const entry = JSON.parse(/^ENTRYPOINT (.*)$/m.exec(container)![1]!) as string[];
  for (const words of [start, [...entry.slice(1), "--config", "/etc/quartet/cluster.toml"]]) {
    const args = words.map((word) => word.startsWith("/") ? "/nonexistent" : word.replace("%i", "r1"));
    const { stderr } = await runCommand(Deno.execPath(), ["run", "-A", "main.ts", ...args]);
    assertEquals(stderr, "error: /nonexistent: no such file\n");
  }
});
