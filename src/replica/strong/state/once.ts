/**
 * Tracks the registered clients of a strong keyspace and the outcomes of their writes. A repeated write gets
 * the stored outcome and is not applied again (Raft thesis, 6.3).
 *
 * Clients and outcomes are part of the state machine: only the log decides when a client is forgotten, never
 * a clock (HAZARD H19).
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { mark } from "../../../base/mark.ts";
import { PassingMap } from "../../../base/passing_map.ts";
import { ONCE_CLIENTS_MAX, ONCE_OUTCOMES_MAX, ONCE_RESULTS_CHARS_MAX } from "../../../protocol/limits.ts";
import type { Once } from "../../../protocol/request.ts";
import type { CommandResult } from "../../../messages/command.ts";
import type { ClientRecord, OutcomeRecord } from "../../../messages/group.ts";
import { hashNumber, hashText, StateHash } from "./state_hash.ts";
import { hashOfTransaction, resultChars } from "./transaction.ts";

/**
 * Results longer than this are dropped from memory once they are in the store. A client that has exited never
 * acknowledges its last result, which would otherwise keep taking memory.
 */
const KEPT_RESULT_CHARS_MAX = 1024;

interface KnownClient {
  readonly name: string;
  heardAt: number;
  since: number;
  ackedBelow: number;
  /** The outcomes by sequence number. Invariant: none below `ackedBelow`; at most `ONCE_OUTCOMES_MAX`. */
  readonly outcomes: PassingMap<number, KeptOutcome>;
  /** The sequence numbers of the outcomes added since the last call of `takeChanges`. */
  added: number[];
  /** The approximate total size of the transaction results in `outcomes`. */
  resultChars: number;
  /**
   * The hash of the client's name. `hash` is the hash of the client's record. The two are added to the hash of the
   * whole state as a pair (`StateHash.add`).
   */
  readonly nameHash: number;
  hash: number | undefined;
}

interface KeptOutcome {
  /** The outcome; undefined if it was dropped from memory, and must be read from disk. */
  outcome: CommandResult | undefined;
  readonly resultChars: number;
  readonly hash: number;
  /** Whether the outcome was loaded, or returned by `takeChanges`. */
  isStored: boolean;
}

/** Identifies an outcome. */
type OutcomeKey = Pick<OutcomeRecord, "client" | "sequence">;

export type ReadOutcome = (place: OutcomeKey) => OutcomeRecord | undefined;

/** The changes since the last call of `takeChanges`. */
export interface ClientChanges {
  /** New or changed records. `undefined` means that the client was forgotten. */
  readonly clients: ReadonlyMap<string, ClientRecord | undefined>;
  readonly outcomes: readonly OutcomeRecord[];
  /** Outcomes to delete. None of them is in `outcomes`, and leaving them on disk does no harm. */
  readonly needless: readonly OutcomeKey[];
}

/** All known clients. */
export class OnceClients {
  readonly #clients = new Map<string, KnownClient>();
  #heardCount = 0;
  /** The sum of `resultChars` of all clients. */
  #resultChars = 0;
  /** The names of the clients that were changed or forgotten since the last call of `takeChanges`. */
  #changed = new Set<string>();
  #needless: OutcomeKey[] = [];
  readonly #hash: StateHash;
  readonly #read: ReadOutcome;

  /** The hashes of all client records and outcomes are added to `hash`. `read` gets an outcome from the store. */
  constructor(hash = new StateHash(), read: ReadOutcome = () => undefined) {
    this.#read = read;
    this.#hash = hash;
  }

  /** Registers a client, or marks it as active. */
  register(client: string): void {
    let known = this.#clients.get(client);
    if (known === undefined) {
      if (this.#clients.size >= ONCE_CLIENTS_MAX) {
        mark("once clients: the least recently active client forgotten");
        this.#forget(this.#leastActive());
      }
      const since = this.#heardCount + 1;
      known = newClient({ client, heardAt: since, since, ackedBelow: 0 });
      this.#clients.set(client, known);
    }
    this.#hear(known);
  }

  /**
   * Looks up the earlier outcome of a write. Returns `new` if the write must be applied now, or `expired` if
   * its outcome is unknown.
   */
  look({ client, sequence, acked_below }: Once): CommandResult | "new" {
    const known = this.#clients.get(client);
    if (known === undefined || sequence < known.ackedBelow) {
      mark("once clients: the outcome of a repeated write is unknown");
      return { kind: "expired" };
    }
    if (acked_below > known.ackedBelow) this.#acknowledge(known, acked_below);
    this.#hear(known);
    const kept = known.outcomes.get(sequence);
    if (kept === undefined) return "new";
    return kept.outcome ?? storedOutcome({ client, sequence, since: known.since }, this.#read);
  }

  /** Remembers the outcome of a write. Requires: `look` just returned `new`. */
  remember({ client, sequence }: Once, outcome: CommandResult): void {
    const known = this.#clients.get(client)!;
    this.#add(known, sequence, outcome, { isStored: false });
    if (this.#resultChars > ONCE_RESULTS_CHARS_MAX) this.#shrinkResults();
    if (known.outcomes.size <= ONCE_OUTCOMES_MAX) return;
    mark("once clients: a client with too many unacknowledged outcomes");
    this.#dropOldest(known);
  }

  /**
   * Adds a record from the disk or a snapshot. Requires: a client's record is loaded before its outcomes, and
   * the outcomes are on disk before the next command is applied.
   */
  load(record: ClientRecord | OutcomeRecord): void {
    if ("outcome" in record) {
      const { client, sequence, since, outcome } = record;
      const known = this.#clients.get(client);
      // `since` must match too. Why: a client that was forgotten and registered again may reuse its sequence
      // numbers, and the old outcomes do not belong to the new writes.
      if (known !== undefined && known.since === since && sequence >= known.ackedBelow) {
        releaseIfLarge(this.#add(known, sequence, outcome, { isStored: true }));
      } else this.#needless.push(record);
      return;
    }
    const known = newClient(record);
    this.#clients.set(record.client, known);
    this.#rehash(known);
    this.#heardCount = Math.max(this.#heardCount, record.heardAt);
  }

  /**
   * All records: first the clients, beginning with the least recently active one, then their outcomes. Why:
   * earlier versions of quartet need this order to find the least recently active client.
   *
   * A large outcome that is only on disk is read lazily, whenever its `outcome` is accessed. So `read` must
   * keep showing the store as it is at this call. Pass a record through `plainRecord` before it is copied or
   * sent.
   */
  records(read: ReadOutcome = this.#read): (ClientRecord | OutcomeRecord)[] {
    const clients = this.#byActivity();
    const records: (ClientRecord | OutcomeRecord)[] = clients.map(recordOf);
    for (const { name: client, since, outcomes } of clients) {
      for (const [sequence, { outcome }] of outcomes) {
        if (outcome === undefined) records.push(new OutcomeOnDisk({ client, sequence, since }, read));
        else records.push({ client, sequence, since, outcome });
      }
    }
    return records;
  }

  /** Returns the changes since the last call. Requires: the caller writes them to the store at once. */
  takeChanges(): ClientChanges {
    const clients = new Map<string, ClientRecord | undefined>();
    const outcomes: OutcomeRecord[] = [];
    for (const client of this.#changed) {
      const known = this.#clients.get(client);
      clients.set(client, known && recordOf(known));
      if (known === undefined) continue;
      for (const sequence of known.added) {
        const kept = known.outcomes.get(sequence);
        if (kept === undefined) continue;
        kept.isStored = true;
        outcomes.push({ client, sequence, since: known.since, outcome: kept.outcome! });
        releaseIfLarge(kept);
      }
      known.added = [];
    }
    // Do not delete an outcome whose key is in use again. A client that was forgotten and registered again
    // may have a new outcome with the same sequence number.
    const needless = this.#needless.filter(({ client, sequence }) =>
      this.#clients.get(client)?.outcomes.has(sequence) !== true
    );
    this.#changed = new Set();
    this.#needless = [];
    return { clients, outcomes, needless };
  }

  #hear(known: KnownClient): void {
    known.heardAt = ++this.#heardCount;
    this.#rehash(known);
    this.#changed.add(known.name);
  }

  /**
   * Drops the outcomes below a sequence number. Requires: the caller then calls `#rehash`, and adds the
   * client to `#changed`.
   */
  #acknowledge(known: KnownClient, below: number): void {
    const { ackedBelow, outcomes } = known;
    known.ackedBelow = below;
    // Iterates over the range or over the outcomes, whichever is shorter. Why: the range is usually short,
    // but a client may acknowledge an arbitrarily high sequence number.
    const isShort = below - ackedBelow <= outcomes.size;
    const sequences = isShort ? numbersFrom(ackedBelow, below) : outcomes.keys();
    for (const sequence of sequences) if (sequence < below) this.#drop(known, sequence);
  }

  #dropOldest(known: KnownClient): void {
    this.#acknowledge(known, Math.min(...known.outcomes.keys()) + 1);
    this.#rehash(known);
    this.#changed.add(known.name);
  }

  /** Removes the oldest results of the least recently active clients. */
  #shrinkResults(): void {
    mark("once clients: the results of transactions take too much memory");
    for (const known of this.#byActivity()) {
      while (known.resultChars > 0) {
        if (this.#resultChars <= ONCE_RESULTS_CHARS_MAX) return;
        this.#dropOldest(known);
      }
    }
  }

  /** The clients, the least recently active first. */
  #byActivity(): KnownClient[] {
    return [...this.#clients.values()].sort((a, b) => a.heardAt - b.heardAt);
  }

  #leastActive(): KnownClient {
    let least: KnownClient | undefined;
    for (const known of this.#clients.values()) {
      if (least === undefined || known.heardAt < least.heardAt) least = known;
    }
    return least!;
  }

  #forget(known: KnownClient): void {
    for (const sequence of known.outcomes.keys()) this.#drop(known, sequence);
    this.#clients.delete(known.name);
    this.#hash.remove(known.nameHash, known.hash!);
    this.#changed.add(known.name);
  }

  #rehash(known: KnownClient): void {
    if (known.hash !== undefined) this.#hash.remove(known.nameHash, known.hash);
    known.hash = hashNumber(known.ackedBelow, hashNumber(known.since, hashNumber(known.heardAt)));
    this.#hash.add(known.nameHash, known.hash);
  }

  #add(
    known: KnownClient,
    sequence: number,
    outcome: CommandResult,
    { isStored }: Pick<KeptOutcome, "isStored">,
  ): KeptOutcome {
    const hash = hashOf(outcome);
    const kept = { outcome, resultChars: resultChars(outcome), hash, isStored };
    known.outcomes.set(sequence, kept);
    if (!isStored) known.added.push(sequence);
    this.#hash.add(hashNumber(sequence, known.nameHash), hash);
    this.#count(known, kept.resultChars);
    return kept;
  }

  #drop(known: KnownClient, sequence: number): void {
    const kept = known.outcomes.get(sequence);
    if (kept === undefined) return;
    known.outcomes.delete(sequence);
    this.#hash.remove(hashNumber(sequence, known.nameHash), kept.hash);
    this.#count(known, -kept.resultChars);
    // An outcome that was never stored need not be deleted.
    if (kept.isStored) this.#needless.push({ client: known.name, sequence });
  }

  #count(known: KnownClient, chars: number): void {
    known.resultChars += chars;
    this.#resultChars += chars;
  }
}

/**
 * An outcome record that reads its outcome from the store at each access. This is a class because an object
 * literal with its own getter takes far more memory.
 */
class OutcomeOnDisk implements OutcomeRecord {
  readonly client: string;
  readonly sequence: number;
  readonly since: number;
  readonly #read: ReadOutcome;

  constructor({ client, sequence, since }: Omit<OutcomeRecord, "outcome">, read: ReadOutcome) {
    this.client = client;
    this.sequence = sequence;
    this.since = since;
    this.#read = read;
  }

  get outcome(): CommandResult {
    return storedOutcome(this, this.#read);
  }
}

/** Converts a record from `OnceClients.records` to plain data. Reads its outcome if that is only on disk. */
export function plainRecord(record: ClientRecord | OutcomeRecord): ClientRecord | OutcomeRecord {
  return record instanceof OutcomeOnDisk ? { ...record, outcome: record.outcome } : record;
}

function releaseIfLarge(kept: KeptOutcome): void {
  if (kept.resultChars > KEPT_RESULT_CHARS_MAX) kept.outcome = undefined;
}

/**
 * Reads an outcome from the store. Throws if it is missing, because treating the write as new would apply it
 * twice (HAZARD H19).
 */
function storedOutcome(place: Omit<OutcomeRecord, "outcome">, read: ReadOutcome): CommandResult {
  const record = read(place);
  assert(record?.since === place.since, "the stored outcome of a write is missing");
  return record.outcome;
}

function* numbersFrom(begin: number, end: number): Generator<number, void, void> {
  for (let number = begin; number < end; number++) yield number;
}

function recordOf({ name: client, heardAt, since, ackedBelow }: KnownClient): ClientRecord {
  return { client, heardAt, since, ackedBelow };
}

function newClient({ client: name, ...known }: ClientRecord): KnownClient {
  return {
    ...known,
    name,
    outcomes: new PassingMap(),
    added: [],
    resultChars: 0,
    nameHash: hashText(name),
    hash: undefined,
  };
}

function hashOf(outcome: CommandResult): number {
  const { stamp = 0, origin = "" } = "stamp" in outcome ? outcome : {};
  const isNew = "isNew" in outcome && outcome.isNew;
  const hash = hashText(outcome.kind, hashText(origin, hashNumber(stamp, isNew ? 1 : 0)));
  if (outcome.kind === "deleted") return hashNumber(outcome.deleted, hash);
  return outcome.kind === "written_many" ? hashText(outcome.created, hash) : hashOfTransaction(outcome, hash);
}
