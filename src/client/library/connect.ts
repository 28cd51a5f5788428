/** The client library for applications: `connect` returns a client for one keyspace. @module */
import { isAddress, splitAddress } from "../../base/address.ts";
import { type Credentials, credentialsOf, withAuthority } from "../../config/cluster.ts";
import { readConfigFile } from "../../config/file/config_file.ts";
import { realFile } from "../../config/file/local_record.ts";
import type { Level } from "../../protocol/level.ts";
import { parseToken } from "../../protocol/rights.ts";
import { trimSecret, withoutQuotes, withoutSecrets } from "../../protocol/secret_text.ts";
import { Caller } from "../caller.ts";
import { warn } from "../warning.ts";
import type { KvClient } from "./kv_client.ts";
import { ATTEMPT_MS, openClient } from "./open_client.ts";
import { checkOptions } from "./options.ts";
import { type ReplicaAddress, TcpLink } from "../tcp_link.ts";

/** The cluster to connect to, and the defaults for all calls. */
export interface ConnectOptions {
  /**
   * Addresses of replicas, such as `127.0.0.1:7411`, in an array or separated by commas. The client starts with a
   * random one. It learns the other members from the cluster, also those that join later, and tries them when these
   * addresses fail.
   */
  readonly addresses?: string | readonly string[];
  /** With `false`, the client uses only the given addresses, as it must behind a tunnel or a load balancer. */
  readonly discover?: boolean;
  /**
   * With `true`, `connect` does not wait for the cluster, which may be down. The client connects when it can. Until then
   * each call waits for up to its time limit, and fails with the cause, such as `unavailable` or `unauthorized`.
   * A lock and a watch keep trying. The watch misses changes until it has reached a replica, unless `after` is "0".
   */
  readonly lazy?: boolean;
  /**
   * With `true`, calls do not wait in a lasting outage. Once calls have failed for the default time limit (or a longer
   * `timeout_ms`) because no replica can be reached, or a strong keyspace has no majority, new calls that would fail for
   * that reason fail at once, as `definite`. A lost majority is known only after the replicas' `request_timeout_ms`.
   * After the program has not run for about a second, its calls are tried again. Locks, registrations and watches still
   * wait, and so do calls that lack their level in an eventual keyspace.
   */
  readonly fail_fast?: boolean;
  /**
   * The path of a `cluster.toml`, instead of `addresses`. The file's secret is used, unless a secret is set
   * in these options or in the environment. The client follows a local cluster to other ports, and keeps away from
   * those of other people.
   */
  readonly config?: string;
  /** The secret of the cluster, if any. White space around it does not count. */
  readonly secret?: string;
  /**
   * A token from `quartet client token create`, instead of the secret. It also identifies the cluster's
   * authority. With a token or a secret, the client uses TLS where the cluster offers it. It skips a replica
   * that refuses them, which may not know a new token yet. Calls and watches fail with `unauthorized` as soon
   * as most replicas refuse. If a few refuse and the others are down, a call fails that way shortly before
   * its timeout, and a watch keeps trying.
   */
  readonly token?: string;
  /** Never connect without TLS. A token or a cluster file that was made under `required` says the same. */
  readonly tls?: "required";
  /** The certificates of the authorities as PEM, if the replicas have certificate files. A token knows only one. */
  readonly authority?: string;
  /** The keyspace; by default `default_keyspace` of the cluster. */
  readonly keyspace?: string;
  /**
   * The consistency level of reads, and of writes to eventual keyspaces. Defaults to the keyspace's level.
   */
  readonly level?: Level;
  /**
   * Maximum duration of each call in milliseconds, including retries. The default is 5000; with `config` it
   * is twice `request_timeout_ms`, plus 1000. A default limit does not count the time in which the program itself
   * stood still, for up to five such pauses, and is extended while a large answer is still arriving.
   */
  readonly timeout_ms?: number;
}

/** A healthy replica answers at most this much later than `request_timeout_ms`. */
const GRACE_MS = 500;

/** The replicas to connect to, and the time limit of one attempt. */
interface Cluster {
  readonly link: TcpLink;
  readonly replicas: readonly ReplicaAddress[];
  readonly attemptMs: number;
}

/**
 * Connects to a cluster. Throws `QuartetError` if connecting fails, and `TypeError` for invalid options. The
 * client stays with the first cluster that it meets: it skips addresses at which another cluster answers, and
 * fails with `wrong_cluster` if none is left. It recognizes a cluster by its name and, after the first change
 * of the configuration, by a random identity. So give each cluster its own name, and connect again after you
 * have replaced a cluster. A local cluster stays the same when its owner wipes and restarts it.
 *
 * @example
 * ```ts
 * const kv = await connect({ addresses: ["127.0.0.1:7411", "127.0.0.1:7412"], keyspace: "ledger" });
 * await kv.put("greeting", "hello");
 * console.log(await kv.get("greeting")); // => hello
 * kv.close();
 * ```
 */
export async function connect(options: ConnectOptions): Promise<KvClient> {
  const problem = checkOptions("connect", options);
  if (problem !== undefined) throw new TypeError(`connect: ${problem}`);
  const { config } = options;
  const { link, replicas, attemptMs } = config === undefined
    ? clusterAt(options)
    : await clusterIn(config, options);
  const caller = new Caller({ link, replicas, areAllMembers: false, timeoutMs: attemptMs });
  caller.turnTo(replicas[Math.floor(Math.random() * replicas.length)]!.id, { stays: false });
  return await openClient(caller, options);
}

/** The options count more than those of a file. */
function credentialsIn(
  { secret, token, tls, authority }: ConnectOptions,
  file: Credentials = {},
): Credentials {
  if (tls !== undefined && tls !== "required") throw new TypeError('connect: `tls` can only be "required"');
  if (secret !== undefined && token !== undefined) {
    throw new TypeError("connect takes `secret` or `token`, not both");
  }
  if (token !== undefined && parseToken(String(token).trim()) === undefined) {
    throw new TypeError("connect: `token` is no whole token from quartet client token create");
  }
  if (authority !== undefined && !String(authority).includes("-----BEGIN CERTIFICATE-----")) {
    throw new TypeError("connect: `authority` is the text of a certificate in PEM, not its path");
  }
  return {
    ...file,
    ...(secret !== undefined && secretsIn(String(secret))),
    ...(token !== undefined && { secret: token.trim(), oldSecret: undefined }),
    ...(authority !== undefined &&
      withAuthority(String(authority), warn)),
    ...(tls !== undefined && { requiresTls: true }),
  };
}

/**
 * A replica removes the quotes around a secret from a secret file or a variable, but not from `cluster.toml`.
 * So a secret in quotes is proven in both forms.
 */
function secretsIn(text: string): Credentials {
  const [secret, literal] = [trimSecret(withoutQuotes(text)), trimSecret(text)];
  return { secret, oldSecret: literal === secret ? undefined : literal };
}

function clusterAt(options: ConnectOptions): Cluster {
  const { addresses = [] } = options;
  const parts = [addresses].flat().flatMap((each) => String(each).split(","));
  const texts = [...new Set(parts.map((part) => part.trim()))].filter((text) => text !== "");
  if (texts.length === 0) {
    throw new TypeError("connect needs `addresses`, such as 127.0.0.1:7411, or `config`");
  }
  return {
    link: new TcpLink({
      ...credentialsIn(options),
      needsIdentity: true,
      secretAdvice: "pass it to connect as `secret`, or a `token`",
    }),
    replicas: texts.map((text) => ({ id: text, ...placeOf(text) })),
    attemptMs: ATTEMPT_MS,
  };
}

async function clusterIn(path: string, options: ConnectOptions): Promise<Cluster> {
  if (options.addresses !== undefined) {
    throw new TypeError("`addresses` and `config` both name a cluster; use one of them");
  }
  const config = await readConfigFile(path);
  if (!config.ok) throw new TypeError(config.failure.join("; "));
  const { cluster, members, settings, local } = config.value;
  return {
    link: new TcpLink({
      cluster,
      needsIdentity: true,
      ...credentialsIn(options, credentialsOf(config.value)),
      reread: local && rereader(realFile(path), options),
    }),
    replicas: members,
    attemptMs: settings.requestTimeoutMs + GRACE_MS,
  };
}

/** Follows a local cluster from one start to the next. While its directory is wiped, the last answer stands. */
function rereader(path: string, options: ConnectOptions): () => Promise<Credentials | undefined> {
  return async () => {
    const config = await readConfigFile(path);
    if (!config.ok || config.value.local?.mark === undefined) return undefined;
    const { local, members } = config.value;
    return credentialsIn(options, { ...credentialsOf(config.value), local: { ...local, chosen: members } });
  };
}

function placeOf(text: string): { readonly host: string; readonly port: number } {
  if (isAddress(text)) return splitAddress(text);
  throw new TypeError(
    `"${withoutSecrets(text)}" is not an address; allowed: HOST:PORT, such as 127.0.0.1:7411`,
  );
}
