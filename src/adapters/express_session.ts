/** The entry `quartet-kv/express-session` of the package: a store for express-session. @module */
import type { Entry, KvClient } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall, overwrite, writeIfPresent } from "./writes.ts";

/** Where sessions are kept. */
export interface SessionStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one are a logout and a save safe from concurrent requests; in others the store warns once. */
  readonly client: KvClient;
  /** The beginning of each key; "session/" by default. */
  readonly prefix?: string;
  /** How long an unused session lives if its cookie has no `maxAge`; a day by default. */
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

/** Even without a touch, a key expires a little later than its cookie, because the write takes time. */
const WRITE_MS = 250;

/**
 * Returns a store for the option `store` of express-session 1. `session` is that module. A session expires with its cookie.
 * If it expires or is destroyed during a request, that request does not bring it back.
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

  /** The id under which each session was read. */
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

  /** Unlike a put, `expire` does not undo what other requests have saved, or bring back a destroyed session. */
  async function touch(client: KvClient, id: string, data: Session): Promise<void> {
    const key = prefix + id;
    const ms = clampTtl(leftMs(data));
    await client.expire(key, ms).catch(async (error) => {
      if (error.code !== "conflict") throw error;
      // Without siblings, other requests keep saving the session, which renews it too.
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

/** A touch renews the key but not the stored cookie. With that cookie's old date, the next save would end the session. */
function sessionIn({ value, version: { expires_ms = 0 } }: Entry): Session {
  const data: Session = JSON.parse(value);
  const { cookie } = data;
  if (cookie?.expires && new Date(cookie.expires).getTime() < expires_ms - WRITE_MS) {
    cookie.expires = new Date(expires_ms).toISOString();
  }
  return data;
}

/** Without a callback, a failure becomes a warning: a rejected promise would end the process. */
function call<T>(
  result: Promise<T>,
  done: Callback<T> = (error) => error && warn(`session store: ${error}`),
): void {
  result.then((value) => done(null, value), done);
}
