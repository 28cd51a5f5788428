/**
 * The last check of a move: a former replica reads its records, and offers them to their new holders.
 *
 * The passes that have copied and compared the keys all find them through the index of cells. If that index is wrong,
 * they copy nothing and miss nothing, and the former replicas would delete the only copies (HAZARD H36). So the audit
 * scans the records themselves. Normally it finds every one in place, and sends only keys and digests.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../placement/store_keys.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { StoreReader } from "../../ports.ts";
import type { Offers } from "../repair/offers.ts";

/** What one tick reads, or one answer lets it read. */
const PAGE = { countMax: 2048, bytesMax: 2 * 1024 * 1024, passedMax: 2048, mayShare: true };

interface AuditOptions {
  readonly selfId: ReplicaId;
  readonly store: StoreReader;
  readonly offers: Offers;
  /** The eventual keyspaces that are being handed over. */
  readonly keyspaces: readonly Keyspace[];
  /** The peers that the step waits for. The others are gone or silent, and get nothing. */
  readonly peers: readonly ReplicaId[];
}

export class Audit {
  readonly #options: AuditOptions;
  readonly #unread: Keyspace[];
  /** Where the scan of the first unread keyspace goes on. */
  #next: ByteString | undefined;

  constructor(options: AuditOptions) {
    const { selfId, keyspaces, offers } = this.#options = options;
    offers.onAnswered = () => this.tick();
    const hasDuty = (keyspace: Keyspace): boolean =>
      keyspace.sampleCells().some((cell) =>
        keyspace.formerReplicasOfCell(cell).includes(selfId) && this.#recipientsOf(keyspace, cell).length > 0
      );
    // A replica that leaves may also have keys of an earlier move. For one that stays, `surplus.ts` offers those.
    this.#unread = keyspaces.filter((keyspace) => !keyspace.isCountedOn(selfId) || hasDuty(keyspace));
  }

  /** Why the audit has not ended; undefined if it has. */
  get waits(): string | undefined {
    const { selfId, offers } = this.#options;
    const [holder] = offers.awaited;
    if (holder !== undefined) return `${selfId} checks that ${holder} has its keys`;
    return this.#unread.length > 0 ? `${selfId} checks that the new replicas have its keys` : undefined;
  }

  /** Whether the result still counts, if the step now waits for these peers. */
  holdsFor(peers: readonly ReplicaId[]): boolean {
    return peers.join() === this.#options.peers.join() && !this.#options.offers.isOutdated;
  }

  tick(): void {
    const { offers } = this.#options;
    // Many keyspaces may be small, so they share the limits of a page.
    const left = { ...PAGE };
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
   * The holders that must confirm the keys of a cell. Where a new replica takes the place of a former one, the former one asks
   * only the new one, which spares most of the messages.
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
