/** The entry `quartet-kv/express-session` of the package: a store for express-session. @module */
import type { KvClient } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { clampTtl, requireOptions } from "./options.ts";

/** Where sessions are kept. */
export interface SessionStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one is a logout sure to win over a concurrent request. */
  readonly client: KvClient;
  /** The beginning of each key; "session/" by default. */
  readonly prefix?: string;
  /** How long an unused session lives if its cookie has no `maxAge`; a day by default. */
  readonly ttl_ms?: number;
}

interface Session {
  readonly cookie?: { readonly expires?: Date | string | null };
}

type Callback<T = void> = (error: unknown, result?: T) => void;

const DAY_MS = 24 * 3600 * 1000;

/** Returns a store for the option `store` of express-session. `session` is that module. A session expires with its cookie. */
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
  const leftMs = ({ cookie }: Session): number =>
    cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : ttl_ms;

  async function save(id: string, data: Session): Promise<void> {
    const ms = leftMs(data);
    if (ms > 0) await client.put(prefix + id, JSON.stringify(data), { ttl_ms: clampTtl(ms) });
    else await client.delete(prefix + id);
  }

  /** Unlike a put, `expire` does not undo what other requests have saved, or bring back a destroyed session. */
  async function touch(id: string, data: Session): Promise<void> {
    await client.expire(prefix + id, clampTtl(leftMs(data))).catch((error) => {
      // Other requests keep saving the session, which renews it too.
      if (error.code !== "conflict") throw error;
    });
  }

  async function all(): Promise<Session[]> {
    const sessions = [];
    for await (const { key, value } of client.scan(prefix)) {
      sessions.push({ ...JSON.parse(value), id: key.slice(prefix.length) });
    }
    return sessions;
  }

  return Object.assign(new (session.Store as new () => Store)(), {
    get: (id: string, done: Callback<unknown>) =>
      call(client.getJson(prefix + id).then((data) => data ?? null), done),
    set: (id: string, data: Session, done?: Callback) => call(save(id, data), done),
    touch: (id: string, data: Session, done?: Callback) => call(touch(id, data), done),
    destroy: (id: string, done?: Callback) => call(client.delete(prefix + id).then(() => {}), done),
    all: (done: Callback<Session[]>) => call(all(), done),
    length: (done: Callback<number>) => call(client.count(prefix), done),
    clear: (done?: Callback) => call(client.deletePrefix(prefix).then(() => {}), done),
  });
}

/** Without a callback, a failure becomes a warning: a rejected promise would end the process. */
function call<T>(
  result: Promise<T>,
  done: Callback<T> = (error) => error && warn(`session store: ${error}`),
): void {
  result.then((value) => done(null, value), done);
}
