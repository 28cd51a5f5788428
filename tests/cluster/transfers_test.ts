/**
 * Applications that transfer amounts between accounts in transactions, while replicas are killed and cut off.
 * `QUARTET_TRANSFER_SECONDS=600` runs them for ten minutes.
 * @module
 */
import { join } from "@std/path";
import { assert, assertEquals } from "@std/assert";
import { print } from "../../scripts/print.ts";
import { Random } from "../../src/base/random.ts";
import { encodeHistory } from "../../src/checker/history/encoder.ts";
import type { Operation } from "../../src/checker/history/history.ts";
import { pause } from "../../src/cli/local/os_process.ts";
import { connect } from "../../src/client/library/connect.ts";
import type { KvClient, TransactionInput } from "../../src/client/library/kv_client.ts";
import { QuartetError } from "../../src/client/library/quartet_error.ts";
import { RealCluster } from "../harness/real_cluster.ts";
import { runQuartet } from "../harness/processes.ts";

const SECONDS = Number(Deno.env.get("QUARTET_TRANSFER_SECONDS") ?? 8);
const SEED = Number(Deno.env.get("QUARTET_SEED") ?? Date.now() % 1_000_000);
const CLIENTS = 50;
const ACCOUNTS = Array.from({ length: 20 }, (_, index) => `account ${index}`);
const BALANCE = 100;
const TRANSFERS_BETWEEN_FAULTS = 200;
/** The number of accounts whose histories are checked together. */
const ACCOUNTS_TOGETHER = 5;

/** The fields of an operation that describe one read or write of a transaction. */
type Access = Pick<Operation, "op" | "key" | "value" | "expected">;

/** Makes transfers and audits, and records each of their reads and writes as an operation on one key. */
class Bank {
  readonly operations: Operation[] = [];
  transferCount = 0;
  auditCount = 0;
  #writeCount = 0;
  readonly #cluster: RealCluster;

  constructor(cluster: RealCluster) {
    this.#cluster = cluster;
  }

  /** The text of a balance, followed by a serial number. Why: the judge needs values that differ. */
  textOf(balance: number): string {
    return `${balance} ${++this.#writeCount}`;
  }

  /** Reads accounts in one transaction; undefined if it failed. */
  async read(kv: KvClient, keys: readonly string[]): Promise<string[] | undefined> {
    const accesses = keys.map((key): Access => ({ op: "get", key }));
    const results = await this.#transact(kv, accesses, { then: keys.map((key) => ({ op: "get", key })) });
    return results?.map(({ value = "" }) => value);
  }

  /** Moves an amount between two accounts, unless another transfer changes them meanwhile. */
  async transfer(kv: KvClient, random: Random): Promise<void> {
    const from = random.pick(ACCOUNTS);
    const to = random.pick(ACCOUNTS.filter((key) => key !== from));
    const found = await this.read(kv, [from, to]);
    if (found === undefined) return;
    const amount = 1 + random.below(30);
    const writes = [{ key: from, by: -amount }, { key: to, by: amount }].map(({ key, by }, at) => ({
      key,
      expected: found[at]!,
      value: this.textOf(balanceIn(found[at]!) + by),
    }));
    const done = await this.#transact(kv, writes.map((write) => ({ op: "compare_and_set", ...write })), {
      if: writes.map(({ key, expected }) => ({ key, value: expected })),
      then: writes.map(({ key, value }) => ({ op: "put", key, value })),
    });
    if (done !== undefined) this.transferCount++;
  }

  /** Reads all accounts. Their sum never changes. */
  async audit(kv: KvClient): Promise<boolean> {
    const balances = (await this.read(kv, ACCOUNTS))?.map(balanceIn);
    if (balances === undefined) return false;
    const sum = balances.reduce((total, balance) => total + balance, 0);
    assertEquals(sum, BALANCE * ACCOUNTS.length, balances.join(" "));
    this.auditCount++;
    return true;
  }

  /** The results of a transaction; undefined if it failed, or if a condition did not hold. */
  async #transact(
    kv: KvClient,
    accesses: readonly Access[],
    transaction: TransactionInput,
  ): Promise<readonly { readonly value?: string }[] | undefined> {
    const invokedMs = this.#cluster.nowMs;
    let outcome: Operation["outcome"];
    let results: readonly { readonly value?: string }[] | undefined;
    try {
      const answer = await kv.transaction(transaction);
      outcome = answer.succeeded ? "ok" : "fail";
      results = answer.succeeded ? answer.results : undefined;
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      outcome = error.definite ? "fail" : "info";
    }
    const nowMs = this.#cluster.nowMs;
    for (const [at, access] of accesses.entries()) {
      this.operations.push({
        ...access,
        ...(access.op === "get" && results !== undefined && { value: results[at]!.value }),
        // Each operation gets a new client. Why: in a history, a client has only one operation at a time.
        client: this.operations.length + 1,
        required: 2,
        coordinator: "",
        invokedMs,
        ...(outcome === "info" ? { endedMs: Infinity, gaveUpMs: nowMs } : { endedMs: nowMs }),
        outcome,
        acked: [],
      });
    }
    return results;
  }
}

function balanceIn(text: string): number {
  return Number(text.split(" ")[0]);
}

Deno.test(`The sum of ${ACCOUNTS.length} accounts never changes in ${SECONDS} s of transfers and faults (seed ${SEED})`, async () => {
  await using cluster = await RealCluster.start({
    replicas: 3,
    keyspace: { ledger: { keys: "text", mode: "strong", replication: 3 } },
  });
  const random = new Random(SEED);
  const bank = new Bank(cluster);
  const clients = await Promise.all(cluster.addresses.map((addresses) => connect({ addresses })));
  for (const key of ACCOUNTS) {
    const value = bank.textOf(BALANCE);
    const { version } = await clients[0]!.put(key, value);
    assert(version !== undefined);
    bank.operations.push({
      ...{ client: bank.operations.length + 1, op: "put", key, value, required: 2, coordinator: "" },
      ...{ invokedMs: 0, endedMs: cluster.nowMs, outcome: "ok", acked: [] },
    });
  }
  const endMs = cluster.nowMs + 1000 * SECONDS;
  const work = async (index: number): Promise<void> => {
    const own = random.fork();
    const kv = clients[index % clients.length]!;
    while (cluster.nowMs < endMs) {
      if (own.below(10) === 0) await bank.audit(kv);
      else await bank.transfer(kv, own);
      // A pause to think keeps the history short enough for the judge.
      await pause(own.below(200));
    }
  };
  // Uses `allSettled`. Why: a wrong sum must not end the test before the cluster can be stopped.
  const working = Promise.allSettled(Array.from({ length: CLIENTS }, (_, index) => work(index)));
  let faultCount = 0;
  /** Waits until clients have made some more transfers, also while a replica is away. */
  const moreTransfers = (): Promise<void> => {
    const enough = bank.transferCount + random.below(TRANSFERS_BETWEEN_FAULTS);
    return cluster.until(() => bank.transferCount > enough || cluster.nowMs >= endMs, {
      what: "transfers go on",
    });
  };
  while (cluster.nowMs < endMs) {
    const leader = (await cluster.status("r1"))?.groups?.[0]?.leader ?? "r2";
    const victim = random.pick([leader, ...cluster.ids]);
    if (random.chance(500)) await cluster.kill(victim);
    else await cluster.partition([victim]);
    faultCount++;
    await moreTransfers();
    await cluster.heal();
    await moreTransfers();
  }
  assertEquals(
    (await working).flatMap((each) => each.status === "rejected" ? [String(each.reason)] : []),
    [],
  );
  assert(await bank.audit(clients[0]!), "the last audit failed");
  for (const kv of clients) kv.close();
  const { transferCount, auditCount, operations } = bank;
  // Splits the history into several files. Why: a long run has more operations than one file may have.
  for (let at = 0; at < ACCOUNTS.length; at += ACCOUNTS_TOGETHER) {
    const accounts = ACCOUNTS.slice(at, at + ACCOUNTS_TOGETHER);
    const some = operations.filter(({ key }) => accounts.includes(key));
    const file = join(cluster.directory, `accounts_${at}.ndjson`);
    await Deno.writeTextFile(
      file,
      encodeHistory({ operations: some, copies: 3, diskLosses: [], clockSpreadMs: 0 }),
    );
    const { code, stdout, stderr } = await runQuartet(["client", "check", file, "--model", "linearizable"]);
    if (code !== 0) cluster.keepDirectory();
    assertEquals(code, 0, stdout + stderr);
  }
  assert(transferCount > SECONDS && auditCount > SECONDS, `${transferCount} transfers, ${auditCount} audits`);
  const all = `${transferCount} transfers, ${auditCount} audits, ${faultCount} faults`;
  print(`${all}; all ${operations.length} reads and writes are linearizable`);
});
