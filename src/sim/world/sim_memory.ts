/**
 * Models the memory use of a simulated process. The real heap cannot be measured, because all processes of a
 * run share it and its size is not deterministic. In the model, the store uses its whole memory budget, and
 * each entry of a Raft log uses as many bytes as its JSON has characters.
 *
 * The gauge reads the Raft logs directly. It does not rely on the sizes that the replica tracks for its own
 * budgets.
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
  /** The Raft log of each keyspace. A log is added when its group first commits an entry. */
  readonly #logs = new Map<string, RaftLog<Command>>();
  readonly #entryBytes = new WeakMap<object, number>();

  constructor({ limitBytes, storeBytes }: { readonly limitBytes: number; readonly storeBytes: number }) {
    this.#limitBytes = limitBytes;
    this.#storeBytes = storeBytes;
  }

  /** Wraps the observer of a Raft group, so that the gauge learns of the group's log at each commit. */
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
