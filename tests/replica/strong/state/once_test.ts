/** Tests of `src/replica/strong/state/once.ts`. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { Random } from "../../../../src/base/random.ts";
import {
  ONCE_CLIENTS_MAX,
  ONCE_OUTCOMES_MAX,
  ONCE_RESULTS_CHARS_MAX,
} from "../../../../src/protocol/limits.ts";
import type { CommandResult } from "../../../../src/messages/command.ts";
import type { ClientRecord, OutcomeRecord } from "../../../../src/messages/group.ts";
import { type ClientChanges, OnceClients, plainRecord } from "../../../../src/replica/strong/state/once.ts";
import { resultChars } from "../../../../src/replica/strong/state/transaction.ts";
import { StateHash } from "../../../../src/replica/strong/state/state_hash.ts";
import { heapBytes } from "../../../harness/heap.ts";

const EXPIRED: CommandResult = { kind: "expired" };

function written(stamp: number): CommandResult {
  return { kind: "written", stamp, origin: "r1.e1", isNew: false };
}

/** Applies a write as the state machine does: returns the earlier outcome, or a new one with `stamp`. */
function write(
  clients: OnceClients,
  { client = "a", sequence, acked_below = 0 }: {
    readonly client?: string;
    readonly sequence: number;
    readonly acked_below?: number;
  },
  stamp: number,
): CommandResult {
  const once = { client, sequence, acked_below };
  const known = clients.look(once);
  if (known !== "new") return known;
  clients.remember(once, written(stamp));
  return written(stamp);
}

/** Registers so many clients that all others are forgotten, in alternating order, which is faster. */
function crowd(clients: OnceClients, { isBackwards }: { readonly isBackwards: boolean }): void {
  for (let i = 0; i < ONCE_CLIENTS_MAX; i++) {
    clients.register(`other ${isBackwards ? ONCE_CLIENTS_MAX - i : i + 1}`);
  }
}

Deno.test("H19: a repeated write gets its first outcome", () => {
  const clients = new OnceClients();
  clients.register("a");
  assertEquals(write(clients, { sequence: 7 }, 1), written(1));
  assertEquals(write(clients, { sequence: 8 }, 2), written(2));
  assertEquals(write(clients, { sequence: 7 }, 3), written(1));
});

Deno.test("H19: the writes of an unknown or forgotten client are expired, never new", () => {
  const clients = new OnceClients();
  assertEquals(write(clients, { sequence: 0 }, 1), EXPIRED);
  clients.register("a");
  clients.register("b");
  for (let i = 2; i < ONCE_CLIENTS_MAX; i++) clients.register(`other ${i}`);
  // An active client keeps its place: b is now the least recently active one.
  assertEquals(write(clients, { sequence: 0 }, 2), written(2));
  clients.register("one more");
  assertEquals(write(clients, { sequence: 0 }, 3), written(2));
  assertEquals(write(clients, { client: "b", sequence: 0 }, 4), EXPIRED);
});

Deno.test("H19: an acknowledged outcome is expired, and so is the oldest of too many", () => {
  const clients = new OnceClients();
  clients.register("a");
  for (let sequence = 0; sequence < 5; sequence++) write(clients, { sequence }, 1 + sequence);
  write(clients, { sequence: 5, acked_below: 3 }, 6);
  assertEquals([2, 3].map((sequence) => write(clients, { sequence }, 100)), [EXPIRED, written(4)]);
  for (let sequence = 6; sequence < 4 + ONCE_OUTCOMES_MAX; sequence++) write(clients, { sequence }, 7);
  assertEquals([3, 4].map((sequence) => write(clients, { sequence }, 100)), [EXPIRED, written(5)]);
  // A client may skip any number of writes.
  const last = Number.MAX_SAFE_INTEGER;
  write(clients, { sequence: last, acked_below: last }, 8);
  assertEquals([4, last].map((sequence) => write(clients, { sequence }, 100)), [EXPIRED, written(8)]);
});

Deno.test("The records begin with the clients, the least recently active first", () => {
  const clients = new OnceClients();
  for (const client of ["a", "b", "c"]) clients.register(client);
  write(clients, { client: "a", sequence: 0 }, 1);
  assertEquals(clients.records().map(({ client }) => client), ["b", "c", "a", "a"]);
});

/** The records on disk. */
class Shelf {
  readonly #clients = new Map<string, ClientRecord>();
  readonly #outcomes = new Map<string, OutcomeRecord>();

  constructor(records: readonly (ClientRecord | OutcomeRecord)[]) {
    for (const record of records) {
      if ("outcome" in record) this.#outcomes.set(`${record.client} ${record.sequence}`, record);
      else this.#clients.set(record.client, record);
    }
  }

  /** Stores changes. Needless outcomes may stay, as after a full disk or a crash. */
  put({ clients, outcomes, needless }: ClientChanges, { keepsNeedless }: { keepsNeedless: boolean }): void {
    for (const [client, record] of clients) {
      if (record === undefined) this.#clients.delete(client);
      else this.#clients.set(client, record);
    }
    for (const record of outcomes) this.#outcomes.set(`${record.client} ${record.sequence}`, record);
    if (keepsNeedless) return;
    for (const { client, sequence } of needless) this.#outcomes.delete(`${client} ${sequence}`);
  }

  /** Loads the records as a restart does. */
  load(hash = new StateHash()): OnceClients {
    const clients = new OnceClients(hash);
    const known = [...this.#clients.values()].sort((a, b) => a.heardAt - b.heardAt);
    for (const record of [...known, ...this.#outcomes.values()]) clients.load(record);
    return clients;
  }
}

Deno.test("H19: the old outcomes of a forgotten client do not return with it", () => {
  for (const keepsNeedless of [true, false]) {
    const shelf = new Shelf([]);
    const clients = new OnceClients();
    clients.register("a");
    write(clients, { sequence: 0 }, 1);
    write(clients, { sequence: 1 }, 2);
    shelf.put(clients.takeChanges(), { keepsNeedless });
    crowd(clients, { isBackwards: false });
    clients.register("a");
    write(clients, { sequence: 0 }, 3);
    shelf.put(clients.takeChanges(), { keepsNeedless });
    const next = shelf.load();
    assertEquals([0, 1].map((sequence) => write(next, { sequence }, 4)), [written(3), written(4)]);
  }
});

/** Compares a member that restarts with one that does not: outcomes and hashes must be equal. */
function checkLives(seed: number): void {
  const random = new Random(seed);
  const steadyHash = new StateHash();
  const steady = new OnceClients(steadyHash);
  let hash = new StateHash();
  let mortal = new OnceClients(hash);
  let shelf = new Shelf([]);
  const both = (act: (clients: OnceClients) => unknown): void => {
    assertEquals(act(mortal), act(steady), `seed ${seed}`);
  };
  let isBackwards = false;
  for (let at = 1; at <= 60; at++) {
    const client = random.pick(["a", "b"]);
    const what = random.below(100);
    if (what < 20) both((clients) => clients.register(client));
    else if (what < 25) {
      isBackwards = !isBackwards;
      both((clients) => crowd(clients, { isBackwards }));
    } else if (what < 75) {
      const sequence = random.below(6);
      const acked_below = random.chance(200) ? random.below(sequence + 1) : 0;
      both((clients) => write(clients, { client, sequence, acked_below }, at));
    } else if (what < 95) {
      shelf.put(mortal.takeChanges(), { keepsNeedless: random.chance(300) });
      if (random.chance(500)) mortal = shelf.load(hash = new StateHash());
    } else {
      shelf = new Shelf(steady.records());
      mortal = shelf.load(hash = new StateHash());
    }
    assertEquals(hash.value, steadyHash.value, `seed ${seed}, step ${at}`);
  }
}

Deno.test("H19: only the log decides which clients are forgotten, despite restarts and snapshots", () => {
  for (let seed = 1; seed <= 8; seed++) checkLives(seed);
});

Deno.test("Large results of transactions are removed from the least recently active client first", () => {
  const [hash, copyHash] = [new StateHash(), new StateHash()];
  const clients = new OnceClients(hash);
  const outcome = (value: string): CommandResult => ({
    kind: "transacted",
    succeeded: true,
    results: [{ value }],
  });
  const large = "x".repeat(ONCE_RESULTS_CHARS_MAX / 4);
  const transact = (client: string, sequence: number, value: string): CommandResult => {
    const once = { client, sequence, acked_below: 0 };
    const known = clients.look(once);
    if (known === "new") clients.remember(once, outcome(value));
    return known === "new" ? outcome(value) : known;
  };
  for (const client of ["a", "b", "c"]) clients.register(client);
  transact("a", 0, "small");
  transact("a", 1, large);
  transact("b", 0, large);
  transact("b", 1, large);
  transact("c", 0, large);
  assertEquals(transact("a", 1, "again"), EXPIRED);
  assertEquals([transact("b", 0, "again"), transact("c", 0, "again")], [outcome(large), outcome(large)]);
  // The changes and the records describe the same state.
  const stored = clients.records().filter((record) => "outcome" in record);
  const copy = new OnceClients(
    copyHash,
    ({ client, sequence }) => stored.find((each) => each.client === client && each.sequence === sequence),
  );
  for (const record of clients.records()) copy.load(record);
  assertEquals([copy.records().map(plainRecord), copyHash.value], [clients.records(), hash.value]);
  assertEquals(clients.takeChanges().clients.get("a")?.ackedBelow, 2);
});

Deno.test("Results are kept up to exactly their limit, and a client without results loses nothing to them", () => {
  const clients = new OnceClients();
  const outcome = (value: string): CommandResult => ({
    kind: "transacted",
    succeeded: true,
    results: [{ value }],
  });
  const largest = outcome("x".repeat(ONCE_RESULTS_CHARS_MAX - resultChars(outcome(""))));
  for (const client of ["a", "b"]) clients.register(client);
  write(clients, { sequence: 0 }, 1);
  for (const [sequence, result] of [outcome("small"), largest].entries()) {
    const once = { client: "b", sequence, acked_below: 0 };
    assertEquals(clients.look(once), "new");
    clients.remember(once, result);
    assert(clients.look(once) === result);
  }
  assertEquals(["a", "b"].map((client) => write(clients, { client, sequence: 0 }, 2)), [written(1), EXPIRED]);
});

Deno.test("The hash differs if a client or an outcome differs", () => {
  const hashes = [{}, { isNew: true }, { stamp: 2 }, { origin: "r2.e2" }].flatMap((change) =>
    [0, 1].map((ackedBelow) => {
      const hash = new StateHash();
      const outcome = { ...written(1), ...change } as CommandResult;
      const client = { client: "a", since: 1 };
      new Shelf([{ ...client, heardAt: 1, ackedBelow }, { ...client, sequence: 1, outcome }]).load(hash);
      return hash.value;
    })
  );
  assertEquals(new Set(hashes).size, hashes.length);
});

Deno.test("Each change is reported once, so that the writes of a state do not grow", () => {
  const clients = new OnceClients();
  for (const client of ["a", "b"]) clients.register(client);
  const counts = [0, 1, 1].map((acked_below, sequence) => {
    write(clients, { sequence, acked_below }, 1);
    const changes = clients.takeChanges();
    return [changes.clients.size, changes.outcomes.length, changes.needless.length];
  });
  assertEquals(counts, [[2, 1, 0], [1, 1, 1], [1, 1, 0]]);
});

Deno.test("H19: a large result leaves the memory once it is stored, and is never taken for a new write", () => {
  let stored: OutcomeRecord | undefined;
  const clients = new OnceClients(new StateHash(), () => stored);
  const once = { client: "a", sequence: 1, acked_below: 1 };
  const outcome = {
    kind: "transacted",
    succeeded: true,
    stamp: 1,
    origin: "r1.e1",
    results: [{ value: "x".repeat(5000) }],
  } as const;
  clients.register("a");
  clients.look(once);
  clients.remember(once, outcome);
  assertEquals(clients.look(once), outcome);
  const [record] = clients.takeChanges().outcomes;
  assertThrows(() => clients.look(once), Error, "missing");
  stored = { ...record!, since: record!.since + 1 };
  assertThrows(() => clients.look(once), Error, "missing");
  stored = record;
  assertEquals(clients.look(once), outcome);
});

for (const [where, chars] of [["in memory", 1], ["only on disk", 1100]] as const) {
  Deno.test(`The records for a snapshot take little memory if their outcomes are ${where}`, () => {
    const outcome: CommandResult = {
      kind: "transacted",
      succeeded: true,
      results: [{ value: "x".repeat(chars) }],
    };
    const clients = new OnceClients();
    clients.load({ client: "a", since: 1, heardAt: 1, ackedBelow: 0 });
    for (let sequence = 0; sequence < 4000; sequence++) {
      clients.load({ client: "a", since: 1, sequence, outcome });
    }
    const bytesBefore = heapBytes();
    const records = Array.from({ length: 5 }, () => clients.records(() => undefined)).flat();
    const bytes = (heapBytes() - bytesBefore) / records.length;
    assert(bytes < 150, `${bytes} bytes for each record`);
  });
}
