/**
 * Clients that transfer amounts between accounts of a strong keyspace while replicas fail. The sum of all
 * accounts must never change, and no transfer may happen twice.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import { isDefinite } from "../../src/protocol/failure.ts";
import type { Operation, Transaction } from "../../src/protocol/request.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";
import { attemptFault } from "./random_fault.ts";

const REPLICAS = ["r1", "r2", "r3", "r4", "r5"];
const ACCOUNTS = Array.from({ length: 20 }, (_, index) => `account ${index}`);
const BALANCE = 100;
const CLIENT_COUNT = 8;
const AUDITOR_COUNT = 2;
const FAULT_COUNT = 12;
/** The longest pause between two requests of a client. */
const PAUSE_MS_MAX = 100;

/** The result of one run. */
export interface TransferReport {
  /** The violations, as text. */
  readonly complaints: readonly string[];
  readonly transferCount: number;
  readonly auditCount: number;
}

/** The operations that read these keys. */
function reads(keys: readonly string[]): Operation[] {
  return keys.map((key) => ({ op: "get", key }));
}

function add(key: string, by: number): Operation {
  return { op: "increment", key, by };
}

/** One run, which a seed determines. */
class Transfers {
  readonly complaints: string[] = [];
  transferCount = 0;
  auditCount = 0;
  /** The number of transactions with an unknown outcome. Some of them may be transfers. */
  #openCount = 0;
  #isOver = false;
  readonly #cluster: SimCluster;
  readonly #random: Random;

  constructor(cluster: SimCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new Random(seed);
  }

  async run(): Promise<void> {
    const accounts = ACCOUNTS.map((key): Operation => ({ op: "put", key, value: String(BALANCE) }));
    while (await this.#transact({ then: accounts }) === undefined);
    const clients = Array.from({ length: CLIENT_COUNT }, () => this.#untilOver(() => this.#transfer()));
    const auditors = Array.from({ length: AUDITOR_COUNT }, () => this.#untilOver(() => this.#audit()));
    for (let count = 0; count < FAULT_COUNT; count++) {
      this.#strike();
      await this.#cluster.advance(this.#random.pick([200, 500, 1500]));
    }
    this.#cluster.heal();
    await this.#cluster.advance(1000);
    this.#isOver = true;
    await Promise.all([...clients, ...auditors]);
    await this.#cluster.assertConverged();
    while (!await this.#audit());
    const [count = "0"] = await this.#transact({ then: reads(["transfers"]) }) ?? [];
    const countMax = this.transferCount + this.#openCount;
    if (Number(count) < this.transferCount || Number(count) > countMax) {
      this.complaints.push(`${count} transfers instead of ${this.transferCount} to ${countMax}`);
    }
  }

  /** Injects a random fault, or transfers the leadership. */
  #strike(): void {
    const [id, other] = [this.#random.pick(REPLICAS), this.#random.pick(REPLICAS)];
    const forMs = this.#random.pick([300, 1000]);
    const kind = this.#random.pick(["kill", "partition", "pause", "transfer"] as const);
    if (kind === "transfer") void this.#cluster.request({ op: "transfer", keyspace: "main", to: id });
    else {
      attemptFault(this.#cluster, {
        kind,
        replicas: kind === "partition" ? [...new Set([id, other])] : [id],
        forMs,
      });
    }
  }

  async #untilOver(step: () => Promise<boolean>): Promise<void> {
    while (!this.#isOver) {
      await step();
      await this.#cluster.advance(this.#random.below(PAUSE_MS_MAX));
    }
  }

  /**
   * The values that a transaction has read; undefined if it failed or a condition did not hold. A get without
   * a value gives "".
   */
  async #transact(given: Partial<Transaction>): Promise<readonly string[] | undefined> {
    const result = await this.#cluster.request({ op: "txn", if: [], then: [], else: [], ...given });
    if (result.ok && result.value.kind === "transacted") {
      const { succeeded, results } = result.value;
      return succeeded ? results.map(({ value = "" }) => value) : undefined;
    }
    if (!result.ok && !isDefinite(result.failure)) this.#openCount++;
    return undefined;
  }

  async #transfer(): Promise<boolean> {
    const from = this.#random.pick(ACCOUNTS);
    const to = this.#random.pick(ACCOUNTS.filter((each) => each !== from));
    const amount = 1 + this.#random.below(30);
    const isConditional = this.#random.chance(500);
    const balances = isConditional ? await this.#transact({ then: reads([from, to]) }) : [];
    if (balances === undefined) return false;
    const done = await this.#transact(
      isConditional
        ? {
          if: [{ key: from, value: balances[0]! }, { key: to, value: balances[1]! }],
          then: [
            { op: "put", key: from, value: String(Number(balances[0]) - amount) },
            { op: "put", key: to, value: String(Number(balances[1]) + amount) },
            add("transfers", 1),
          ],
        }
        : { then: [add(from, -amount), add(to, amount), add("transfers", 1)] },
    );
    if (done !== undefined) this.transferCount++;
    return done !== undefined;
  }

  /** Reads all accounts. About every other time, the transaction also writes, so that it is in the log. */
  async #audit(): Promise<boolean> {
    const audit = this.#random.chance(500) ? [add("audits", 1)] : [];
    const result = await this.#cluster.request({
      op: "txn",
      if: [],
      then: [...reads(ACCOUNTS), ...audit],
      else: [],
    });
    if (!result.ok || result.value.kind !== "transacted") return false;
    const balances = result.value.results.slice(0, ACCOUNTS.length).map(({ value }) => Number(value));
    const sum = balances.reduce((total, balance) => total + balance, 0);
    if (sum !== BALANCE * ACCOUNTS.length) this.complaints.push(`the sum is ${sum}: ${balances.join(" ")}`);
    this.auditCount++;
    return true;
  }
}

/** Runs clients, auditors and faults. */
export async function runTransfers(seed: number): Promise<TransferReport> {
  const keyspace = { main: { mode: "strong", keys: "text", replication: REPLICAS.length } };
  await using cluster = await SimCluster.start({ seed, replicas: REPLICAS.length, keyspace });
  const transfers = new Transfers(cluster, seed);
  await transfers.run();
  return transfers;
}
