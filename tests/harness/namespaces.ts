/**
 * A cluster whose replicas run in separate network namespaces. They are connected to two switches with one
 * cable between them. Unplugging the cable causes a partition outside the code of quartet. Requires Linux and
 * root.
 * @module
 */
import { join } from "@std/path";
import { lastLines } from "../../src/cli/local/log_file.ts";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { whyNoProgram } from "./abilities.ts";
import { type ClusterOptions, type TestMember, writeClusterToml } from "../../src/testing/cluster_toml.ts";
import { binaryUnderTest, type CommandResult, runCommand } from "./processes.ts";

const UP_WITHIN = "30s";

/** The reason why this user cannot create network namespaces here; undefined if the namespaces work. */
export async function whyNoNamespaces(): Promise<string | undefined> {
  if (Deno.build.os !== "linux") return "only Linux has network namespaces";
  const missing = await whyNoProgram("ip");
  if (missing !== undefined) return missing;
  // The name is random. Why: test files that run at the same time share one process id.
  const name = `qt${crypto.randomUUID().slice(0, 8)}`;
  const made = await runCommand("ip", ["link", "add", name, "type", "bridge"]);
  if (made.code !== 0) return "network namespaces cannot be created here";
  await runCommand("ip", ["link", "del", name]);
  const added = await runCommand("ip", ["netns", "add", name]);
  if (added.code !== 0) return "network namespaces cannot be created here";
  await runCommand("ip", ["netns", "del", name]);
  return undefined;
}

/**
 * A cluster with the first half of its replicas on one switch and the rest on the other. The test is
 * connected to the first switch. Disposing removes all processes, files and network devices.
 */
export class NamespaceCluster implements AsyncDisposable {
  readonly directory: string;
  readonly #config: string;
  readonly #tag: string;
  readonly #network: string;
  /** The address of each replica, in the order of the ids. */
  readonly places: readonly TestMember[];
  readonly #running = new Set<Deno.ChildProcess>();
  readonly #undo: string[][] = [];

  private constructor(directory: string, options: ClusterOptions) {
    this.directory = directory;
    // Link names have at most 15 characters, and must be unique because other tests run at the same time.
    const drawn = crypto.getRandomValues(new Uint8Array(3));
    this.#tag = `q${[...drawn].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`;
    const count = options.replicas ?? 4;
    this.#network = `10.${drawn[0]}.${drawn[1]}`;
    const hosts = Array.from({ length: count }, (_, index) => `${this.#network}.${index + 1}`);
    const { configFile, places } = writeClusterToml(directory, { ...options, hosts });
    this.#config = configFile;
    this.places = places;
  }

  /** Creates the network, starts all replicas, and waits until each replica sees all others alive. */
  static async start(options: ClusterOptions): Promise<NamespaceCluster> {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    const cluster = new NamespaceCluster(directory, options);
    try {
      await cluster.#lay();
      for (const { id } of cluster.places) cluster.#spawn(id);
      const { code, stderr } = await cluster.client("r1", ["wait", "up", "--timeout", UP_WITHIN]);
      if (code !== 0) throw new Error(`the replicas are not up: ${stderr}`);
    } catch (error) {
      const logs = cluster.places.map(({ id }) => cluster.log(id)).join("\n");
      await cluster[Symbol.asyncDispose]();
      throw new Error(`the test's cluster did not start\n${logs}`, { cause: error });
    }
    return cluster;
  }

  /** Runs `quartet client` in the namespace of this replica, with `input` on stdin. */
  async client(id: string, args: readonly string[], input = ""): Promise<CommandResult> {
    const [command, words] = quartetCommand(binaryUnderTest(), ["client", "--config", this.#config, ...args]);
    return await runCommand("ip", ["netns", "exec", this.#namespace(id), command, ...words], input);
  }

  /** Unplugs the cable between the two switches. */
  async cut(): Promise<void> {
    await ip("link", "set", `${this.#tag}j`, "down");
  }

  /** Plugs the cable in again. */
  async heal(): Promise<void> {
    await ip("link", "set", `${this.#tag}j`, "up");
  }

  /** The number of bytes that the cable has carried in both directions, including network headers. */
  async cableBytes(): Promise<number> {
    const directory = `/sys/class/net/${this.#tag}j/statistics`;
    const texts = ["rx_bytes", "tx_bytes"].map((name) => Deno.readTextFile(`${directory}/${name}`));
    return (await Promise.all(texts)).reduce((sum, text) => sum + Number(text), 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const running = [...this.#running];
    for (const replica of running) replica.kill("SIGTERM");
    await Promise.all(running.map((replica) => replica.status));
    for (const args of this.#undo.reverse()) await ip(...args);
    await Deno.remove(this.directory, { recursive: true });
  }

  /** The last lines of a replica's log. */
  log(id: string): string {
    const path = join(this.directory, `${id}.log`);
    return lastLines(path, 30).map((line) => `  ${id} | ${line}`).join("\n");
  }

  async #lay(): Promise<void> {
    const tag = this.#tag;
    for (const side of ["a", "b"]) {
      await this.#add(["link", "add", tag + side, "type", "bridge"], ["link", "del", tag + side]);
      await ip("link", "set", tag + side, "up");
    }
    await ip("addr", "add", `${this.#network}.254/24`, "dev", `${tag}a`);
    await this.#add(
      ["link", "add", `${tag}j`, "type", "veth", "peer", "name", `${tag}k`],
      ["link", "del", `${tag}j`],
    );
    await ip("link", "set", `${tag}j`, "master", `${tag}a`, "up");
    await ip("link", "set", `${tag}k`, "master", `${tag}b`, "up");
    for (const [index, { id, host }] of this.places.entries()) {
      const [namespace, port] = [this.#namespace(id), `${tag}p${index}`];
      await this.#add(["netns", "add", namespace], ["netns", "del", namespace]);
      // The cleanup removes the link by name. Why: deleting a namespace may remove its end of the cable late,
      // or never.
      await this.#add(
        ["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", namespace],
        ["link", "del", port],
      );
      await ip("link", "set", port, "master", tag + (index < this.places.length / 2 ? "a" : "b"), "up");
      await ip("-n", namespace, "addr", "add", `${host}/24`, "dev", "eth0");
      await ip("-n", namespace, "link", "set", "eth0", "up");
      await ip("-n", namespace, "link", "set", "lo", "up");
    }
  }

  async #add(args: string[], undo: string[]): Promise<void> {
    await ip(...args);
    this.#undo.push(undo);
  }

  #spawn(id: string): void {
    const data = join(this.directory, id);
    const args = ["replica", "--config", this.#config, "--id", id, "--data", data, "--insecure"];
    const [command, words] = quartetCommand(binaryUnderTest(), args);
    const log = Deno.openSync(join(this.directory, `${id}.log`), { create: true, write: true });
    const child = new Deno.Command("ip", {
      args: ["netns", "exec", this.#namespace(id), command, ...words],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    void child.stderr.pipeTo(log.writable);
    this.#running.add(child);
    void child.status.then(() => this.#running.delete(child));
  }

  #namespace(id: string): string {
    return `${this.#tag}-${id}`;
  }
}

async function ip(...args: string[]): Promise<void> {
  const { code, stderr } = await runCommand("ip", args);
  if (code !== 0) throw new Error(`ip ${args.join(" ")}: ${stderr.trim()}`);
}
