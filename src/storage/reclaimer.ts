/**
 * Decides when to free the disk space of replaced and removed values.
 *
 * Compactions free this space only as a side effect of further writes, and need room for several tables. A
 * reclaim pass needs neither writes nor that much room: it visits each table once, and rewrites the table on
 * its own if enough of it is garbage (`levels/garbage.ts`). The oldest tables come first, because the marker of
 * a removed key can be dropped only when no older table has a value for that key. Passes run when the store is
 * idle, when the disk is nearly full, and on request.
 * @module
 */
import type { Entries } from "./entries.ts";
import type { Levels } from "./levels/levels.ts";
import type { Wal } from "./log/wal.ts";
import type { Space } from "./space.ts";
import type { Table } from "./table/table.ts";

/** The store is idle if it writes fewer than `IDLE_BYTES` to the WAL within `IDLE_TICKS` (three seconds). */
const IDLE_TICKS = 150;
const IDLE_BYTES = 64 * 1024;

/** On a nearly full disk, a pass may start every `TIGHT_TICKS` ticks, even if the store is not idle. */
const TIGHT_TICKS = 10;

/** How thorough a pass is: how closely it measures garbage, and how much garbage justifies a rewrite or a flush. */
interface Effort {
  /** The number of blocks from which the garbage of a table is estimated. */
  readonly samples: number;
  /** A table is rewritten if more than this fraction of it is garbage. */
  readonly tableShare: number;
  /**
   * A pass begins by flushing the memtable if the older values that the memtable replaces or removes are larger than
   * this fraction of a full memtable.
   */
  readonly hiddenShare: number;
  /**
   * A table is not rewritten if its garbage is smaller than this fraction of a full memtable, even if the garbage
   * exceeds `tableShare`.
   */
  readonly ignoredShare: number;
}

const USUAL: Effort = { samples: 64, tableShare: 1 / 5, hiddenShare: 1 / 4, ignoredShare: 1 / 256 };
const ON_FULL_DISK: Effort = { samples: 256, tableShare: 1 / 50, hiddenShare: 1 / 256, ignoredShare: 0 };
const ON_REQUEST: Effort = { samples: Infinity, tableShare: 0, hiddenShare: 0, ignoredShare: 0 };

/** Called when a requested pass has ended. `isComplete` is false if the disk had no room for a table. */
export type OnReclaimed = (end: { readonly isComplete: boolean }) => void;

/** A reclaim pass, which visits each table once and rewrites the tables that have enough garbage. */
export interface Pass {
  /** The pass covers the frames up to this sequence number, and waits until they are in tables. */
  readonly sequence: number;
  readonly effort: Effort;
  readonly visited: WeakSet<Table>;
  readonly listeners: readonly OnReclaimed[];
  isComplete: boolean;
}

/** Options of `Reclaimer`. */
export interface ReclaimerOptions {
  readonly entries: Entries;
  readonly wal: Wal;
  readonly space: Space;
  /** Sequence numbers of the last WAL frame that was applied to the memtable, and of the last one in the tables. */
  applied(): number;
  flushed(): number;
  loggedBytes(): number;
}

/** The passes of one running store. `Maintenance` carries them out. */
export class Reclaimer {
  readonly #options: ReclaimerOptions;
  #pass: Pass | undefined;
  /**
   * The callbacks of the requests that wait for the next pass. They cannot join the running pass, because it
   * may not cover all writes that were made before the request.
   */
  #requests: OnReclaimed[] = [];
  /**
   * The tables and the effort with which the last pass began. If both are unchanged, another pass would find
   * nothing.
   */
  #last: { readonly levels: Levels; readonly effort: Effort } | undefined;
  #tickCount = 0;
  #loggedBytes = 0;

  constructor(options: ReclaimerOptions) {
    this.#options = options;
  }

  /** The running pass, if any. */
  get pass(): Pass | undefined {
    return this.#pass;
  }

  /** Starts a pass if one is due. */
  tick(): void {
    const { entries, wal, space, loggedBytes, applied, flushed } = this.#options;
    let isDue = ++this.#tickCount % TIGHT_TICKS === 0 && space.isTight;
    if (this.#tickCount % IDLE_TICKS === 0) {
      isDue ||= loggedBytes() - this.#loggedBytes < IDLE_BYTES;
      this.#loggedBytes = loggedBytes();
    }
    if (!isDue || this.#pass !== undefined) return;
    const effort = space.isFull ? ON_FULL_DISK : USUAL;
    if (entries.hiddenBytes > effort.hiddenShare * space.flushBytes || wal.oldCount > 0) {
      this.#begin(effort, applied());
    } else if (this.#last?.levels !== entries.levels || this.#last.effort !== effort) {
      this.#begin(effort, flushed());
    }
  }

  /** Requests a pass that covers all writes so far, and removes all the garbage that it finds. */
  request(done: OnReclaimed): void {
    this.#requests.push(done);
    if (this.#pass === undefined) this.#begin(ON_REQUEST, this.#options.applied());
  }

  /** The next table of the running pass; undefined if the pass has visited all its tables. */
  next(): Table | undefined {
    const { sequence, visited } = this.#pass!;
    // Tables with later frames are left out, so that a pass ends even while writes continue.
    const table = this.#options.entries.levels.all
      .findLast((each) => each.footer.sequence <= sequence && !visited.has(each));
    if (table !== undefined) visited.add(table);
    return table;
  }

  /** Ends the running pass, and starts the next one if it was requested. */
  end(): void {
    const { listeners, isComplete } = this.#pass!;
    this.#pass = undefined;
    if (this.#requests.length > 0) this.#begin(ON_REQUEST, this.#options.applied());
    for (const listener of listeners) listener({ isComplete });
  }

  /**
   * Called when the disk has no room for a new table. If the running pass waits for a flush, it continues with
   * only the existing tables, and is marked as incomplete.
   */
  skipFlush(): void {
    const sequence = this.#options.flushed();
    if (this.#pass === undefined || this.#pass.sequence <= sequence) return;
    this.#pass = { ...this.#pass, sequence, isComplete: false };
  }

  #begin(effort: Effort, sequence: number): void {
    this.#last = { levels: this.#options.entries.levels, effort };
    this.#pass = {
      sequence,
      effort,
      visited: new WeakSet(),
      listeners: this.#requests.splice(0),
      isComplete: true,
    };
  }
}
