/**
 * Replaces the state of a member with a snapshot. The first part removes the old state, and the last part completes the
 * new one. In between, the state is incomplete, in memory and on disk.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import { type AppliedRecord, NOTHING_APPLIED, type SnapshotPart } from "../../../messages/group.ts";
import type { Core } from "../../core/core.ts";
import type { AppliedState } from "./applied_state.ts";
import type { GroupStore, MemberRecord } from "./raft_store.ts";
import { fromSnapshot } from "./stored_values.ts";

/** A write that a full disk refused is tried again after this time. */
const AGAIN_MS = 200;

/**
 * Returns the member as it is now. A write that a full disk refused is retried later, and must not overwrite a vote that
 * was stored in the meantime.
 */
type CurrentMember = () => MemberRecord;

export class SnapshotInstaller {
  readonly #core: Pick<Core, "queue" | "capacity">;
  readonly #store: GroupStore;
  readonly #applied: AppliedState;
  /** A refused write, to be tried again. */
  #again: { readonly atMs: number; readonly run: () => void } | undefined;

  constructor(core: Pick<Core, "queue" | "capacity">, store: GroupStore, applied: AppliedState) {
    this.#core = core;
    this.#store = store;
    this.#applied = applied;
  }

  /** Stores a part of a snapshot; `done` runs when the part is on disk. */
  install(part: SnapshotPart, member: CurrentMember, done: () => void): void {
    if (part.part > 0) return this.#add(part, done);
    mark("applied state: a snapshot replaces the state");
    this.#drop(part.applied, member, () => {
      this.#untilTaken((then) => this.#store.clear(then), () => this.#add(part, done));
    });
  }

  /** Drops the state, because this replica is rejoining the group as a new member. */
  forget(member: CurrentMember, done: () => void): void {
    this.#drop(NOTHING_APPLIED, member, done);
  }

  /** Repeats a refused write if that is due. */
  tick(): void {
    const again = this.#again;
    if (again === undefined || this.#core.queue.now.monotonicMs < again.atMs) return;
    this.#again = undefined;
    again.run();
  }

  #drop(applied: AppliedRecord, member: CurrentMember, done: () => void): void {
    this.#again = undefined;
    this.#applied.drop(applied);
    this.#untilTaken((then) => this.#store.markIncomplete({ member: member(), applied }, then), done);
  }

  #add(part: SnapshotPart, done: () => void): void {
    const { state } = this.#applied;
    for (const value of part.values) state.load(value[0], fromSnapshot(value));
    for (const record of part.clients) state.loadClient(record);
    const save = (then: (isStored: boolean) => void): void => {
      // Check for room even before the first part. Deleting the old state may have freed nothing, and the
      // first parts of many keyspaces together could use up the disk reserve.
      const hasRoom = part.values.length === 0 || !this.#core.capacity.disk.refusesCopy(0);
      if (hasRoom) this.#store.savePart(part, then);
      else then(hasRoom);
    };
    this.#untilTaken(save, () => {
      if (part.last) this.#complete(done);
      else done();
    });
  }

  #complete(done: () => void): void {
    const applied = { ...this.#applied.record, values: this.#applied.state.valuesRecord };
    this.#untilTaken((then) => this.#store.saveApplied(applied, then), () => {
      // Drop the log again, because entries of the old log may have been saved after the first part dropped
      // it.
      this.#store.dropLog();
      this.#applied.onInstalled();
      done();
    });
  }

  /** Repeats a write until the disk has room. `done` does not run if the state is replaced meanwhile. */
  #untilTaken(store: (then: (isStored: boolean) => void) => void, done: () => void): void {
    const { state } = this.#applied;
    store((isStored) => {
      if (this.#applied.state !== state) return;
      if (isStored) return done();
      mark("applied state: a full disk refused the state");
      this.#again = {
        atMs: this.#core.queue.now.monotonicMs + AGAIN_MS,
        run: () => this.#untilTaken(store, done),
      };
    });
  }
}
