/** The client of a key-value bucket in NATS JetStream. Each server is named after its port. @module */
import { createRequire } from "node:module";
import { eventually } from "../../../src/testing/eventually.ts";
import { KEYSPACE } from "../dialects.ts";
import type { LoadCommand } from "../load_command.ts";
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
