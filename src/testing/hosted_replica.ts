/**
 * One replica in the process of the test, with real sockets and a real disk. The test can start and stop the
 * replica, but not kill or pause it.
 * @module
 */
import { join } from "@std/path";
import {
  type Launch,
  type ReplicaProcess,
  type ReplicaState,
  StartError,
} from "../cli/local/replica_process.ts";
import { readConfigFile } from "../config/file/config_file.ts";
import { findStart } from "../start/find_cluster.ts";
import { Host } from "../host/host.ts";
import { HostLog } from "../host/log.ts";
import { runningConfig } from "../replica/configuration/configuration_start.ts";
import { siteAt } from "../start/site.ts";

/**
 * What a test cluster can do with a replica, whether the replica runs inside the process of the test or as a separate
 * process.
 */
export type TestReplica = Pick<
  ReplicaProcess,
  | ("id" | "dataDirectory" | "logFile" | "state" | "ending" | "process" | "ended")
  | ("start" | "stop" | "kill" | "pause" | "resume")
>;

/** A replica in the process of the test. */
export class HostedReplica implements TestReplica {
  readonly id: string;
  readonly dataDirectory: string;
  readonly logFile: string;
  readonly process = undefined;
  readonly ended: Promise<void> = Promise.resolve();
  readonly #configFile: string;
  readonly #onHalt: () => void;
  #state: ReplicaState = "idle";
  #ending = "";
  #stop: (() => Promise<void>) | undefined;

  /** `onHalt` is called when the replica halts because of an error. */
  constructor(id: string, launch: Launch, onHalt: (replica: HostedReplica) => void) {
    this.id = id;
    this.dataDirectory = join(launch.dataDirectory, id);
    this.logFile = join(launch.dataDirectory, `${id}.log`);
    this.#configFile = launch.configFile;
    this.#onHalt = () => onHalt(this);
  }

  get state(): ReplicaState {
    return this.#state;
  }

  get ending(): string {
    return this.#ending;
  }

  async start(flags: readonly string[] = []): Promise<void> {
    if (flags.length > 0) this.#refuse(`started with ${flags.join(" ")}`);
    const config = await readConfigFile(this.#configFile);
    if (!config.ok) throw new Error(config.failure.join("; "));
    await Deno.mkdir(join(this.dataDirectory, ".."), { recursive: true });
    const log = new HostLog(this.logFile);
    this.#state = "starting";
    const halt = (cause: unknown): void => {
      this.#ending = `halted: ${cause instanceof Error ? cause.stack : cause}`;
      log.write("error", this.#ending);
      this.#onHalt();
    };
    const { id, dataDirectory } = this;
    try {
      const found = await findStart({
        id,
        file: config.value,
        site: siteAt(dataDirectory),
        isRebuilt: false,
        onWait: () => {},
      });
      if (!found.ok) throw new Error(found.failure.message);
      const start = found.value;
      const onNews = (news: string): void => halt(`it cannot ${news} within the test; omit inProcess`);
      const host = await Host.start({
        config: runningConfig(start),
        start,
        id,
        dataDirectory,
        log,
        halt,
        onNews,
      });
      this.#stop = async () => {
        await host.stop();
        log.close();
      };
      await host.ready;
      this.#state = "ready";
    } catch (cause) {
      this.#state = "ended";
      log.close();
      throw new StartError(`${id} did not start: ${cause instanceof Error ? cause.message : cause}`, {
        cause,
      });
    }
  }

  async stop(): Promise<void> {
    const stop = this.#stop;
    if (stop === undefined) return;
    this.#stop = undefined;
    this.#state = "stopping";
    await stop();
    this.#state = "idle";
    this.#ending = "ended with exit code 0";
  }

  kill(): Promise<void> {
    return this.#refuse("killed");
  }

  pause(): Promise<void> {
    return this.#refuse("paused");
  }

  resume(): void {
    this.#refuse("resumed");
  }

  #refuse(what: string): never {
    throw new TypeError(`${this.id} runs within the test and cannot be ${what}; omit inProcess`);
  }
}
