/**
 * Real clusters for tests. The replicas have real ports and disks, and usually are child processes. They run
 * from the sources, or from the program in the environment variable `QUARTET_BINARY`. `QUARTET_BUNDLE` names a
 * program only for the replicas and commands that are processes anyway.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { ERRORS } from "../../src/protocol/error_codes.ts";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { ROOT } from "../../scripts/repository.ts";
import type { ClusterOptions } from "../../src/testing/cluster_toml.ts";
import { runInProcess } from "./command_line.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { HostedReplica } from "../../src/testing/hosted_replica.ts";
import {
  binaryUnderTest,
  type CommandResult,
  type MakeReplica,
  ReplicaSet,
} from "../../src/testing/replica_set.ts";

export { binaryUnderTest, type CommandResult };

/**
 * Runs `quartet` with these arguments until it ends. `input` goes to stdin, and `env` adds environment
 * variables. From the sources, most commands run in this process, which is faster. Commands that may start a
 * replica run in their own process.
 */
export async function runQuartet(
  args: readonly string[],
  input = "",
  env: Readonly<Record<string, string>> = {},
): Promise<CommandResult> {
  const isInspection = args.includes("--check") || args[1] === "verify" || args[1] === "dump";
  const isReplica = args[0] === "replica" && !isInspection;
  if (binaryUnderTest() === undefined && !isReplica) return await runInProcess(args, input, env);
  return await runQuartetProcess(args, input, env);
}

/** Runs `quartet` like `runQuartet`, but always in its own process. */
export async function runQuartetProcess(
  args: readonly string[],
  input = "",
  env: Readonly<Record<string, string>> = {},
): Promise<CommandResult> {
  const [command, words] = quartetCommand(binaryUnderTest(), args);
  return await runCommand(command, words, input, env);
}

/** Runs a command in the root directory of the repository until it ends. */
export async function runCommand(
  command: string,
  args: readonly string[],
  input = "",
  env: Readonly<Record<string, string>> = {},
): Promise<CommandResult> {
  const child = new Deno.Command(command, {
    args: [...args],
    cwd: ROOT,
    // Clears `npm_command`. Why: the tests may have been started with npx, which some messages mention.
    env: { NO_COLOR: "1", npm_command: "", ...env },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  // A command that does not read its input may end before the write does.
  const written = writer.write(new TextEncoder().encode(input)).then(() => writer.close()).catch(() => {});
  const { code, stdout, stderr } = await child.output();
  await written;
  const decoder = new TextDecoder();
  return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
}

const EXITS_WHEN_BUSY: readonly number[] = [ERRORS.unavailable.exit, ERRORS.timeout.exit];

/**
 * Runs `quartet` like `runQuartet`. Unless that is `expected`, repeats it after `unavailable` or `timeout`, which a busy
 * machine can cause at any time.
 */
export function answered(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  expected = 0,
): Promise<CommandResult> {
  return eventually(async () => {
    const result = await runQuartet(args, "", env);
    assert(result.code === expected || !EXITS_WHEN_BUSY.includes(result.code), result.stderr);
    return result;
  }, { withinMs: 60_000, what: `${args.join(" ")} gets an answer` });
}

const makeHosted: MakeReplica = (id, launch, onDeath) => new HostedReplica(id, launch, onDeath);

/** A `ReplicaSet` whose commands, and with `inProcess` also its replicas, run in the process of the test. */
export class LocalCluster extends ReplicaSet {
  /** Creates a cluster with its configuration file, but starts no replica. */
  static create(options: ClusterOptions = {}): Promise<LocalCluster> {
    const isHosted = options.inProcess === true && (options.launcher ?? binaryUnderTest()) === undefined;
    return Promise.resolve(new LocalCluster(options, isHosted ? makeHosted : undefined));
  }

  /** Starts all replicas and waits until each sees all others alive. */
  static async start(options: ClusterOptions = {}): Promise<LocalCluster> {
    const cluster = await LocalCluster.create(options);
    await cluster.begin();
    return cluster;
  }

  /** Runs `quartet client --config … ARGS`. */
  override async client(...args: string[]): Promise<CommandResult> {
    return await this.clientWithInput("", ...args);
  }

  /** Runs `quartet client --config … ARGS` with `input` on stdin. */
  async clientWithInput(input: string, ...args: string[]): Promise<CommandResult> {
    return await runQuartet(["client", "--config", this.config, ...args], input);
  }

  /** Runs a command line that must end with the exit code `expected`; see `answered`. */
  async expectExit(line: string, expected = 0): Promise<CommandResult> {
    const result = await answered(["client", "--config", this.config, ...line.split(" ")], {}, expected);
    assertEquals(result.code, expected, `${line}: ${result.stdout}${result.stderr}`);
    return result;
  }

  /** Runs `wait` until the replicas answer before its timeout. Why: without answers it cannot give a reason. */
  answeredWait(...args: string[]): Promise<CommandResult> {
    return eventually(async () => {
      const result = await this.client("wait", ...args);
      return !result.stderr.includes("no answer yet") && result;
    }, { withinMs: 20_000, what: "wait gets an answer" });
  }
}

const REASON_LINES = 5;

/** Runs `body`. If it fails, keeps the directory of the cluster, and adds the logs to the error. */
export async function withLogs(
  cluster: Pick<LocalCluster, "directory" | "keepDirectory" | "logs">,
  body: () => Promise<void>,
): Promise<void> {
  try {
    await body();
  } catch (cause) {
    cluster.keepDirectory();
    // The test runner prints the cause last, where a shortened output would lose it.
    const reason = (cause instanceof Error ? cause.message : String(cause)).trim();
    const head = reason.split("\n", REASON_LINES).join("\n");
    throw new Error(`${head}\n${cluster.logs()}\nkept: ${cluster.directory}`, { cause });
  }
}

/** Defines a test with a cluster; see `withLogs`. */
export function clusterTest(
  name: string | { readonly name: string; readonly ignore: boolean },
  options: ClusterOptions,
  body: (cluster: LocalCluster) => Promise<void>,
): void {
  Deno.test(typeof name === "string" ? { name } : name, async () => {
    await using cluster = await LocalCluster.start(options);
    await withLogs(cluster, () => body(cluster));
  });
}
