/**
 * Real clusters for tests. The replicas have real ports and disks, and usually are child processes. They run
 * from the sources, or from the program in the environment variable `QUARTET_BINARY`. `QUARTET_REPLICA` names a
 * program only for the replicas that are processes anyway.
 * @module
 */
import { join, resolve } from "@std/path";
import { quartetCommand, quartetProgram } from "../../scripts/quartet_command.ts";
import { ROOT } from "../../scripts/repository.ts";
import { lastLines } from "../../src/cli/local/log_file.ts";
import { type Launch, ReplicaProcess } from "../../src/cli/local/replica_process.ts";
import { type ClusterOptions, type Place, writeClusterToml } from "./cluster_toml.ts";
import { runInProcess } from "./command_line.ts";
import { eventually } from "./eventually.ts";
import { HostedReplica, type TestReplica } from "./hosted_replica.ts";

const UP_WITHIN = "20s";
const EXCERPT_LINES = 30;

/** The exit code and the output of a command. */
export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** The path of the binary to test; undefined for the sources. */
export function binaryUnderTest(): string | undefined {
  const path = Deno.env.get("QUARTET_BINARY");
  return path === undefined || path === "" ? undefined : resolve(ROOT, path);
}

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

/** A running cluster with its own directory. Disposing stops the replicas and removes the directory. */
export class LocalCluster implements AsyncDisposable {
  readonly directory: string;
  /** The path of `cluster.toml`. */
  readonly config: string;
  /** The address of each replica, in the order of the ids. */
  readonly places: readonly Place[];
  /** One message for each replica that ended without a request. */
  readonly deaths: string[] = [];
  readonly #replicas: ReadonlyMap<string, TestReplica>;
  #keepsDirectory = false;

  private constructor(directory: string, options: ClusterOptions) {
    const { configFile, places } = writeClusterToml(directory, options);
    const binary = options.launcher ?? binaryUnderTest();
    const launch: Launch = {
      configFile,
      dataDirectory: join(directory, "data"),
      program: quartetProgram(binary ?? (Deno.env.get("QUARTET_REPLICA") || undefined)),
    };
    this.directory = directory;
    this.config = configFile;
    this.places = places;
    const onDeath = ({ id, ending }: TestReplica): void => void this.deaths.push(`${id} ${ending}`);
    const isHosted = options.inProcess === true && binary === undefined;
    const replicas = places.map(({ id }) =>
      isHosted
        ? new HostedReplica(id, launch, onDeath)
        : new ReplicaProcess(id, launch, (replica, wasExpected) => wasExpected || onDeath(replica))
    );
    this.#replicas = new Map(replicas.map((replica) => [replica.id, replica]));
  }

  /** Creates a cluster with its configuration file, but starts no replica. */
  static async create(options: ClusterOptions = {}): Promise<LocalCluster> {
    return new LocalCluster(await Deno.makeTempDir({ prefix: "quartet-test-" }), options);
  }

  /** Starts all replicas and waits until each sees all others alive. */
  static async start(options: ClusterOptions = {}): Promise<LocalCluster> {
    const cluster = await LocalCluster.create(options);
    await cluster.begin();
    return cluster;
  }

  /**
   * Starts all replicas of a new cluster. If a replica does not start, removes the cluster and throws an
   * error with the logs.
   */
  async begin(): Promise<void> {
    try {
      await this.startAll();
    } catch (error) {
      const logs = this.logs();
      await this[Symbol.asyncDispose]();
      throw new Error(`the test's cluster did not start\n${logs}`, { cause: error });
    }
  }

  get ids(): string[] {
    return this.places.map(({ id }) => id);
  }

  /** Whether the process of the replica is running. */
  isRunning(id: string): boolean {
    return !["idle", "ended"].includes(this.#replica(id).state);
  }

  dataDirectory(id: string): string {
    return this.#replica(id).dataDirectory;
  }

  /** The process id of a replica. Requires: the replica is running. */
  pid(id: string): number {
    const process = this.#replica(id).process;
    if (!process) throw new Error(`${id} has no process`);
    return process.pid;
  }

  /** Starts a stopped replica with additional flags. Resolves when the replica is ready. */
  async start(id: string, ...flags: string[]): Promise<void> {
    await this.#replica(id).start(flags);
  }

  /** Starts all stopped replicas, and waits until each replica sees all others alive. */
  async startAll(): Promise<void> {
    const down = [...this.#replicas.values()].filter(({ id }) => !this.isRunning(id));
    await Promise.all(down.map((replica) => replica.start()));
    await this.waitUp();
  }

  /** Stops a replica with SIGTERM. Resolves to a text such as `ended with exit code 0`. */
  async stop(id: string): Promise<string> {
    await this.#replica(id).stop();
    return this.#replica(id).ending;
  }

  /** Kills a replica with SIGKILL. Resolves when the process has ended. */
  async kill9(id: string): Promise<void> {
    await this.#replica(id).kill();
  }

  /** Pauses a replica with SIGSTOP. Resolves when the process has stopped. */
  async pause(id: string): Promise<void> {
    await this.#replica(id).pause();
  }

  /** Continues a paused replica with SIGCONT. */
  resume(id: string): void {
    this.#replica(id).resume();
  }

  /** Waits until a replica ends by itself. Resolves to a text such as `ended with exit code 9`. */
  async ended(id: string): Promise<string> {
    await this.#replica(id).ended;
    return this.#replica(id).ending;
  }

  /** Runs `quartet client --config … ARGS`. */
  async client(...args: string[]): Promise<CommandResult> {
    return await this.clientWithInput("", ...args);
  }

  /** Runs `quartet client --config … ARGS` with `input` on stdin. */
  async clientWithInput(input: string, ...args: string[]): Promise<CommandResult> {
    return await runQuartet(["client", "--config", this.config, ...args], input);
  }

  /** Waits until these replicas see each other alive; without ids, all replicas. */
  async waitUp(...ids: string[]): Promise<void> {
    const named = ids.length === 0 ? [] : ["--replica", ids.join(",")];
    const { code, stderr } = await this.client("wait", "up", "--timeout", UP_WITHIN, ...named);
    if (code !== 0) throw new Error(`the replicas are not up within ${UP_WITHIN}: ${stderr.trim()}`);
  }

  /** Runs `wait` until the replicas answer before its timeout. Why: without answers it cannot give a reason. */
  answeredWait(...args: string[]): Promise<CommandResult> {
    return eventually(async () => {
      const result = await this.client("wait", ...args);
      return !result.stderr.includes("no answer yet") && result;
    }, { withinMs: 20_000, what: "wait gets an answer" });
  }

  /** The log of a replica. */
  async log(id: string): Promise<string> {
    return await Deno.readTextFile(this.#replica(id).logFile);
  }

  /** The last lines of all logs, as text for the developer. */
  logs(): string {
    return [...this.#replicas.values()].flatMap(({ id, logFile, state }) => [
      `${id} is ${state}; the end of ${logFile}:`,
      ...lastLines(logFile, EXCERPT_LINES).map((line) => `  ${id} | ${line}`),
    ]).join("\n");
  }

  /** Keeps the directory after the test, to find out why the test failed. */
  keepDirectory(): void {
    this.#keepsDirectory = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#replicas.values()].map((replica) => replica.stop()));
    if (!this.#keepsDirectory) await Deno.remove(this.directory, { recursive: true });
  }

  #replica(id: string): TestReplica {
    const replica = this.#replicas.get(id);
    if (!replica) throw new Error(`no replica ${id}; there are ${this.ids.join(", ")}`);
    return replica;
  }
}

/** Runs `body`. If it fails, keeps the directory of the cluster, and adds the logs to the error. */
export async function withLogs(
  cluster: Pick<LocalCluster, "directory" | "keepDirectory" | "logs">,
  body: () => Promise<void>,
): Promise<void> {
  try {
    await body();
  } catch (cause) {
    cluster.keepDirectory();
    // The test runner also prints the cause.
    throw new Error(`failed with these logs\n${cluster.logs()}\nkept: ${cluster.directory}`, { cause });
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
