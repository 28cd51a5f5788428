/**
 * A load generator like `../load.ts`, but for Node, and with the client library of each store. A client is a loop that
 * has one call in flight.
 * @module
 */
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import type { connect } from "../../../src/client/library/connect.ts";
import { keyName, KEYSPACE, LEDGER } from "../dialects.ts";
import { Histogram } from "../histogram.ts";
import type { LoadCommand, Probe } from "../load_command.ts";
import { natsLeaderPort, openNats, openNatsQueue } from "./nats.ts";
import { GapMeter, timeCalls, timeWatch } from "./probes.ts";
import { quartetQueue, timeQueue } from "./queue_probe.ts";
import { runPhases } from "./schedule.ts";
import { openWatchClients } from "./watch_clients.ts";
import { watchProbes } from "./watch_probes.ts";
import { type Library, Records } from "./workloads.ts";

const WARM_UP_MS = 300;

const require = createRequire(import.meta.url);

function connectTo({ places, level, workload, probe }: LoadCommand): ReturnType<typeof connect> {
  const quartet: { connect: typeof connect } = require(`${process.argv[3] ?? "./quartet"}/lib/client.js`);
  return quartet.connect({
    addresses: places.map(({ host, port }) => `${host}:${port}`),
    secret: process.argv[2] || undefined,
    keyspace: level ? KEYSPACE : LEDGER,
    level: workload ? undefined : level,
    ...probe === "watch" && { discover: false },
  });
}

const LIBRARIES: Record<LoadCommand["store"], (command: LoadCommand) => Library | Promise<Library>> = {
  async quartet(command): Promise<Library> {
    const kv = await connectTo(command);
    return {
      put: (key, value) => kv.put(key, value),
      get: (key) => kv.get(key),
      async range(after, limit): Promise<void> {
        for await (const _ of kv.scan({ after, limit }));
      },
      scan: (isReverse) => kv.scan(isReverse ? { reverse: true } : {}),
      async watch(key, onChange): Promise<void> {
        for await (const { value } of kv.watch({ prefix: key })) onChange(String(value));
      },
      close: () => kv.close(),
    };
  },

  /** The writes of one turn of the event loop share one `WAIT`. */
  redis({ places: [primary], level }): Library {
    const redis = new (require("ioredis"))({ ...primary, enableAutoPipelining: true });
    const count = level === "ONE" ? 0 : level === "THREE" ? 2 : 1;
    let copied: Promise<unknown> | undefined;
    const wait = (resolve: (value: unknown) => void): void => {
      copied = undefined;
      resolve(redis.wait(count, 0));
    };
    return {
      put(key, value): Promise<unknown> {
        const written = redis.set(key, value);
        if (count === 0) return written;
        return Promise.all([written, copied ??= new Promise((resolve) => process.nextTick(wait, resolve))]);
      },
      get: (key) => redis.get(key),
      async *scan(): AsyncIterable<unknown> {
        for await (const keys of redis.scanStream({ count: 1000 })) {
          if (keys.length > 0) yield await redis.mget(keys);
        }
      },
      close: () => redis.disconnect(),
    };
  },

  etcd({ places, level, phases }): Library {
    // On a schedule a member may be sick, so the client knows all of them.
    const hosts = (phases ? places : places.slice(0, 1)).map(({ host, port }) => `http://${host}:${port}`);
    const etcd = new (require("etcd3").Etcd3)({ hosts });
    let cancelWatch: (() => Promise<void>) | undefined;
    return {
      put: (key, value) => etcd.put(key).value(value).exec(),
      get: (key) => etcd.get(key).serializable(level === "ONE").string(),
      range: (after, limit) =>
        etcd.getAll().inRange({ start: `${after}\0`, end: "\0" }).limit(limit).strings(),
      async watch(key, onChange): Promise<void> {
        const watcher = await etcd.watch().key(key).create();
        watcher.on("put", ({ value }: { value: unknown }) => onChange(String(value)));
        cancelWatch = () => watcher.cancel();
      },
      async close(): Promise<void> {
        await cancelWatch?.();
        etcd.close();
      },
    };
  },

  nats: openNats,
};

async function run(command: LoadCommand): Promise<void> {
  const { op, clientCount, keyCount, durationMs, operationCount } = command;
  const library = await LIBRARIES[command.store](command);
  const keys = Array.from({ length: keyCount }, (_, key) => keyName(key));
  const value = "v".repeat(command.valueBytes);
  const getShare = { put: 0, get: 1, mix: 0.9 }[op];
  const latency = new Histogram();
  const errors = { errorCount: 0, firstError: undefined as string | undefined };
  let [startedCount, endedCount, isMeasuring, isOver] = [0, 0, operationCount !== undefined, false];
  const client = async (): Promise<void> => {
    while (!isOver && startedCount !== operationCount) {
      const key =
        keys[operationCount === undefined ? Math.floor(Math.random() * keyCount) : startedCount % keyCount]!;
      const beganMs = performance.now();
      startedCount++;
      try {
        if (Math.random() >= getShare) await library.put(key, value);
        else if (typeof await library.get(key) !== "string") throw new Error(`${key} has no value`);
        if (!isMeasuring) continue;
        endedCount++;
        latency.add((performance.now() - beganMs) * 1000);
      } catch (error) {
        errors.errorCount++;
        errors.firstError ??= String(error);
      }
    }
  };
  const clients = Promise.all(Array.from({ length: clientCount }, client));
  const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
  if (!isMeasuring) await pause(WARM_UP_MS);
  const beganMs = performance.now();
  isMeasuring = true;
  process.stdout.write("\n");
  await (operationCount === undefined ? pause(durationMs) : clients);
  const perSecond = endedCount / (performance.now() - beganMs) * 1000;
  [isMeasuring, isOver] = [false, true];
  await clients;
  library.close();
  process.stdout.write(`${JSON.stringify({ perSecond, latency: [...latency], ...errors })}\n`);
}

async function scan(command: LoadCommand): Promise<void> {
  const library = await LIBRARIES[command.store](command);
  const beganMs = performance.now();
  let count = 0;
  for await (const found of library.scan!(command.isReverse)) {
    count += Array.isArray(found) ? found.length : 1;
  }
  const perSecond = count / (performance.now() - beganMs) * 1000;
  library.close();
  if (count !== command.keyCount) throw new Error(`the scan has found ${count} of ${command.keyCount} keys`);
  process.stdout.write(`\n${JSON.stringify({ perSecond, latency: [], errorCount: 0 })}\n`);
}

async function schedule(command: LoadCommand): Promise<void> {
  const library = await LIBRARIES[command.store](command);
  const value = "v".repeat(command.valueBytes);
  const call = (index: number): Promise<unknown> => {
    const key = keyName(index % command.keyCount);
    return command.op === "mix" && index % 2 === 1 ? library.get(key) : library.put(key, value);
  };
  // The first call waits for the connection, and for a leader.
  await call(0);
  const warm = await runPhases(command.phases!.slice(0, 1), call);
  const { coordinator = "" } = await call(0) as { coordinator?: string };
  process.stdout.write(`${coordinator}\n`);
  const rest = await runPhases(command.phases!.slice(1), call);
  library.close();
  process.stdout.write(`${JSON.stringify([...warm, ...rest])}\n`);
}

/** The workloads and the probes share their records and their connection. */
let shared: { readonly library: Library; readonly records: Records } | undefined;
let gapMeter: GapMeter | undefined;

async function connectOnce(command: LoadCommand): Promise<NonNullable<typeof shared>> {
  if (shared === undefined) {
    const library = await LIBRARIES[command.store](command);
    shared = { library, records: new Records(library, command.valueBytes) };
  }
  return shared;
}

const PROBES: Record<Probe, (command: LoadCommand) => Promise<unknown>> = {
  calls: ({ durationMs }) => timeCalls(shared!.records, durationMs / 1000),
  async watch(command): Promise<number[]> {
    const watcher = await LIBRARIES[command.store](command);
    return await timeWatch(shared!.library, watcher, command.valueBytes).finally(() => watcher.close());
  },
  async beginGap(command): Promise<void> {
    const { library } = await connectOnce(command);
    const value = "v".repeat(command.valueBytes);
    // The first call waits for the connection, and for a leader.
    await library.put("first", value);
    gapMeter = new GapMeter((key) => library.put(key, value));
    await gapMeter.warmUp();
  },
  endGap: () => gapMeter!.finish(),
  coordinator: async () => (await shared!.library.put("probe", "") as { coordinator: string }).coordinator,
  async queue(command): Promise<unknown> {
    const isNats = command.store === "nats";
    return await timeQueue(
      isNats ? await openNatsQueue(command) : quartetQueue(await connectTo(command)),
      command,
    );
  },
  natsLeaderPort: ({ places }) => natsLeaderPort(places),
  ...watchProbes(openWatchClients, (key, value) => shared!.library.put(key, value)),
};

async function runWorkload(command: LoadCommand): Promise<void> {
  const { records } = await connectOnce(command);
  const result = await records.run(command);
  process.stdout.write(`\n${JSON.stringify({ ...result, latency: [...result.latency] })}\n`);
}

for await (const line of createInterface({ input: process.stdin })) {
  const command: LoadCommand = JSON.parse(line);
  if (command.probe) {
    process.stdout.write(`${JSON.stringify(await PROBES[command.probe](command) ?? null)}\n`);
  } else if (command.phases) await schedule(command);
  else if (command.workload) await runWorkload(command);
  else await (command.isScan ? scan : run)(command);
}
// Why: the shared connection would keep the process alive.
if (shared) process.exit();
