/**
 * Checks one process's answers to writes in eventual keyspaces: an acknowledged write was synced by enough replicas and
 * is later than what its coordinator and its session had, a late batch is refused, a late hint is not stored, and a write
 * that has left the process never fails as definite (HAZARD H15). Also checks that heartbeats and passes report
 * only stored lowest positions.
 * @module
 */
import { collectsTombstones } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Envelope, Message } from "../../messages/envelope.ts";
import type { WriteMessage } from "../../messages/reads_and_writes.ts";
import { keyOfDataKey } from "../../placement/store_keys.ts";
import type { StoreWrite } from "../../ports.ts";
import { isDefinite } from "../../protocol/failure.ts";
import { requiredCount } from "../../protocol/level.ts";
import type { Receipt } from "../../protocol/reply.ts";
import type { Request, RequestId } from "../../protocol/request.ts";
import { parseSession } from "../../protocol/tokens.ts";
import type { Beliefs } from "../../replica/beliefs.ts";
import type { Effect, Event } from "../../replica/core/event.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { nameOf, versionsIn } from "./disk_copy.ts";
import { type DiskWatch, isEventualRecord, type KnownWrite, type Writer } from "./disk_watch.ts";
import type { SimWorld } from "./sim_world.ts";

type KeyWrite = Extract<Request, { readonly op: "put" | "delete" }>;

/** A client's request, with the state of the process at its arrival. */
interface Arrival {
  readonly request: KeyWrite;
  /** The number of the configuration. */
  readonly number: number;
  readonly syncedUntil: Stamp;
}

interface AnswerWatchOptions {
  readonly world: SimWorld;
  readonly disks: DiskWatch;
  readonly writer: Writer;
  readonly beliefs: Pick<Beliefs, "requestsOfBatch">;
}

export class AnswerWatch {
  readonly #options: AnswerWatchOptions;
  /** The unanswered puts and deletes of clients. */
  readonly #requests = new Map<RequestId, Arrival>();
  /** For each of `#requests`, the messages that may still make it happen. */
  readonly #attempts = new Map<RequestId, Set<string>>();
  /** The request of each forward in `#attempts`. */
  readonly #forwards = new Map<string, RequestId>();
  /** The unanswered write batches that arrived with no stamp above the stored lowest position. */
  readonly #late = new Set<string>();
  /** The versions that hints or read repairs have brought, although they were below the stored floor. */
  readonly #lateVersions = new Set<string>();

  constructor(options: AnswerWatchOptions) {
    this.#options = options;
  }

  before(event: Event): void {
    if (event.kind === "request") {
      if (!isKeyWrite(event.request)) return;
      const { config, disk: { syncedUntil } } = this.#options.writer;
      const number = config.agreement?.number ?? 0;
      this.#requests.set(event.id, { request: event.request, number, syncedUntil });
      this.#attempts.set(event.id, new Set());
    } else if (event.kind === "messages") {
      for (const message of event.messages) this.#onArrival(event.from, message);
    }
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "send") return this.#onSend(effect.envelope);
    if (effect.kind === "store") return this.#expectNoLateVersion(effect.writes);
    if (effect.kind !== "reply") return;
    const { id, result } = effect;
    const [attempt] = this.#attempts.get(id) ?? [];
    if (result.ok && result.value.kind === "written") this.#onReceipt(id, result.value.receipt);
    this.#attempts.delete(id);
    this.#requests.delete(id);
    if (result.ok || attempt === undefined || !isDefinite(result.failure)) return;
    this.#break(
      "a write that may happen does not fail as definite",
      `${result.failure.code} after ${attempt}`,
    );
  }

  #onArrival(from: ReplicaId, message: Message): void {
    if (message.type === "write") {
      if (message.cause !== "put") this.#noteLateVersions(message);
      if (this.#isLate(message)) this.#late.add(`${from} ${message.round}`);
      else if (this.#late.size > 0) this.#late.delete(`${from} ${message.round}`);
    } else if (message.type === "forwarded") {
      const attempt = forwardName(from, message.round);
      const id = this.#forwards.get(attempt);
      this.#forwards.delete(attempt);
      const isRefused = !message.reply.ok && isDefinite(message.reply.failure);
      if (id !== undefined && isRefused) this.#attempts.get(id)?.delete(attempt);
    } else if ("entries" in message) {
      // Anti-entropy and the filling of a directory may rightly bring the same versions.
      this.#lateVersions.clear();
    }
  }

  #noteLateVersions({ entries }: WriteMessage): void {
    const { disk } = this.#options.writer;
    if (!disk.isExact) return;
    for (const { keyspace, versions } of entries) {
      const floor = disk.floors.keyspaces[keyspace]?.highestKeptFloor ?? 0;
      for (const version of versions) if (version.stamp <= floor) this.#lateVersions.add(nameOf(version));
    }
  }

  #expectNoLateVersion(writes: readonly StoreWrite[]): void {
    if (this.#lateVersions.size === 0) return;
    const { config, disk } = this.#options.writer;
    // Leave out the versions that the disk has: the expiry sweep stores them again, without their values.
    const late = writes.filter((write) => isEventualRecord(config, write))
      .flatMap(({ key, value }) => {
        const stored = disk.versionsOf(key).map(nameOf);
        return versionsIn(value).map(nameOf).filter((name) => !stored.includes(name));
      })
      .find((name) => this.#lateVersions.has(name));
    if (late !== undefined) this.#break("a hint or repair below the stored floor is not stored", late);
  }

  #isLate({ cause, entries }: WriteMessage): boolean {
    const { config, disk } = this.#options.writer;
    return cause === "put" && disk.isExact && entries.every(({ keyspace, versions }) => {
      if (versions.some(({ stamp }) => stamp > disk.floors.lowestPosition)) return false;
      const own = config.keyspaces.get(keyspace);
      return own !== undefined && collectsTombstones(own);
    });
  }

  #onSend({ to, message, heartbeat }: Envelope): void {
    const { beliefs, writer } = this.#options;
    const report = (heartbeat ?? ("collection" in message ? message : undefined))?.collection;
    if (report !== undefined && writer.disk.isExact && report.promise > writer.disk.greatestLowest) {
      this.#break(
        "the lowest position is stored before it is reported",
        `it has told ${to[0]} ${report.promise}`,
      );
    }
    switch (message.type) {
      case "write":
        if (message.cause !== "put" || this.#attempts.size === 0) return;
        for (const id of beliefs.requestsOfBatch(message.round)) {
          this.#attempts.get(id)?.add(`write batch ${message.round}`);
        }
        return;
      case "forward": {
        const id = this.#idOf(message.request);
        if (id === undefined) return;
        const attempt = forwardName(to[0]!, message.round);
        this.#forwards.set(attempt, id);
        this.#attempts.get(id)!.add(attempt);
        return;
      }
      case "passed":
        return this.#checkPass([writer.id, to[0]!], message.until ?? 0);
      case "written":
      case "refused": {
        const wasLate = this.#late.size > 0 && this.#late.delete(`${to[0]} ${message.round}`);
        if (!wasLate || message.type === "refused") return;
        return this.#break("a put below the stored lowest position is refused", `it came from ${to[0]}`);
      }
    }
  }

  /** A pass proves nothing about the stamps at which one of its sides may still accept a write batch. */
  #checkPass(sides: readonly ReplicaId[], until: Stamp): void {
    for (const id of sides) {
      const { isExact, sinceStep, greatestLowest } = this.#options.disks.diskOf(id);
      // A directory that has replaced another may not be the one that was compared.
      if (until <= greatestLowest || !isExact || sinceStep > 0) continue;
      this.#break(
        "a pass closes gaps only up to both lowest positions",
        `${id} has stored ${greatestLowest}`,
      );
    }
  }

  /** The client's request that a forward carries; undefined unless exactly one write of an eventual keyspace fits. */
  #idOf(forwarded: Request): RequestId | undefined {
    if (!isKeyWrite(forwarded)) return undefined;
    if (this.#options.writer.config.keyspaces.get(forwarded.keyspace!)?.mode !== "eventual") return undefined;
    const fitting: RequestId[] = [];
    for (const [id, { request }] of this.#requests) {
      if (request.key !== forwarded.key || valueOf(request) !== valueOf(forwarded)) continue;
      fitting.push(id);
    }
    if (fitting.length !== 1) return undefined;
    const { keyspace = forwarded.keyspace } = this.#requests.get(fitting[0]!)!.request;
    return keyspace === forwarded.keyspace ? fitting[0] : undefined;
  }

  #onReceipt(id: RequestId, receipt: Receipt): void {
    const { keyspace, version, acked, coordinator } = receipt;
    if (version === undefined) return;
    const write = this.#options.disks.writes.get(nameOf(version));
    // A write in a strong keyspace may have the same stamp and origin.
    if (write?.keyspace.name !== keyspace) return;
    write.isAcknowledged = true;
    const arrival = this.#requests.get(id);
    if (arrival !== undefined && coordinator === this.#options.writer.id) {
      this.#checkOwn(write, receipt, arrival);
    }
    const lacking = acked.find((replica) => !write.storedBy.includes(replica));
    if (lacking === undefined) return;
    this.#break(
      "only replicas that have synced a write count for it",
      `${lacking} never had ${nameOf(version)}`,
    );
  }

  /** Checks an acknowledged write that this process has coordinated. */
  #checkOwn(
    { storeKey, version, keyspace, number }: KnownWrite,
    { level, acked }: Receipt,
    arrival: Arrival,
  ): void {
    if (version.stamp <= arrival.syncedUntil) {
      this.#break("a write is stamped above all that its coordinator has synced", nameOf(version));
    }
    if (version.stamp <= (parseSession(arrival.request.session ?? "")?.stamp ?? 0)) {
      this.#break("a write is stamped above all that its session has seen", nameOf(version));
    }
    // If the configuration changed meanwhile, either one may have placed the write.
    if (number !== arrival.number) return;
    const key = keyOfDataKey(storeKey);
    const current = { replicas: keyspace.replicasOf(key), required: requiredCount(level, keyspace.copies) };
    for (const { replicas, required } of [current, keyspace.nextQuorumOf(key, level) ?? current]) {
      if (replicas.filter((id) => acked.includes(id)).length >= required) continue;
      const detail = `${nameOf(version)} at ${level} needs ${required} of ${replicas.join(", ")}`;
      this.#break("a write reaches its level among the current and the next replicas", detail);
    }
  }

  #break(invariant: string, detail: string): void {
    const { world, writer } = this.#options;
    world.breakInvariant(writer.id, invariant, detail);
  }
}

function isKeyWrite(request: Request): request is KeyWrite {
  return request.op === "put" || request.op === "delete";
}

function valueOf(request: KeyWrite): string | undefined {
  return request.op === "put" ? request.value : undefined;
}

function forwardName(peer: ReplicaId, round: number): string {
  return `forward ${round} to ${peer}`;
}
