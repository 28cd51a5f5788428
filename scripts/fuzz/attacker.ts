/**
 * Runs the attacks in a separate thread, to avoid slowing down the well-behaved clients. The thread pauses
 * and resumes on request, logs each attack before starting it, and reports its counters every second.
 * @module
 */
import { parentPort, workerData } from "node:worker_threads";
import { Random } from "../../src/base/random.ts";
import type { ClusterConfig, Member } from "../../src/config/cluster.ts";
import { parseJson } from "../../src/protocol/fields.ts";
import { parseServerHello } from "../../src/transport/hello.ts";
import { ATTACKS } from "./attacks.ts";
import { Budget, sleep } from "./budget.ts";
import { helloAs } from "./hellos.ts";
import { HostileConnection, openAndReset } from "./hostile_connection.ts";

/** The parameters of the attacker thread. */
export interface AttackerOrder {
  readonly config: ClusterConfig;
  /** The replicas to attack. */
  readonly replicas: readonly Member[];
  readonly seed: number;
  /** The maximum number of attacks that begin each second. */
  readonly rate: number;
  readonly logFile: string;
}

const EXAMPLE_CHARS_MAX = 300;

const budget = new Budget();
let usedHello = "";

/** Starts random attacks up to the given rate, without waiting for earlier ones to end. */
async function attack({ config, replicas, seed, rate, logFile }: AttackerOrder): Promise<void> {
  const random = new Random(seed);
  const bag = Object.entries(ATTACKS).flatMap(([name, { weight }]) => Array<string>(weight).fill(name));
  const log = await Deno.open(logFile, { create: true, append: true, mode: 0o600 });
  for (let index = 0;; index++) {
    await budget.resumed;
    const name = random.pick(bag);
    const replica = random.pick(replicas);
    const { connections = 1 } = ATTACKS[name]!;
    const randoms = Array.from({ length: connections }, () => random.fork());
    if (budget.takes(name, connections)) {
      log.writeSync(new TextEncoder().encode(`${new Date().toISOString()} ${index} ${name} ${replica.id}\n`));
      for (const each of randoms) void connect(name, replica, each, config);
    }
    await sleep(1000 / rate);
  }
}

async function connect(name: string, replica: Member, random: Random, config: ClusterConfig): Promise<void> {
  const { as, steps, check, neverReads, staysPlain, resetsAtOnce } = ATTACKS[name]!;
  const place = as === "http" ? replica.http! : replica;
  if (resetsAtOnce) return await openAndReset(place, budget);
  const connection = await HostileConnection.open(place, budget);
  if (connection === undefined) return;
  const isOrderly = random.chance(500);
  const reads = !neverReads && (check !== undefined || random.chance(800));
  const readsHello = as !== "http" && as !== "stranger";
  if (config.authority !== undefined && !staysPlain && random.chance(900)) {
    if (as !== "http") await connection.readLine();
    await connection.secure(config.authority);
  }
  const server = parseServerHello(parseJson(readsHello ? await connection.readLine() ?? "" : ""));
  // A replica that has too many connections may send an error instead of its hello.
  if (readsHello && !server.ok) return await connection.end(isOrderly);
  const scene = { random, config, usedHello, server: server.ok ? server.value : undefined as never };
  if (server.ok && (as === "peer" || as === "client" && server.value.auth)) {
    usedHello = helloAs(as, scene);
    await connection.send(usedHello);
  }
  const onLine = (line: string): void => {
    // A stored value cannot cause a false match, because JSON escapes line breaks.
    const hasBug = line.endsWith("HTTP/1.1 500 Internal Server Error\r");
    const objection = hasBug ? "a replica answered with an internal server error" : check?.(line, scene);
    if (objection === undefined) return;
    const example = [connection.lastSent, line].map((text) => text.slice(0, EXAMPLE_CHARS_MAX)).join(" → ");
    budget.onObjection(`${name}: ${objection}`, example);
  };
  if (reads) void connection.readLines(onLine);
  for (const step of steps(scene)) {
    if (connection.isLost) break;
    await (typeof step === "number" ? sleep(step) : connection.send(step));
  }
  await connection.end(isOrderly);
}

if (parentPort !== null) {
  const port = parentPort;
  port.on("message", (word: "pause" | "resume") => budget[word]());
  setInterval(() => port.postMessage(budget.spent), 1000);
  await attack(workerData as AttackerOrder);
}
