/** The clients of a key-value bucket and of a work queue in NATS JetStream. Each server is named after its port. @module */
import { createRequire } from "node:module";
import { eventually } from "../../../src/testing/eventually.ts";
import { KEYSPACE } from "../dialects.ts";
import type { LoadCommand } from "../load_command.ts";
import type { JobQueue } from "./queue_probe.ts";
import type { Library } from "./workloads.ts";

const require = createRequire(import.meta.url);

/** A request before the first election gets no answer, so it is repeated soon. */
const SETUP_TIMEOUT_MS = 300;
const SETUP_MS_MAX = 30_000;

/** Connects to the only server in `places`, or to the leader if there are several. */
export async function openNats({ places }: LoadCommand): Promise<Library> {
  const port = places.length === 1 ? places[0]!.port : await natsLeaderPort(places);
  const connection = await connect(places.filter((place) => place.port === port));
  const { Kvm } = require("@nats-io/kv");
  const bucket = await new Kvm(connection).open(KEYSPACE, { allow_direct: true });
  // A new bucket reports its leader before each server can route a put to that leader.
  await eventually(() => bucket.put("probe", ""), { withinMs: SETUP_MS_MAX, what: "NATS takes a put" });
  return {
    put: (key, value) => bucket.put(key, value),
    get: async (key) => (await bucket.get(key))?.string(),
    async watch(key, onChange): Promise<void> {
      for await (const entry of await bucket.watch({ key, include: "updates" })) onChange(entry.string());
    },
    close: () => connection.close(),
  };
}

/** Opens a stream with three replicas that deletes a message once it is acknowledged, at the server that leads it. */
export async function openNatsQueue({ places }: LoadCommand): Promise<JobQueue> {
  const { jetstream, jetstreamManager } = require("@nats-io/jetstream");
  const name = "jobs";
  const first = await connect(places);
  const port = await eventually(async () => {
    const { streams, consumers } = await jetstreamManager(first, { timeout: SETUP_TIMEOUT_MS });
    await streams.add({ name, subjects: [name], retention: "workqueue", storage: "file", num_replicas: 3 });
    const consumer = await consumers.add(name, { durable_name: name, ack_policy: "explicit" });
    return consumer.cluster.leader !== undefined && Number((await streams.info(name)).cluster.leader);
  }, { withinMs: SETUP_MS_MAX, what: "the work queue of NATS has a leader" }).finally(() => first.close());
  const connection = await connect(places.filter((place) => place.port === port));
  const stream = jetstream(connection);
  const consumer = await stream.consumers.get(name, name);
  return {
    add: (data) => stream.publish(name, JSON.stringify(data)),
    async finish(count, concurrency): Promise<void> {
      // Fetch in batches, which is faster than a request for each place.
      for (let left = count; left > 0;) {
        const acks: Promise<unknown>[] = [];
        for await (const message of await consumer.fetch({ max_messages: Math.min(left, concurrency) })) {
          message.json();
          acks.push(message.ackAck());
        }
        left -= (await Promise.all(acks)).length;
      }
    },
    close: () => connection.close(),
  };
}

/** Creates the bucket if it is missing, and waits until it has a leader and two followers that are up to date. */
export async function natsLeaderPort(places: LoadCommand["places"]): Promise<number> {
  const { Kvm } = require("@nats-io/kv");
  const { jetstream } = require("@nats-io/jetstream");
  const connection = await connect(places);
  const buckets = new Kvm(jetstream(connection, { timeout: SETUP_TIMEOUT_MS }));
  return await eventually(async () => {
    const bucket = await buckets.create(KEYSPACE, { replicas: 3 });
    const { leader, replicas } = (await bucket.status()).streamInfo.cluster;
    const followers = replicas.filter(({ current }: { current: boolean }) => current);
    return leader !== undefined && followers.length === 2 && Number(leader);
  }, { withinMs: SETUP_MS_MAX, what: "the bucket of NATS has a leader" }).finally(() => connection.close());
}

function connect(places: LoadCommand["places"]): Promise<{ close(): Promise<void> }> {
  const servers = places.map(({ host, port }) => `${host}:${port}`);
  return require("@nats-io/transport-node").connect({ servers, ignoreClusterUpdates: true });
}
