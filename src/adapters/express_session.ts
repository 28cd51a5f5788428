/** The entry `quartet-kv/express-session` of the package: a store for express-session. @module */
import type { Entry, KvClient, QuartetError } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall } from "./writes.ts";

/** Options of `createSessionStore`. */
export interface SessionStoreOptions {
  /**
   * A client for a strong keyspace with text keys. In any other keyspace, every call of the store fails: in an
   * eventual one, a concurrent request could undo a logout.
   */
  readonly client: KvClient;
  /** The prefix of the store's keys; "session/" by default. */
  readonly prefix?: string;
  /** How long an unused session lives, in milliseconds, if its cookie has no `maxAge`. The default is one day. */
  readonly ttl_ms?: number;
}

interface Session {
  readonly cookie?: { expires?: Date | string | null };
}

/** The method of express-session's `Store` that turns the result of `get` into the session of a request. */
interface SessionMaker {
  createSession(request: unknown, data: Session): Session;
}

type Callback<T = void> = (error: unknown, result?: T) => void;

const DAY_MS = 24 * 3600 * 1000;

/**
 * A key may expire this much later than its cookie just because the write took time. Only a larger difference shows
 * that `touch` has extended the key's expiry time since the session was saved.
 */
const WRITE_MS = 250;

/**
 * Returns a session store for express-session 1, to be passed as its option `store`. The argument `session` is the
 * express-session module itself.
 *
 * A session expires together with its cookie. If a session expires or is destroyed while a request is using it, that
 * request does not bring it back.
 */
export function createSessionStore<Store extends object>(
  session: { readonly Store: abstract new () => Store },
  options: SessionStoreOptions,
): Store {
  if (typeof session?.Store !== "function") {
    throw new TypeError("createSessionStore takes the module express-session, and then { client }");
  }
  const { client, prefix = "session/", ttl_ms = DAY_MS } = requireOptions("createSessionStore", options, {
    others: ["ttl_ms"],
    surplus: [...arguments].slice(2),
  });
  const leftMs = ({ cookie }: Session): number =>
    cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : ttl_ms;

  /** The id under which each session object was read. `save` writes such a session only if its key still exists. */
  const loaded = new WeakMap<Session, string | undefined>();
  const store = new (session.Store as new () => Store & SessionMaker)();
  const { createSession: create } = store;

  /** The check of the keyspace, which all calls share. It is forgotten if it fails, so that the next call repeats it. */
  let checked: Promise<void> | undefined;

  /**
   * Runs `steps` once the keyspace is known to be strong, and passes their result to a Node-style callback. Without a
   * callback, a failure causes a warning, because an unhandled rejection would end the process.
   */
  function call<T>(steps: (client: KvClient) => Promise<T>, done: Callback<T> = warnOfFailure): void {
    const result = asOneCall(client, async (client) => {
      checked ??= requireStrong(client, prefix).catch((error) => {
        checked = undefined;
        throw error;
      });
      await checked;
      return await steps(client);
    });
    result.then((value) => done(null, value), done);
  }

  async function load(client: KvClient, id: string): Promise<Session | null> {
    const entry = await client.entry(prefix + id);
    if (entry === undefined) return null;
    const data = sessionIn(entry);
    loaded.set(data, id);
    return data;
  }

  function createSession(request: unknown, data: Session): Session {
    const created = create.call(store, request, data);
    loaded.set(created, loaded.get(data));
    return created;
  }

  async function save(client: KvClient, id: string, data: Session): Promise<void> {
    const key = prefix + id;
    const ms = leftMs(data);
    const put = { op: "put", key, value: JSON.stringify(data), ttl_ms: clampTtl(ms) } as const;
    if (ms <= 0) await client.delete(key);
    else if (loaded.get(data) === id) await client.transaction({ if: [{ key, exists: true }], then: [put] });
    else await client.put(key, put.value, { ttl_ms: put.ttl_ms });
  }

  /**
   * Renews the expiry time of a session. Uses `expire`, because a put could undo what other requests have saved, or
   * bring back a destroyed session.
   */
  async function touch(client: KvClient, id: string, data: Session): Promise<void> {
    await client.expire(prefix + id, clampTtl(leftMs(data))).catch((error) => {
      // Ignore a conflict. It means that other requests keep saving the session, and their saves renew it.
      if (error.code !== "conflict") throw error;
    });
  }

  async function all(client: KvClient): Promise<Session[]> {
    const sessions = [];
    for await (const entry of client.scan(prefix)) {
      sessions.push({ ...sessionIn(entry), id: entry.key.slice(prefix.length) });
    }
    return sessions;
  }

  return Object.assign(store, {
    createSession,
    get: (id: string, done: Callback<unknown>) => call((client) => load(client, id), done),
    set: (id: string, data: Session, done?: Callback) => call((client) => save(client, id, data), done),
    touch: (id: string, data: Session, done?: Callback) => call((client) => touch(client, id, data), done),
    destroy: (id: string, done?: Callback) =>
      call((client) => client.delete(prefix + id).then(() => {}), done),
    all: (done: Callback<Session[]>) => call(all, done),
    length: (done: Callback<number>) => call((client) => client.count(prefix), done),
    clear: (done?: Callback) => call((client) => client.deletePrefix(prefix).then(() => {}), done),
  });
}

/** Rejects unless the keyspace accepts a transaction on the text key `key`. That transaction writes nothing. */
async function requireStrong(client: KvClient, key: string): Promise<void> {
  try {
    await client.transaction({ if: [{ key, exists: true }] });
  } catch (cause) {
    const { code, message } = cause as QuartetError;
    if (code !== "malformed_request") throw cause;
    const advice = 'give it a client for a keyspace with mode = "strong" and keys = "text"';
    throw new Error(`the session store needs a strong keyspace with text keys; ${advice} (${message})`, {
      cause,
    });
  }
}

/**
 * Parses a stored session, and moves its cookie's expiry date up to that of the key. A touch renews only the key, so
 * the stored cookie may have an old date, with which the next save would end the session.
 */
function sessionIn({ value, version: { expires_ms = 0 } }: Entry): Session {
  const data: Session = JSON.parse(value);
  const { cookie } = data;
  if (cookie?.expires && new Date(cookie.expires).getTime() < expires_ms - WRITE_MS) {
    cookie.expires = new Date(expires_ms).toISOString();
  }
  return data;
}

function warnOfFailure(error: unknown): void {
  if (error) warn(`session store: ${error}`);
}
