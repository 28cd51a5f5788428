/** What Ctrl-C stops, and which failed lines end a paste. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Cluster, sendPatiently } from "../../../src/backup/cluster.ts";
import type { Entry } from "../../../src/backup/entry.ts";
import { writePart } from "../../../src/backup/write.ts";
import { ok } from "../../../src/base/failure.ts";
import { lostContext } from "../../../src/cli/console/lost_context.ts";
import { SessionState } from "../../../src/cli/console/session_state.ts";
import { Interrupt } from "../../../src/cli/text/interrupt.ts";
import { deletePrefix } from "../../../src/client/delete_range.ts";
import type { KeyspaceConfig } from "../../../src/config/keyspace.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import { RECEIPT } from "../../client/library/scripted_replica.ts";

const WRITTEN = RECEIPT as unknown as Receipt;

/** Writes that are answered later. Ctrl-C comes during the first one. */
function interruptedWrites(): {
  stop: AbortSignal;
  written: unknown[];
  write(key: unknown): Promise<Receipt>;
} {
  const interrupt = new Interrupt();
  const written: unknown[] = [];
  async function write(key: unknown): Promise<Receipt> {
    interrupt.press();
    await new Promise((resolve) => setTimeout(resolve));
    written.push(key);
    return WRITTEN;
  }
  return { stop: interrupt.stop, written, write };
}

Deno.test("a stopped deletion awaits the deletes under way, and starts no more", async () => {
  const { stop, written, write } = interruptedWrites();
  const entries = ["k1", "k2", "k3"].map((key) => ({ key, version: WRITTEN.version! }));
  await assertRejects(() =>
    deletePrefix({
      stop,
      send: () => Promise.resolve(ok({ kind: "page", page: { ...WRITTEN, entries, more: false } })),
      delete: write,
      concurrency: () => 2,
    }, { prefix: "k" })
  );
  assertEquals(written, ["k1", "k2"]);
});

Deno.test("a stopped import awaits and counts the puts under way, and starts no more", async () => {
  const { stop, written, write } = interruptedWrites();
  const client = { keyspace: () => ({ put: write }) };
  const cluster = { stop, client, nowMs: () => 0, wallMs: () => 0 } as unknown as Cluster;
  async function* entries(): AsyncGenerator<Entry[]> {
    for (const key of ["k1", "k2"]) yield [{ key, values: [{ value: "x" }] }];
  }
  const part = { keyspace: { name: "ledger", mode: "strong" } as KeyspaceConfig, replaces: false };
  const counts = { written: 0, deleted: 0, expired: 0 };
  await assertRejects(() => writePart(cluster, part, { entries: entries(), counts }));
  assertEquals(written, ["k1"]);
  assertEquals(counts.written, 1);
});

Deno.test("a stopped job does not wait for a read from a frozen replica", async () => {
  const interrupt = new Interrupt();
  const cluster = { stop: interrupt.stop, send: () => new Promise(() => {}), nowMs: () => 0 };
  const page = sendPatiently(cluster as unknown as Cluster, { op: "scan" });
  interrupt.press();
  assertEquals(await assertRejects(() => page), interrupt.stop.reason);
});

Deno.test("only a second Ctrl-C abandons a verb that handles the first", () => {
  const interrupt = new Interrupt();
  using stop = interrupt.handle();
  interrupt.press();
  assert(stop.signal.aborted);
  assert(!interrupt.leave.aborted);
  interrupt.press();
  assert(interrupt.leave.aborted);
});

Deno.test("a failed line ends a paste only if it was to change the meaning of later lines", () => {
  const state = new SessionState({ replicas: ["r1"], keyspaces: new Map() }, "r1");
  const settings = ["use x", "SELECT 1", "usee x", "--json use x", "level al", "coordinator r9"];
  const transactions = ["txn -i", "MULTI", "BEGIN;", "if a absent", "quartet client txn <<END"];
  for (const line of [...settings, ...transactions]) assert(lostContext(line, 2, state), line);
  for (const line of ["get use", "put a", "gte a", "trace of"]) {
    assertEquals(lostContext(line, 2, state), undefined, line);
  }
  assertEquals(lostContext("txn transfer.txt", 3, state), undefined);
});

Deno.test("a word ends a paste if it is a misspelt txn or use, and not if it only has their length", () => {
  const state = new SessionState({ replicas: ["r1"], keyspaces: new Map() }, "r1");
  for (const line of ["ttl x", "TTL x", "run x", "len x", "ssh host", "mset a 1 b 2"]) {
    assertEquals(lostContext(line, 2, state), undefined, line);
  }
  for (const line of ["tx", "tnx", "trx", "transacton", "ues x", "selct x", "consistancy all"]) {
    assert(lostContext(line, 2, state), line);
  }
});

Deno.test("a paste ends at any failed attempt to choose a keyspace or a cluster", () => {
  const state = new SessionState({ replicas: ["r1"], keyspaces: new Map() }, "r1");
  state.keyspace = "main";
  const attempts = [
    "keyspace items",
    "KEYSPACE use items;",
    "keyspce items",
    "--use items",
    "quartet client --verbose --keyspace items",
    "keyspace drop-box",
    "--keyspace items",
    "quartet client --keyspace items",
    "$ ./quartet client --keep-going --keyspace=items <<'END'",
    "npx quartet-kv client --config 'my lab.toml' --keyspace items # the console",
    "deno task client --keyspace items",
    "quartet client --connect localhost:7411",
    "quartet client --coordinator r2",
  ];
  for (const line of attempts) {
    assert(lostContext(line, 2, state)?.endsWith("the keyspace in use is main"), line);
  }
  assert(lostContext("quartet client --level ALL --keyspace items", 2, state) !== undefined);
  const others = [
    "keyspace create items",
    "keyspace --purge drop items",
    "keyspaces",
    "keyspace list",
    "keyspace --mode strong create items",
    "--keyspace items get a",
    "get client --keyspace items",
    "get quartet client --keyspace items",
    "quartet client --keyspace items get a",
    "quartet client",
  ];
  for (const line of others) assertEquals(lostContext(line, 2, state), undefined, line);
});
