/**
 * A client that scans keyspaces in both directions, while other clients write, faults strike and keys move.
 *
 * A scan is not a snapshot, so two listings need not be equal. The scanner takes three listings in a row at the
 * strongest level, the second in the opposite direction. A key that has the same version in the first and the
 * third listing must also be in the second.
 * @module
 */
import { utf8ByteString } from "../../base/bytes.ts";
import type { Result } from "../../base/failure.ts";
import type { Random } from "../../base/random.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Page, Reply } from "../../protocol/reply.ts";
import type { Request, WireKey } from "../../protocol/request.ts";
import type { SimWorld } from "../world/sim_world.ts";
import type { Workload } from "./workload.ts";

/** The client number of the scanner. It is above the numbers of the steps, and below those of the final reads. */
const CLIENT = 999;
const PAUSE_MS_MAX = 2000;

export interface ScannerOptions {
  readonly world: SimWorld;
  readonly workload: Workload;
  /** No request begins after this time. */
  readonly untilMs: number;
  readonly keyspaces: () => readonly KeyspaceConfig[];
  /** Whether a disk may have been lost. A delete may have been lost with it, so that a deleted key may reappear. */
  readonly hasLostData: () => boolean;
}

/** The version of each key. */
type Listing = ReadonlyMap<WireKey, string>;

export class Scanner {
  readonly #options: ScannerOptions;
  readonly #random: Random;

  constructor(options: ScannerOptions) {
    this.#options = options;
    this.#random = options.world.draw("scanner");
  }

  async run(): Promise<void> {
    const { world: { queue }, workload, untilMs, keyspaces } = this.#options;
    while (queue.nowMs < untilMs) {
      await this.#awaitEvent<void>((done) => queue.after(this.#random.between(1, PAUSE_MS_MAX), done));
      workload.turnAway(CLIENT);
      await this.#compare(this.#random.pick(keyspaces()), this.#random.chance(700));
    }
  }

  async #compare(keyspace: KeyspaceConfig, isReverse: boolean): Promise<void> {
    const { world, hasLostData } = this.#options;
    const first = await this.#list(keyspace, !isReverse);
    const second = first && await this.#list(keyspace, isReverse);
    const third = second && await this.#list(keyspace, !isReverse);
    if (!first || !second || !third || hasLostData()) return;
    world.trace(`scanner compares ${first.size} keys of ${keyspace.name}`);
    for (const [key, version] of first) {
      if (third.get(key) !== version || second.has(key)) continue;
      world.violate("scan", `${scanName(keyspace, isReverse)} skipped key ${key}, which did not change`);
    }
  }

  /** Lists a whole keyspace, and checks the order of its keys. Returns undefined if a page fails. */
  async #list(keyspace: KeyspaceConfig, isReverse: boolean): Promise<Listing | undefined> {
    const level = keyspace.mode === "strong" ? "LINEARIZABLE" : "ALL";
    const keys_only = this.#random.chance(800) || undefined;
    const listing = new Map<WireKey, string>();
    let last: WireKey | undefined;
    for (let limit = this.#random.between(1, 4);; limit = Math.min(64, 3 * limit)) {
      const start = isReverse ? { reverse: true, before: last } as const : { after: last };
      const page = await this.#page({
        op: "scan",
        keyspace: keyspace.name,
        level,
        limit,
        keys_only,
        ...start,
      });
      if (page === undefined) return undefined;
      for (const { key, version } of page.entries) {
        if (last !== undefined && !(isReverse ? isLess(key, last) : isLess(last, key))) {
          this.#options.world.violate("scan", `${scanName(keyspace, isReverse)} listed ${key} after ${last}`);
        }
        listing.set(key, `${version.stamp} ${version.origin}`);
        last = key;
      }
      if (!page.more) return listing;
      last = page.last;
    }
  }

  async #page(request: Request): Promise<Page | undefined> {
    const { world, workload, untilMs } = this.#options;
    if (world.queue.nowMs >= untilMs) return undefined;
    const result = await this.#awaitEvent<Result<Reply, Failure>>((done) =>
      workload.send(CLIENT, request, done)
    );
    return result.ok && result.value.kind === "page" ? result.value.page : undefined;
  }

  /** Waits until `begin` calls `done`. The scanner then continues before the next event of the simulation runs. */
  #awaitEvent<T>(begin: (done: (value: T) => void) => void): Promise<T> {
    return new Promise((resolve) =>
      begin((value) => {
        this.#options.world.queue.needsSettling = true;
        resolve(value);
      })
    );
  }
}

function scanName({ name }: KeyspaceConfig, isReverse: boolean): string {
  return `a ${isReverse ? "reverse" : "forward"} scan of keyspace ${name}`;
}

function isLess(a: WireKey, b: WireKey): boolean {
  return typeof a === "number" ? a < Number(b) : utf8ByteString(a) < utf8ByteString(String(b));
}
