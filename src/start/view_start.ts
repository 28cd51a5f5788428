/**
 * Configures a replica from environment variables instead of a cluster file. `VIEW` lists the members,
 * `IPPORT` is the address of this member, and `K` is the replication factor; `PORT` alone starts a single
 * replica.
 * @module
 */
import { join, resolve } from "@std/path";
import { isAddress, isAnyAddress, splitAddress } from "../base/address.ts";
import { utf8ByteString } from "../base/bytes.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { hash64, hexOf } from "../base/hash64.ts";
import {
  type ClusterConfig,
  type HostAndPort,
  parseClusterConfig,
  placeText,
  TLS_MODES,
} from "../config/cluster.ts";
import { MEMBERS_MAX } from "../protocol/limits.ts";

/** The environment variables, for the help page. */
export const VIEW_ENVIRONMENT: readonly (readonly [name: string, meaning: string])[] = [
  ["VIEW", "HTTP addresses of all members, as IP:PORT,IP:PORT; the same on all members"],
  ["IPPORT", "HTTP address of this member; required with VIEW"],
  ["K", "number of members that hold copies (default: all); the others forward requests"],
  ["PORT", "without VIEW and IPPORT: a single replica with HTTP on 127.0.0.1:PORT"],
  ["QUARTET_HOST", "with PORT: the address to listen on instead of 127.0.0.1; 0.0.0.0 for all"],
  ["QUARTET_TLS", "with VIEW or PORT: required, preferred or off; needed with a secret beyond loopback"],
  ["QUARTET_FAULTS", "with VIEW or PORT: true allows quartet client fault; needs a secret beyond loopback"],
];

/** The port for peers and clients is the HTTP port plus this offset. */
const WIRE_PORT_OFFSET = 10_000;

const KEYSPACE = "kv";
const CLUSTER = "view";

type Variables = Pick<ReadonlyMap<string, string>, "get">;

/** The startup options of a replica that has no cluster file. */
export interface ViewStart {
  readonly config: ClusterConfig;
  readonly id: string;
  readonly dataDirectory: string;
}

/** Whether the environment configures a replica without a cluster file. */
export function hasView(env: ReadonlyMap<string, string>): boolean {
  return ["VIEW", "IPPORT", "PORT"].some((name) => wordOf(env, name) !== "");
}

/** Spellings of a host name that may lead to different member ids, starting with the name as typed. */
export const SPELLINGS = [
  (host: string): string => host,
  (host: string): string => host.toLowerCase(),
  (host: string): string => host.toUpperCase(),
] as const;

/**
 * Parses the environment. Requires: `hasView`.
 *
 * Host names are case-insensitive, but ids are not. `spell` converts host names to the case used in the ids.
 */
export function parseView(
  env: ReadonlyMap<string, string>,
  spell: typeof SPELLINGS[number] = SPELLINGS[0],
): Result<ViewStart, string> {
  const view = viewOf(env);
  if (!view.ok) return view;
  const { places, self } = view.value;
  const count = copyCount(wordOf(env, "K"), places.length);
  if (!count.ok) return count;
  const faults = isSwitchedOn(env, "QUARTET_FAULTS");
  if (!faults.ok) return faults;
  const tls = wordOf(env, "QUARTET_TLS");
  if (!["", ...TLS_MODES].includes(tls)) {
    return fail(`QUARTET_TLS=${tls} is invalid; allowed: ${TLS_MODES.join(", ")}`);
  }
  const memberId = ({ host, port }: HostAndPort): string => idOf({ host: spell(host), port });
  const id = memberId(self);
  const parsed = parseClusterConfig({
    cluster: CLUSTER,
    default_keyspace: KEYSPACE,
    http_keyspace: KEYSPACE,
    // Sort the members and lower-case their addresses, so that a `VIEW` in another order or letter case does not
    // count as an edit of the configuration.
    replica: places.map((place) => ({
      id: memberId(place),
      address: nameOf({ ...place, port: place.port + WIRE_PORT_OFFSET }),
      http: nameOf(place),
    })).sort((a, b) => a.id < b.id ? -1 : 1),
    keyspace: {
      [KEYSPACE]: {
        keys: "text",
        partitioner: "all",
        replication: count.value,
        default_level: "ONE",
        coordination: "spread",
      },
    },
    ...(tls !== "" && { settings: { tls } }),
  });
  if (!parsed.ok) return fail(`VIEW: ${parsed.failure.map(({ message }) => message).join("; ")}`);
  // Keep `faults`, the permission to inject faults, out of `content`. The members share `content`, so the permission
  // would otherwise spread to members that join.
  const config = { ...parsed.value, faults: faults.value, isFromEnvironment: true };
  return ok({ config, id, dataDirectory: resolve(join("data", `${self.host}_${self.port}`)) });
}

/** The value of a variable, without the spaces and the carriage return that an env file may add. */
function wordOf(env: Variables, name: string): string {
  return (env.get(name) ?? "").trim();
}

function viewOf(
  env: ReadonlyMap<string, string>,
): Result<{ readonly places: readonly HostAndPort[]; readonly self: HostAndPort }, string> {
  const own = wordOf(env, "IPPORT");
  const listed = (env.get("VIEW") ?? "").split(",").map((word) => word.trim()).filter((word) => word !== "");
  if (own === "" && listed.length === 0) {
    return aloneAt(wordOf(env, "QUARTET_HOST") || "127.0.0.1", wordOf(env, "PORT"));
  }
  if (own === "") {
    return fail(
      `IPPORT is missing; set it to the address of this member in VIEW, such as IPPORT=${listed[0]}`,
    );
  }
  const self = parsePlace("IPPORT", own);
  if (!self.ok) return self;
  const places = new Map<string, HostAndPort>();
  for (const word of listed) {
    const place = parsePlace("VIEW", word);
    if (!place.ok) return place;
    if (!places.has(nameOf(place.value))) places.set(nameOf(place.value), place.value);
  }
  if (listed.length === 0) places.set(nameOf(self.value), self.value);
  const listedSelf = places.get(nameOf(self.value));
  if (listedSelf === undefined) {
    return fail(
      `IPPORT=${own} is not in VIEW=${listed.join(",")}; use one of these, or add it to VIEW on all members`,
    );
  }
  if (places.size > MEMBERS_MAX) {
    return fail(`VIEW has ${places.size} members; at most ${MEMBERS_MAX} are allowed`);
  }
  return ok({ places: [...places.values()], self: listedSelf });
}

/** An address in lower case, because host names are case-insensitive. */
function nameOf(place: HostAndPort): string {
  return placeText(place).toLowerCase();
}

function aloneAt(
  host: string,
  port: string,
): Result<{ readonly places: readonly HostAndPort[]; readonly self: HostAndPort }, string> {
  if (!/^([A-Za-z0-9._-]+|\[[0-9a-fA-F:.]+\])$/.test(host)) {
    return fail(
      `QUARTET_HOST=${host} is not an address; write an IP address without a port, such as 0.0.0.0`,
    );
  }
  const self = placeAt("PORT", port, host.replace(/^\[|\]$/g, ""), port);
  return self.ok ? ok({ places: [self.value], self: self.value }) : self;
}

function parsePlace(name: string, text: string): Result<HostAndPort, string> {
  // Validate only the host here. `placeAt` checks the port, whose range is smaller than that of other addresses.
  const [, host = "", port = ""] = /^(.*):([^:]*)$/.exec(text) ?? [];
  if (!isAddress(`${host}:1`)) {
    return fail(
      `${name}: ${JSON.stringify(text)} is not an address and a port; write IP:PORT, such as 10.0.0.1:8080`,
    );
  }
  if (isAnyAddress(host)) {
    return fail(
      `${name}: ${text} is not an address that other members can connect to; use the address of the machine`,
    );
  }
  return placeAt(name, text, splitAddress(text).host, port);
}

/** Whether an address is link-local, such as the address of a cloud metadata service. */
export function isLinkLocal(address: string): boolean {
  return /^(169\.254\.|\[fe[89ab])/i.test(address);
}

function placeAt(name: string, text: string, host: string, port: string): Result<HostAndPort, string> {
  const number = /^[0-9]{1,5}$/.test(port) ? Number(port) : NaN;
  const max = 65_535 - WIRE_PORT_OFFSET;
  if (number >= 1 && number <= max) return ok({ host, port: number });
  return fail(
    `${name}=${text}: invalid port ${JSON.stringify(port)}; allowed: 1 to ${max}, ` +
      `because peers connect to the port + ${WIRE_PORT_OFFSET}`,
  );
}

/** Parses a variable that turns something on. It is off if it is not set. */
export function isSwitchedOn(env: Variables, name: string): Result<boolean, string> {
  const text = wordOf(env, name);
  const isOn = ["true", "1"].includes(text);
  if (isOn || ["false", "0", ""].includes(text)) return ok(isOn);
  return fail(`${name}=${text} is invalid; allowed: true or false`);
}

/** The number of members that hold copies: `K`, or all if `K` is not set or there are fewer members. */
function copyCount(text: string, memberCount: number): Result<number, string> {
  if (text === "") return ok(memberCount);
  const count = /^[0-9]{1,9}$/.test(text) ? Number(text) : 0;
  if (count < 1) return fail(`K=${text} is not a number of replicas; allowed: 1 or more`);
  return ok(Math.min(count, memberCount));
}

/**
 * The id of the member at an address. Ids of IPv4 addresses sort like the addresses. The K members with the
 * lowest ids hold copies. Wire format: never change it, because data directories and versions contain ids.
 *
 * Numbers are padded with zeros. Why: `10.0.0.9` must sort before `10.0.0.10`. Ids are not sequential (r1,
 * r2, …). Why: a new member must not change the ids of other members.
 */
export function idOf({ host, port }: HostAndPort): string {
  const end = `_${String(port).padStart(5, "0")}`;
  const parts = host.split(".");
  if (parts.length === 4 && parts.every((part) => /^[0-9]{1,3}$/.test(part))) {
    return parts.map((part) => part.padStart(3, "0")).join("-") + end;
  }
  if (/^[a-z0-9]{1,26}$/.test(host)) return host + end;
  const plain = host.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-").replace(/^-/, "").slice(0, 16);
  const hash = hexOf(hash64(utf8ByteString(host.toLowerCase()))).slice(0, 8);
  return `${plain === "" ? "h" : plain}-${hash}${end}`;
}
