/**
 * Compares what one process believes about eventual keyspaces with the disks (`disk_watch.ts`): the writes that it
 * thinks it has, and the Merkle leaves and indexes that it derives from its records.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { isMoving } from "../../config/keyspace.ts";
import type { Envelope } from "../../messages/envelope.ts";
import type { ReadMessage } from "../../messages/reads_and_writes.ts";
import { keyOfDataKey } from "../../placement/store_keys.ts";
import type { StoreChange, StoreReader, StoreWrite } from "../../ports.ts";
import type { Beliefs } from "../../replica/beliefs.ts";
import type { Event } from "../../replica/core/event.ts";
import type { Leaves } from "../../replica/merkle/leaves.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Machine } from "../../replica/runner.ts";
import { partsOf } from "../../versions/dependence.ts";
import { directoryOrigin, type Version } from "../../versions/version.ts";
import { AnswerWatch } from "./answer_watch.ts";
import { CountWatch } from "./count_watch.ts";
import { nameOf, versionsIn } from "./disk_copy.ts";
import {
  describe,
  type DiskWatch,
  eventualKeyspaceOf,
  isEventualRecord,
  type KnownWrite,
  type Writer,
} from "./disk_watch.ts";
import { EVERYTHING } from "./store_model.ts";
import type { SimWorld } from "./sim_world.ts";

/** After each turn, the process is asked about at most this many of the writes that its disk lacks. */
const QUESTIONS_PER_TURN = 8;

/** The leaves are compared with a scan after a start, and then once in this many turns. */
const TURNS_PER_SCAN = 1000;

export interface BeliefWatchOptions extends Pick<Writer, "id" | "config"> {
  readonly world: SimWorld;
  readonly disks: DiskWatch;
  readonly replica: Replica;
  readonly store: StoreReader;
  readonly leaves: Leaves;
  readonly isRestored: boolean;
  /** Whether a scan of the store may run into damage, which the replica must find by itself. */
  readonly isDamaged: () => boolean;
}

export class BeliefWatch {
  readonly #options: BeliefWatchOptions;
  readonly #writer: Writer;
  readonly #beliefs: Beliefs;
  /** The synced writes of other disks that this disk should get. Those that were asked about last come last. */
  readonly #lacked = new Set<KnownWrite>();
  /** The reads of peers on behalf of sessions, by peer and round. */
  readonly #reads = new Map<string, ReadMessage>();
  #seenCount = 0;
  #turnCount = 0;

  constructor(options: BeliefWatchOptions) {
    const { id, config, world, disks, replica, isRestored } = options;
    this.#options = options;
    const disk = disks.onOpened(id, { config, entries: this.#scan(), isRestored });
    this.#writer = { id, config, disk, startStep: world.stepCount, isReady: () => replica.isReady };
    this.#beliefs = replica.beliefs;
  }

  onStored(writes: readonly StoreWrite[], changes: readonly StoreChange[]): void {
    const { disks } = this.#options;
    writes.forEach((write, at) => disks.onStored(this.#writer, write, changes[at]!));
  }

  /** Wraps the machine of the process. */
  watching(machine: Machine): Machine {
    const { world, disks, replica } = this.#options;
    const answers = new AnswerWatch({ world, disks, writer: this.#writer, beliefs: this.#beliefs });
    const counts = new CountWatch({ world, disks, writer: this.#writer });
    return {
      step: (now, event) => {
        answers.before(event);
        counts.before(event);
        this.#noteReads(event);
        const effects = machine.step(now, event);
        for (const effect of effects) {
          if (effect.kind === "store") this.#noteOwnWrites(effect.writes);
          if (effect.kind === "send") this.#checkCovered(effect.envelope);
          answers.onEffect(effect);
          counts.onEffect(effect);
        }
        // Check only between commits. During one, the store is ahead of what it has reported.
        if (event.kind === "turn" && replica.isReady) this.#endTurn();
        return effects;
      },
    };
  }

  #scan(): readonly StoreWrite[] | undefined {
    const { store, isDamaged } = this.#options;
    return isDamaged() ? undefined : store.scan(EVERYTHING).entries;
  }

  /** Notes the writes that this process coordinates. */
  #noteOwnWrites(writes: readonly StoreWrite[]): void {
    const { disks } = this.#options;
    const { id, config, disk } = this.#writer;
    for (const { key: storeKey, value } of writes.filter((write) => isEventualRecord(config, write))) {
      const keyspace = eventualKeyspaceOf(config, storeKey)!;
      for (const version of versionsIn(value)) {
        if (!version.origin.startsWith(`${id}.`) || disks.writes.has(nameOf(version))) continue;
        const number = config.agreement?.number ?? 0;
        const write = { storeKey, version, keyspace, number, coordinatorDisk: disk };
        disks.writes.set(nameOf(version), { ...write, storedBy: [], isAcknowledged: false });
        this.#checkStamp(storeKey, version);
      }
    }
  }

  #checkStamp(storeKey: ByteString, version: Version): void {
    const { world } = this.#options;
    const { id, disk, startStep } = this.#writer;
    const isRising = disk.noteStamp(directoryOrigin(version.origin), version.stamp, startStep);
    if (!isRising) world.breakInvariant(id, "stamps rise across restarts", describe(storeKey, version));
    if (version.stamp < disk.ceiling || !disk.isExact) return;
    world.breakInvariant(id, "every stamp is below the stored ceiling", describe(storeKey, version));
  }

  #noteReads(event: Event): void {
    if (event.kind !== "messages") return;
    for (const message of event.messages) {
      if (message.type === "read" && message.vector) {
        this.#reads.set(`${event.from} ${message.round}`, message);
      }
    }
  }

  /** Checks an answer that claims to have all writes of some entries of a session (HAZARD H12). */
  #checkCovered({ to, message }: Envelope): void {
    if (message.type !== "answer" || message.covered === undefined) return;
    const { id, world } = this.#options;
    const { keyspace, vector } = this.#reads.get(`${to[0]} ${message.round}`)!;
    if (!this.#writer.disk.isExact) return;
    const entries = Object.entries(vector!);
    for (const [name, until] of message.covered.map((index) => entries[index]!)) {
      const { origin, after } = partsOf(name);
      for (const write of this.#lacked) {
        const { storeKey, version } = write;
        if (version.stamp <= after || version.stamp > until || write.keyspace.name !== keyspace) continue;
        if (directoryOrigin(version.origin) !== origin || !this.#isPlacedAsThen(write)) continue;
        if (!this.#isLacked(write) || !isKept(write)) continue;
        world.breakInvariant(id, "a copy that covers a session has its writes", describe(storeKey, version));
      }
    }
  }

  #endTurn(): void {
    const { id, world, leaves } = this.#options;
    if (this.#writer.disk.isExact) this.#askAboutLacked();
    if (this.#turnCount++ % TURNS_PER_SCAN !== 0) return;
    // A purge deletes records and indexes separately, so they need not match until it has ended.
    if (this.#writer.config.purging?.length) return;
    const entries = this.#scan();
    const problem = entries && leaves.problem(entries);
    if (problem !== undefined) world.breakInvariant(id, "leaves and indexes match the records", problem);
  }

  #askAboutLacked(): void {
    const { synced } = this.#options.disks;
    const { excusedCount } = this.#writer.disk;
    for (let at = Math.max(this.#seenCount, excusedCount); at < synced.length; at++) {
      if (this.#isLacked(synced[at]!)) this.#lacked.add(synced[at]!);
    }
    this.#seenCount = synced.length;
    let count = Math.min(QUESTIONS_PER_TURN, this.#lacked.size);
    for (const write of this.#lacked) {
      if (count-- === 0) return;
      this.#lacked.delete(write);
      if (write.storedBy.includes(this.#writer.id) && !this.#isLacked(write)) continue;
      if (this.#ask(write)) this.#lacked.add(write);
    }
  }

  /** Whether a write belongs on this disk, and neither it nor a later write of its key is there. */
  #isLacked(write: KnownWrite): boolean {
    const { storeKey, version: { stamp }, keyspace, coordinatorDisk } = write;
    const { id, disk } = this.#writer;
    if (this.#options.disks.forgotten.has(write)) return false;
    if (coordinatorDisk.hasGoneBack || isMoving(keyspace.config)) return false;
    if (!keyspace.replicasOf(keyOfDataKey(storeKey)).includes(id)) return false;
    return !this.#options.disks.isGone(storeKey, stamp) && !disk.has(storeKey, stamp);
  }

  /** Checks that the process does not believe that it has a write. Returns whether to ask again later. */
  #ask(write: KnownWrite): boolean {
    const { id, config, world } = this.#options;
    const { storeKey, version, keyspace } = write;
    if (!this.#isPlacedAsThen(write)) return (config.agreement?.number ?? 0) < write.number;
    const reason = this.#beliefs.reasonToHave(keyspace.name, version);
    if (reason === undefined) return true;
    if (!this.#isLacked(write)) return false;
    // A floor says nothing of a write that its coordinator has lost.
    if (reason === "floor" && !isKept(write)) return false;
    const detail = `its ${reason} covers ${describe(storeKey, version)}`;
    world.breakInvariant(id, "a replica has the writes that it believes it has", detail);
    return false;
  }

  /** Under another configuration than that of its write, a key may have been elsewhere in between. */
  #isPlacedAsThen({ storeKey, keyspace, number }: KnownWrite): boolean {
    const { config } = this.#options;
    return number === (config.agreement?.number ?? 0) &&
      eventualKeyspaceOf(config, storeKey)?.placementHash === keyspace.placementHash;
  }
}

/** Whether the coordinator of a write still has it, or a later one. */
function isKept({ storeKey, version, coordinatorDisk }: KnownWrite): boolean {
  return coordinatorDisk.lostAtStep === Infinity && coordinatorDisk.has(storeKey, version.stamp);
}
