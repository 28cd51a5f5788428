/** The entry `quartet-kv/express-session` of the package: a store for express-session. @module */
import type { Entry, KvClient } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall, overwrite, writeIfPresent } from "./writes.ts";

/** Options of `createSessionStore`. */
export interface SessionStoreOptions {
  /**
   * A client for a keyspace with text keys. Use a strong keyspace: in an eventual keyspace, a concurrent request can
   * undo a save or a logout, and the store warns of that once.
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
  const { client, prefix = "session/", ttl_ms = DAY_MS } = requireOptions("createSessionStore", options, [
    "ttl_ms",
  ]);
  const unlessStrong = "a concurrent request can undo a save or a logout";
  const checkKeyspace = keyspaceCheck("session store", { client, prefix, unlessStrong });
  const leftMs = ({ cookie }: Session): number =>
    cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : ttl_ms;

  /** The id under which each session object was read. `save` writes such a session only if its key still exists. */
  const loaded = new WeakMap<Session, string | undefined>();
  const store = new (session.Store as new () => Store & SessionMaker)();
  const { createSession: create } = store;

  async function load(id: string): Promise<Session | null> {
    checkKeyspace();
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

  async function save(id: string, data: Session): Promise<void> {
    checkKeyspace();
    const ms = leftMs(data);
    const put = { op: "put", key: prefix + id, value: JSON.stringify(data), ttl_ms: clampTtl(ms) } as const;
    if (ms <= 0) await client.delete(put.key);
    else if (loaded.get(data) === id) await writeIfPresent(client, put);
    else await overwrite(client, put.key, put.value, put.ttl_ms);
  }

  /**
   * Renews the expiry time of a session. Uses `expire`, because a put could undo what other requests have saved, or
   * bring back a destroyed session.
   */
  async function touch(client: KvClient, id: string, data: Session): Promise<void> {
    const key = prefix + id;
    const ms = clampTtl(leftMs(data));
    await client.expire(key, ms).catch(async (error) => {
      if (error.code !== "conflict") throw error;
      // A conflict without siblings means that other requests keep saving the session. Their saves renew it, so there
      // is nothing left to do.
      if ((await client.read(key)).siblings === undefined) return;
      await client.resolve(key, ([newest]) => newest ?? null, { ttl_ms: ms });
    });
  }

  async function all(): Promise<Session[]> {
    const sessions = [];
    for await (const entry of client.scan(prefix)) {
      sessions.push({ ...sessionIn(entry), id: entry.key.slice(prefix.length) });
    }
    return sessions;
  }

  return Object.assign(store, {
    createSession,
    get: (id: string, done: Callback<unknown>) => call(load(id), done),
    set: (id: string, data: Session, done?: Callback) => call(save(id, data), done),
    touch: (id: string, data: Session, done?: Callback) =>
      call(asOneCall(client, (client) => touch(client, id, data)), done),
    destroy: (id: string, done?: Callback) => call(client.delete(prefix + id).then(() => {}), done),
    all: (done: Callback<Session[]>) => call(all(), done),
    length: (done: Callback<number>) => call(client.count(prefix), done),
    clear: (done?: Callback) => call(client.deletePrefix(prefix).then(() => {}), done),
  });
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

/**
 * Passes the result of a promise to a Node-style callback. Without a callback, a failure causes a warning, because an
 * unhandled rejection would end the process.
 */
function call<T>(
  result: Promise<T>,
  done: Callback<T> = (error) => error && warn(`session store: ${error}`),
): void {
  result.then((value) => done(null, value), done);
}
