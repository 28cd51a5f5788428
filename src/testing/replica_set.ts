/**
 * The replicas of a test cluster, as child processes. This file is part of the npm package and also runs on Node, so it
 * imports neither the code of the `quartet` commands nor the `Host` that runs a replica. `LocalCluster` in
 * `tests/harness/processes.ts` adds both, to run commands and replicas inside the test's process.
 * @module
 */
import { TextDecoder } from "node:util";
import { join, resolve } from "@std/path";
import { PROGRAM_ROOT, quartetCommand, quartetProgram } from "./quartet_command.ts";
import { lastLines } from "../cli/local/log_file.ts";
import { type Launch, ReplicaProcess } from "../cli/local/replica_process.ts";
import { type ClusterOptions, type TestMember, writeClusterToml } from "./cluster_toml.ts";
import type { TestReplica } from "./hosted_replica.ts";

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
  return path === undefined || path === "" ? undefined : resolve(PROGRAM_ROOT, path);
}

/** Creates a replica that calls `onDeath` if it exits without having been stopped or killed by the test. */
export type MakeReplica = (
  id: string,
  launch: Launch,
  onDeath: (replica: TestReplica) => void,
) => TestReplica;

const makeProcess: MakeReplica = (id, launch, onDeath) =>
  new ReplicaProcess(id, launch, (replica, wasExpected) => wasExpected || onDeath(replica));

/** A running cluster with its own directory. Disposing stops the replicas and removes the directory. */
export class ReplicaSet implements AsyncDisposable {
  readonly directory: string;
  /** The path of `cluster.toml`. */
  readonly config: string;
  /** The address of each replica, in the order of the ids. */
  readonly places: readonly TestMember[];
  /** One message for each replica that has exited without having been stopped or killed by the test. */
  readonly deaths: string[] = [];
  readonly #replicas: ReadonlyMap<string, TestReplica>;
  #keepsDirectory = false;

  /** Writes the configuration file into a new directory, but starts no replica. */
  constructor(options: ClusterOptions, makeReplica: MakeReplica = makeProcess) {
    const program = quartetProgram(options.launcher ?? binaryUnderTest());
    this.directory = Deno.makeTempDirSync({ prefix: "quartet-test-" });
    const { configFile, places } = writeClusterToml(this.directory, options);
    const launch: Launch = { configFile, dataDirectory: join(this.directory, "data"), program };
    this.config = configFile;
    this.places = places;
    const onDeath = ({ id, ending }: TestReplica): void => void this.deaths.push(`${id} ${ending}`);
    this.#replicas = new Map(places.map(({ id }) => [id, makeReplica(id, launch, onDeath)]));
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
    const [command, words] = quartetCommand(binaryUnderTest(), ["client", "--config", this.config, ...args]);
    const { code, stdout, stderr } = await new Deno.Command(command, { args: words }).output();
    const decoder = new TextDecoder();
    return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
  }

  /** Waits until these replicas see each other alive; without ids, all replicas. */
  async waitUp(...ids: string[]): Promise<void> {
    const named = ids.length === 0 ? [] : ["--replica", ids.join(",")];
    const { code, stderr } = await this.client("wait", "up", "--timeout", UP_WITHIN, ...named);
    if (code !== 0) throw new Error(`the replicas are not up within ${UP_WITHIN}: ${stderr.trim()}`);
  }

  /** The log of a replica. */
  async log(id: string): Promise<string> {
    return await Deno.readTextFile(this.#replica(id).logFile);
  }

  /** The last lines of each replica's log, as text to print when a test fails. */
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
