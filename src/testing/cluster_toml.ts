/** Writes the `cluster.toml` of a test cluster, and picks addresses for its replicas. @module */
import { randomBytes } from "node:crypto";
import { dirname, join } from "@std/path";
import { ownAccount, RECORD_FILE, recordDirectories, SECRET_FILE } from "../config/file/local_record.ts";

type Fields = Readonly<Record<string, string | number | boolean>>;

/** The configuration of a test cluster. */
export interface ClusterOptions {
  /** The number of replicas, which are named r1, r2, and so on; default: 4. */
  readonly replicas?: number;
  /**
   * Fields of `[keyspace.main]`. They override the defaults: byte keys, a copy on every replica, and QUORUM.
   */
  readonly keyspace?: Fields;
  /** Tables `[keyspace.NAME]` that replace `[keyspace.main]`. The first one is the default keyspace. */
  readonly keyspaces?: Readonly<Record<string, Fields>>;
  /** Fields of `[settings]`. */
  readonly settings?: Fields;
  /** Top-level fields, such as `secret`. */
  readonly top?: Readonly<Record<string, string | number | boolean | readonly string[]>>;
  /** Whether the replicas serve the HTTP API. */
  readonly http?: boolean;
  /**
   * Whether the replicas run inside the process of the test. They start much faster there, but cannot be killed or
   * paused. With `QUARTET_BINARY` or `launcher`, the replicas always run as separate processes.
   */
  readonly inProcess?: boolean;
  /** A program that starts the replicas instead of `quartet`, with the same arguments. */
  readonly launcher?: string;
  /** One host for each replica to listen on; default: loopback hosts. */
  readonly hosts?: readonly string[];
}

/** The id and the address of one replica in a test cluster. */
export interface TestMember {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly httpPort: number;
}

/** Writes `cluster.toml` to `directory`, and returns the address of each replica. */
export function writeClusterToml(
  directory: string,
  { replicas = 4, keyspace = {}, keyspaces, settings = {}, top = {}, http = false, hosts }: ClusterOptions =
    {},
): { configFile: string; places: TestMember[] } {
  const places = hosts?.map(placeAt) ?? pickPlaces(replicas);
  const tables = keyspaces ?? {
    main: { keys: "byte", partitioner: "all", replication: replicas, default_level: "QUORUM", ...keyspace },
  };
  const text = [
    lines({ cluster: "test", default_keyspace: Object.keys(tables)[0] ?? "", ...top }),
    ...places.map(({ id, host, port, httpPort }) =>
      `[[replica]]\n${
        lines({ id, address: `${host}:${port}`, ...(http ? { http: `${host}:${httpPort}` } : {}) })
      }`
    ),
    ...Object.entries(tables).map(([name, table]) => `[keyspace.${name}]\n${lines(table)}`),
    `[settings]\n${lines(settings)}`,
  ].join("\n");
  const configFile = join(directory, "cluster.toml");
  // Keep the file private, because a replica refuses a secret that other users can read.
  Deno.writeTextFileSync(configFile, text, { mode: 0o600 });
  return { configFile, places };
}

/** Gives a cluster the record and the secret of `--private`, so that the test's clients find their way in by the port. */
export function makePrivate(configFile: string): void {
  const { beside } = recordDirectories(configFile);
  const record = { user: "a test", account: ownAccount() ?? "", data: join(dirname(configFile), "data") };
  Deno.mkdirSync(beside, { recursive: true });
  Deno.writeTextFileSync(join(beside, SECRET_FILE), randomBytes(24).toString("hex"), { mode: 0o600 });
  Deno.writeTextFileSync(join(beside, RECORD_FILE), JSON.stringify(record));
}

/**
 * Picks loopback addresses that are probably free.
 *
 * On Linux, each cluster gets a random loopback host of its own. Why: on 127.0.0.1, another connection could take the
 * port of a replica while the replica is down. Other systems may have only 127.0.0.1, so there it picks free ports.
 */
export function pickPlaces(count: number): TestMember[] {
  const ids = Array.from({ length: count }, (_, index) => `r${index + 1}`);
  if (Deno.build.os === "linux") {
    const [a, b, c] = randomBytes(3);
    const host = `127.${1 + a! % 254}.${b}.${1 + c! % 254}`;
    return ids.map((_, index) => placeAt(host, index));
  }
  const listeners = [...ids, ...ids].map(() => Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  const ports = listeners.map(({ addr }) => addr.port);
  const places = ids.map((id, index) => ({
    id,
    host: "127.0.0.1",
    port: ports[index]!,
    httpPort: ports[ids.length + index]!,
  }));
  for (const listener of listeners) listener.close();
  return places;
}

function placeAt(host: string, index: number): TestMember {
  return { id: `r${index + 1}`, host, port: 7411 + index, httpPort: 8411 + index };
}

function lines(fields: Fields): string {
  return Object.entries(fields).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`).join("");
}
