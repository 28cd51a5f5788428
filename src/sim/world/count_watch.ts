/**
 * Checks who counts towards the consistency levels of eventual keyspaces (HAZARD H7). A coordinator counts only peers
 * that have said that they count. A replica says so only when its disk has the writes of the disk that it replaces, or
 * of the replicas from which it takes keys over.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { isMoving } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Message } from "../../messages/envelope.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import { keyOfDataKey } from "../../placement/store_keys.ts";
import type { Receipt } from "../../protocol/reply.ts";
import type { RequestId } from "../../protocol/request.ts";
import type { Effect, Event } from "../../replica/core/event.ts";
import type { Version } from "../../versions/version.ts";
import { describe, type DiskWatch, eventualKeyspaceOf, type Writer } from "./disk_watch.ts";
import type { SimWorld } from "./sim_world.ts";

interface CountWatchOptions {
  readonly world: SimWorld;
  readonly disks: DiskWatch;
  readonly writer: Writer;
}

export class CountWatch {
  readonly #options: CountWatchOptions;
  /** The step at which each unanswered get, put or delete has arrived. */
  readonly #arrivalSteps = new Map<RequestId, number>();
  /** By peer: the step of its last answer that counts. */
  readonly #answerSteps = new Map<ReplicaId, number>();
  /** The number of the configuration at the last event. */
  #number: number | undefined;

  constructor(options: CountWatchOptions) {
    this.#options = options;
  }

  before(event: Event): void {
    const { world, writer } = this.#options;
    if (event.kind === "request" && "key" in event.request) this.#arrivalSteps.set(event.id, world.stepCount);
    if (event.kind === "messages" && event.messages.some(counts)) {
      this.#answerSteps.set(event.from, world.stepCount);
    }
    const number = writer.config.agreement?.number ?? 0;
    if (number === this.#number) return;
    this.#number = number;
    for (const keyspace of keyspacesOf(writer.config).values()) this.#onConfigured(keyspace, number);
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "send") {
      const { message, heartbeat = "known_epochs" in message ? message : undefined } = effect.envelope;
      if (heartbeat?.recovering === false) this.#onCounting();
    } else if (effect.kind === "reply") {
      const { id, result } = effect;
      if (result.ok && "receipt" in result.value) this.#checkReceipt(id, result.value.receipt);
      this.#arrivalSteps.delete(id);
    }
  }

  #checkReceipt(id: RequestId, { keyspace, coordinator, acked }: Receipt): void {
    const { world, writer } = this.#options;
    const arrivalStep = this.#arrivalSteps.get(id);
    if (arrivalStep === undefined || coordinator !== writer.id) return;
    if (writer.config.keyspaces.get(keyspace)?.mode !== "eventual") return;
    const silent = acked.find((peer) =>
      peer !== writer.id && (this.#answerSteps.get(peer) ?? -1) < arrivalStep
    );
    if (silent === undefined) return;
    world.breakInvariant(writer.id, "a request counts only answers that count", `${silent} gave none`);
  }

  /** Called whenever the process tells a peer that it counts. */
  #onCounting(): void {
    const { disks, writer: { id, config, disk } } = this.#options;
    disk.hasCounted = true;
    for (const { storeKey, version, sources } of disk.owed.splice(0)) {
      const keyspace = eventualKeyspaceOf(config, storeKey);
      if (keyspace === undefined || isMoving(keyspace.config)) continue;
      const holders = keyspace.replicasOf(keyOfDataKey(storeKey));
      const isAtHand = holders.some((other) =>
        sources.includes(disks.diskOf(other)) && disks.isSource(other, storeKey, version.stamp)
      );
      if (holders.includes(id) && isAtHand) {
        this.#expect(storeKey, version, "a new directory counts only with the writes of the lost one");
      }
    }
  }

  /** When the step `hand over` follows `joint`, only the new replicas count. */
  #onConfigured(keyspace: Keyspace, number: number): void {
    const { world, disks, writer: { id, config, disk } } = this.#options;
    if (keyspace.config.isJoint && !disks.jointSteps.has(number)) {
      disks.jointSteps.set(number, world.stepCount);
    }
    const jointStep = disks.jointSteps.get(number - 1);
    if (keyspace.config.former === undefined || jointStep === undefined) return;
    // A strong keyspace can have the name of a purged eventual one, whose writes are still listed.
    if (keyspace.config.mode !== "eventual") return;
    // A cluster without a file does not wait for silent members. A disk that is younger than the step `joint` may have
    // missed its comparisons, and does not count before it has fetched its keys.
    if (config.isFromEnvironment || disk.sinceStep >= jointStep) return;
    for (const write of disks.synced) {
      const { storeKey, version, coordinatorDisk } = write;
      if (write.keyspace.name !== keyspace.name || !write.isAcknowledged || write.number >= number - 1) {
        continue;
      }
      const key = keyOfDataKey(storeKey);
      const former = keyspace.formerReplicasOfCell(keyspace.cellOf(key));
      if (former.includes(id) || !keyspace.replicasOf(key).includes(id)) continue;
      // Look among the members, because a former replica may have been removed while its keyspace was dropped.
      const coordinator = config.members.find((member) => disks.diskOf(member.id) === coordinatorDisk)?.id;
      if (coordinator === undefined || !former.includes(coordinator)) continue;
      if (disks.isSource(coordinator, storeKey, version.stamp)) {
        this.#expect(storeKey, version, "a new replica of a key counts only with its acknowledged writes");
      }
    }
  }

  #expect(storeKey: ByteString, version: Version, invariant: string): void {
    const { world, disks, writer: { id, disk } } = this.#options;
    if (!disk.isExact || disk.has(storeKey, version.stamp) || disks.isGone(storeKey, version.stamp)) return;
    world.breakInvariant(id, invariant, `it lacks ${describe(storeKey, version)}`);
  }
}

function counts(message: Message): boolean {
  const isAnswer = message.type === "answer" || message.type === "answer_many" || message.type === "written";
  return isAnswer && message.recovering !== true;
}
