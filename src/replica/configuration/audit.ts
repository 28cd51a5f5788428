/**
 * The last check of a move: a former replica reads its records, and offers them to their new holders.
 *
 * The anti-entropy passes that copy and compare the moving keys all find them through the index of cells. If that
 * index lacks a key, the passes neither copy the key nor notice that it is missing, and the former replicas would
 * delete its only copies (HAZARD H36). So the audit scans the records themselves. Normally the new holders already
 * have every record, and the audit sends only keys and digests.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../placement/store_keys.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { StoreReader } from "../../ports.ts";
import type { Offers } from "../repair/offers.ts";

/** The limits on what the audit reads in one step. */
const PAGE = { countMax: 2048, bytesMax: 2 * 1024 * 1024, passedMax: 2048, mayShare: true };

interface AuditOptions {
  readonly selfId: ReplicaId;
  readonly store: StoreReader;
  readonly offers: Offers;
  /** The time of the present step. */
  readonly nowMs: () => number;
  /** The eventual keyspaces that are being handed over. */
  readonly keyspaces: readonly Keyspace[];
  /** The peers that the step waits for. All other peers are gone or silent, and are offered no records. */
  readonly peers: readonly ReplicaId[];
}

export class Audit {
  readonly #options: AuditOptions;
  readonly #unread: Keyspace[];
  /** Where the scan of the first unread keyspace goes on. */
  #next: ByteString | undefined;
  /** What is left of `PAGE` in the step at `atMs`. */
  #budget = { atMs: -Infinity, left: { ...PAGE } };

  constructor(options: AuditOptions) {
    const { selfId, keyspaces, offers } = options;
    this.#options = options;
    offers.onAnswered = () => this.tick();
    const hasDuty = (keyspace: Keyspace): boolean =>
      keyspace.sampleCells().some((cell) =>
        keyspace.formerReplicasOfCell(cell).includes(selfId) && this.#recipientsOf(keyspace, cell).length > 0
      );
    // Audit the keyspaces in which a peer must confirm keys of this replica. Also audit each keyspace that this
    // replica leaves, because it may still store keys from an earlier move there. In a keyspace where it stays,
    // `surplus.ts` offers such leftover keys instead.
    this.#unread = keyspaces.filter((keyspace) => !keyspace.isCountedOn(selfId) || hasDuty(keyspace));
  }

  /** Why the audit has not ended; undefined if it has. */
  get waits(): string | undefined {
    const { selfId, offers } = this.#options;
    const [holder] = offers.awaited;
    if (holder !== undefined) return `${selfId} checks that ${holder} has its keys`;
    return this.#unread.length > 0 ? `${selfId} checks that the new replicas have its keys` : undefined;
  }

  /** Whether this audit is still valid, given the peers that the step now waits for. If not, the audit must restart. */
  holdsFor(peers: readonly ReplicaId[]): boolean {
    return peers.join() === this.#options.peers.join() && !this.#options.offers.isOutdated;
  }

  tick(): void {
    const { offers, nowMs } = this.#options;
    // Use one budget for the whole step. A tick can then read many small keyspaces, and several answers that arrive
    // together do not read a page each.
    if (this.#budget.atMs !== nowMs()) this.#budget = { atMs: nowMs(), left: { ...PAGE } };
    const { left } = this.#budget;
    while (this.#unread.length > 0 && !offers.isBacklogged && left.countMax > 0 && left.bytesMax > 0) {
      this.#read(left);
    }
    offers.tick();
  }

  close(): void {
    this.#options.offers.close();
  }

  /** Offers the next records, and subtracts them from the limits. */
  #read(left: typeof PAGE): void {
    const { store, offers } = this.#options;
    const keyspace = this.#unread[0]!;
    const { begin, end } = dataRange(keyspace.name);
    const page = store.scan({ begin: this.#next ?? begin, end, ...left });
    for (const { key: storeKey, value } of page.entries) {
      const key = keyOfDataKey(storeKey);
      for (const id of this.#recipientsOf(keyspace, keyspace.cellOf(key))) {
        offers.add(id, keyspace, key, value);
      }
      left.bytesMax -= value.length;
    }
    left.countMax = page.more ? 0 : left.countMax - page.entries.length - 1;
    this.#next = page.more ? endOf(page, end) : undefined;
    if (!page.more) this.#unread.shift();
  }

  /**
   * The holders that must confirm that they have this replica's keys of a cell.
   *
   * A replica that loses the cell in this move asks all its holders. But if at least as many replicas gain the cell as
   * lose it, it asks only those that gain it, which saves most of the messages. A replica that keeps the cell asks
   * those that gain it only if they outnumber those that lose it.
   */
  #recipientsOf(keyspace: Keyspace, cell: number): readonly ReplicaId[] {
    const { selfId, peers } = this.#options;
    const former = keyspace.formerReplicasOfCell(cell);
    const holders = keyspace.replicasOfCell(cell);
    const isPresent = (id: ReplicaId): boolean => id === selfId || peers.includes(id);
    const gaining = holders.filter((id) => !former.includes(id) && isPresent(id));
    const losingCount = former.filter((id) => !holders.includes(id) && isPresent(id)).length;
    if (holders.includes(selfId)) {
      return former.includes(selfId) && gaining.length > losingCount ? gaining : [];
    }
    const isReplaced = former.includes(selfId) && gaining.length >= losingCount;
    return isReplaced ? gaining : holders.filter(isPresent);
  }
}
