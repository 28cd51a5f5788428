/**
 * The memory of a simulated process. All processes of a run share one heap, whose size is not deterministic, so this is
 * a model: the store has all the memory that it may take, and each entry of a Raft log takes the length of its JSON.
 *
 * The gauge reads the logs themselves, and uses none of the sizes that the replica keeps for its own budgets.
 * @module
 */
import type { RaftLog } from "../../consensus/raft_log.ts";
import type { RaftObserver } from "../../consensus/raft_options.ts";
import type { Command } from "../../messages/command.ts";
import type { MemoryUse } from "../../replica/core/memory_guard.ts";

/** The memory gauge of one process. */
export class SimMemory {
  readonly #limitBytes: number;
  readonly #storeBytes: number;
  /** The log of each keyspace, from its first commit on. */
  readonly #logs = new Map<string, RaftLog<Command>>();
  readonly #entryBytes = new WeakMap<object, number>();

  constructor({ limitBytes, storeBytes }: { readonly limitBytes: number; readonly storeBytes: number }) {
    this.#limitBytes = limitBytes;
    this.#storeBytes = storeBytes;
  }

  /** Wraps the observer of a group, through which the gauge finds the group's log. */
  watching(keyspace: string, observer: RaftObserver<Command>): RaftObserver<Command> {
    return {
      onLeader: observer.onLeader.bind(observer),
      onContradiction: observer.onContradiction.bind(observer),
      onEntryLost: observer.onEntryLost.bind(observer),
      onCommit: (name, term, index, log) => {
        this.#logs.set(keyspace, log);
        observer.onCommit(name, term, index, log);
      },
    };
  }

  use(): MemoryUse {
    let usedBytes = this.#storeBytes;
    for (const log of this.#logs.values()) {
      for (let index = log.begin.index + 1; index <= log.lastIndex; index++) {
        usedBytes += this.#bytesOf(log.entryAt(index));
      }
    }
    return { kind: "memory", usedBytes, limitBytes: this.#limitBytes };
  }

  #bytesOf(entry: object): number {
    const bytes = this.#entryBytes.get(entry) ?? JSON.stringify(entry).length;
    this.#entryBytes.set(entry, bytes);
    return bytes;
  }
}
