/** The clients of `--watches`. Each has its own connection to one server, and stays with that server. @module */
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import type { WatchOptions } from "../../../src/client/library/changes.ts";
import type { connect } from "../../../src/client/library/connect.ts";
import { LEDGER } from "../dialects.ts";
import type { LoadCommand } from "../load_command.ts";

const require = createRequire(import.meta.url);

/** A serializable get is what etcd has in place of `ONE`. */
const IS_SERIALIZABLE = true;

/** A watch that fails, or starts over without `onReset`, ends the process, because the figures would be wrong. */
export interface WatchClient {
  /** Reads the server's own copy, without asking the other servers. */
  get(key: string): Promise<unknown>;
  /** Watches a key from now on, or from the cursor `after`. Resolves to a cursor when the server has answered. */
  watch(
    key: string,
    onChange: () => void,
    options?: Pick<WatchOptions, "after" | "onReset">,
  ): Promise<string>;
  close(): unknown;
}

/** The fields of etcd's `WatchResponse` that are used here. */
interface EtcdWatchResponse {
  readonly header: { readonly revision: string };
  readonly watch_id: string;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly events: readonly unknown[];
}

/** Connects to each server in `places`. */
export function openWatchClients({ store, places }: LoadCommand): Promise<WatchClient[]> {
  const open = store === "etcd" ? openEtcd : openQuartet;
  return Promise.all(places.map(({ host, port }) => open(`${host}:${port}`)));
}

async function openQuartet(address: string): Promise<WatchClient> {
  const quartet: { connect: typeof connect } = require("./quartet/lib/client.js");
  const kv = await quartet.connect({ addresses: [address], discover: false, keyspace: LEDGER });
  const failOnReset = (): never => {
    throw new Error("a watch of quartet has started over");
  };
  return {
    get: (key) => kv.get(key, { level: "ONE" }),
    watch: (key, onChange, { after, onReset = failOnReset } = {}) =>
      new Promise((onBegun) => {
        consume(kv.watch({ key, after, onReset, onProgress: ({ next }) => onBegun(next) }), onChange);
      }),
    close: () => kv.close(),
  };
}

async function consume(changes: AsyncIterable<unknown>, onChange: () => void): Promise<void> {
  for await (const _ of changes) onChange();
}

/** Uses the gRPC stream directly, because etcd3's own watchers search a list of all watches for each event. */
async function openEtcd(address: string): Promise<WatchClient> {
  const grpcOptions = { "grpc.use_local_subchannel_pool": 1 };
  const etcd = new (require("etcd3").Etcd3)({ hosts: `http://${address}`, grpcOptions });
  const stream = await etcd.watchClient.watch();
  // etcd confirms the watches of a stream in the order of their requests.
  const unconfirmed: { onChange(): void; onBegun(cursor: string): void }[] = [];
  const listeners = new Map<string, () => void>();
  stream.on("data", (response: EtcdWatchResponse) => {
    if (response.canceled) throw new Error("etcd has canceled a watch");
    if (response.created) {
      const { onChange, onBegun } = unconfirmed.shift()!;
      listeners.set(response.watch_id, onChange);
      onBegun(response.header.revision);
    }
    for (const _ of response.events) listeners.get(response.watch_id)!();
  });
  return {
    get: (key) => etcd.get(key).serializable(IS_SERIALIZABLE).string(),
    watch(key, onChange, { after } = {}): Promise<string> {
      const startRevision = after === undefined ? 0 : Number(after) + 1;
      stream.write({ create_request: { key: Buffer.from(key), start_revision: startRevision } });
      return new Promise((onBegun) => unconfirmed.push({ onChange, onBegun }));
    },
    close(): void {
      // The stream reports its own cancellation as an error.
      stream.on("error", () => {}).cancel();
      etcd.close();
    },
  };
}
