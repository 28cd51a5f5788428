/** The ordinary events in the life of a cluster. None of them leaves live data behind. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { connect, type KvClient } from "../../../../src/client/library/exports.ts";
import { eventually } from "../../../../src/testing/eventually.ts";
import { authorityCertificate } from "../../../../src/transport/tls/issue.ts";
import type { LocalCluster } from "../../../harness/processes.ts";
import { RawHttp } from "../../../http/raw_http.ts";

export interface Events {
  /** Events that are cheap, and may run at the same time. Each call gets a key that was never used before. */
  readonly frequent: Readonly<Record<string, (key: string) => Promise<unknown>>>;
  /** Events that concern the whole cluster. */
  readonly rare: Readonly<Record<string, (name: string) => Promise<unknown>>>;
}

export const WITHIN_MS = 60_000;
const encoder = new TextEncoder();

/** Connections go to r1, which never restarts. `kv` is a client that lives as long as the cluster. */
export async function eventsOf(cluster: LocalCluster, secret: string, kv: KvClient): Promise<Events> {
  const { host: hostname, port, httpPort } = cluster.places[0]!;
  const addresses = `${hostname}:${port}`;
  const caCerts = [await authorityCertificate(secret)];
  const ledger = kv.keyspace("ledger");
  const carts = kv.keyspace("carts");
  // An application may pass one signal to all its calls.
  const { signal } = new AbortController();

  const head = (method: string, path: string, fields = ""): string =>
    `${method} ${path} HTTP/1.1\r\nHost: ${hostname}\r\nAuthorization: Bearer ${secret}\r\n${fields}\r\n`;

  async function http(method: string, path: string, body = ""): Promise<string> {
    using raw = await RawHttp.open(httpPort, hostname);
    await raw.send(head(method, `/v1/keyspaces/${path}`, `Content-Length: ${body.length}\r\n`) + body);
    const answer = await raw.answer();
    assertEquals(answer.status, 200, answer.body);
    return answer.body;
  }

  /** Reads one byte of the answer and closes. The unread rest makes the system reset the connection. */
  async function reset(conn: Deno.Conn, text: string): Promise<void> {
    using _ = conn;
    await conn.write(encoder.encode(text));
    await conn.read(new Uint8Array(1));
  }

  async function untilClosed(port: number, text: string): Promise<void> {
    using raw = await RawHttp.open(port, hostname);
    await raw.send(text);
    await raw.end();
    await raw.ended();
  }

  async function watch(client: KvClient, key: string): Promise<void> {
    await client.put(key, "1");
    for await (const _ of client.watch({ key, after: "0", signal })) break;
    await client.delete(key);
  }

  const run = (...words: string[]): Promise<unknown> => cluster.expectExit(words.join(" "));

  const leader = (): Promise<string> =>
    eventually(async () => (await ledger.put("leader", "", { timeout_ms: 2000 })).coordinator, {
      withinMs: WITHIN_MS,
      what: "a leader",
    });

  return {
    frequent: {
      "HTTP request": (key) => http("PUT", `main/keys/${key}?ttl=1ms`, '{"value":"1"}'),
      "HTTP connection that the server closes": () =>
        untilClosed(httpPort, head("GET", "/healthz", "Connection: close\r\n")),
      "idle HTTP connection": () => untilClosed(httpPort, ""),
      "refused HTTP request": (key) => untilClosed(httpPort, `GET /v1/${key} HTTP/1.1\r\nHost: a\r\n\r\n`),
      "reset HTTP connection": async () =>
        reset(await Deno.connect({ hostname, port: httpPort }), head("GET", "/metrics")),
      "HTTP watch": async (key) =>
        reset(
          await Deno.connect({ hostname, port: httpPort }),
          head("GET", `/v1/keyspaces/main/watch?key=${key}`),
        ),
      "HTTP lock": async (key) => {
        const { holder } = JSON.parse(await http("POST", `ledger/locks/${key}/acquire?ttl=1m`));
        await http("POST", `ledger/locks/${key}/release`, JSON.stringify({ holder }));
      },
      "HTTPS connection": async () => {
        const conn = await Deno.connect({ hostname, port: httpPort });
        await reset(
          await Deno.startTls(conn, { hostname: "replica.quartet.invalid", caCerts }),
          head("GET", "/healthz"),
        );
      },
      "broken TLS handshake": () =>
        Promise.all([port, httpPort].map((each) => untilClosed(each, "\x16\x03\x01"))),
      "idle wire connection": () => untilClosed(port, ""),
      "reset wire connection": async () => reset(await Deno.connect({ hostname, port }), "{"),
      "refused client": () =>
        assertRejects(() => connect({ addresses, secret: "a wrong secret of some length" })),
      "short-lived client": async (key) => {
        await using client = await connect({ addresses, secret, keyspace: "ledger", timeout_ms: WITHIN_MS });
        await client.increment(key, 1, { ttl_ms: 1 });
      },
      "put, get, scan and delete": async (key) => {
        for (const client of [kv, ledger]) {
          await client.put(key, key, { signal });
          await Promise.all([
            client.get(key, { signal }),
            client.get(`${key}?`),
            client.get(key, { level: "ONE" }),
          ]);
          await Array.fromAsync(client.scan({ prefix: key, signal }));
          await client.delete(key, { signal });
        }
      },
      "session": async (key) => {
        const session = carts.session();
        await session.put(key, key, { level: "ONE" });
        await session.delete(key, { context: (await session.read(key)).context! });
      },
      "expiring key": (key) => Promise.all([kv, ledger].map((client) => client.put(key, key, { ttl_ms: 1 }))),
      "watch": (key) => Promise.all([watch(kv, key), watch(ledger, key)]),
      "lock": async (key) => (await ledger.lock(key, { ttl: "1m", signal })).release(),
      "aborted call": async (key) => {
        const abort = new AbortController();
        const call = kv.get(key, { signal: abort.signal });
        abort.abort();
        await assertRejects(() => call);
      },
    },
    rare: {
      "backup": () => run("backup", join(cluster.directory, "backup"), "--replace"),
      "keyspace": async (name) => {
        for (const mode of ["eventual", "strong"]) {
          await run("keyspace", "create", name + mode, `mode=${mode}`);
          // A client keeps a queue for each keyspace that it has used, so `kv` would grow.
          await using client = await connect({
            addresses,
            secret,
            keyspace: name + mode,
            timeout_ms: WITHIN_MS,
          });
          await watch(client, "a");
          await http("PUT", `${name + mode}/keys/a?ttl=1ms`, '{"value":"1"}');
          await run("keyspace", "drop", name + mode, "--purge", "--yes");
        }
      },
      "restart of a peer": async (key) => {
        await cluster.stop("r3");
        await kv.put(key, key, { ttl_ms: 1 }).finally(() => cluster.startAll());
      },
      "election": async () => {
        const former = await leader();
        await run("fault", "isolate", former);
        await eventually(async () => await leader() !== former, {
          withinMs: WITHIN_MS,
          what: "another leader",
        }).finally(() => run("fault", "heal"));
        await cluster.waitUp();
      },
      // Comes last, so that the disk is measured without garbage.
      "compaction": () => run("compact"),
    },
  };
}
