/**
 * Checks one process's answers to writes in eventual keyspaces: an acknowledgement names only replicas that have synced
 * the write, a late batch is refused, and a write that has left the process never fails as definite (HAZARD H15).
 * Also checks that heartbeats report only a stored lowest position.
 * @module
 */
import { collectsTombstones } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Envelope, Message } from "../../messages/envelope.ts";
import type { WriteMessage } from "../../messages/reads_and_writes.ts";
import { isDefinite } from "../../protocol/failure.ts";
import type { Receipt } from "../../protocol/reply.ts";
import type { Request, RequestId } from "../../protocol/request.ts";
import type { Beliefs } from "../../replica/beliefs.ts";
import type { Effect, Event } from "../../replica/core/event.ts";
import { nameOf } from "./disk_copy.ts";
import type { DiskWatch, Writer } from "./disk_watch.ts";
import type { SimWorld } from "./sim_world.ts";

type KeyWrite = Extract<Request, { readonly op: "put" | "delete" }>;

interface AnswerWatchOptions {
  readonly world: SimWorld;
  readonly disks: DiskWatch;
  readonly writer: Writer;
  /** Undefined for a replica of an earlier release. */
  readonly beliefs: Beliefs | undefined;
}

export class AnswerWatch {
  readonly #options: AnswerWatchOptions;
  /** The unanswered puts and deletes of clients. */
  readonly #requests = new Map<RequestId, KeyWrite>();
  /** For each of `#requests`, the messages that may still make it happen. */
  readonly #attempts = new Map<RequestId, Set<string>>();
  /** The request of each forward in `#attempts`. */
  readonly #forwards = new Map<string, RequestId>();
  /** The unanswered write batches that arrived with no stamp above the stored lowest position. */
  readonly #late = new Set<string>();

  constructor(options: AnswerWatchOptions) {
    this.#options = options;
  }

  before(event: Event): void {
    if (event.kind === "request") {
      if (!isKeyWrite(event.request)) return;
      this.#requests.set(event.id, event.request);
      this.#attempts.set(event.id, new Set());
    } else if (event.kind === "messages") {
      for (const message of event.messages) this.#onArrival(event.from, message);
    }
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "send") return this.#onSend(effect.envelope);
    if (effect.kind !== "reply") return;
    const { id, result } = effect;
    const [attempt] = this.#attempts.get(id) ?? [];
    this.#attempts.delete(id);
    this.#requests.delete(id);
    if (result.ok && result.value.kind === "written") this.#onReceipt(result.value.receipt);
    if (result.ok || attempt === undefined || !isDefinite(result.failure)) return;
    this.#break(
      "a write that may happen does not fail as definite",
      `${result.failure.code} after ${attempt}`,
    );
  }

  #onArrival(from: ReplicaId, message: Message): void {
    if (message.type === "write") {
      if (this.#isLate(message)) this.#late.add(`${from} ${message.round}`);
      else if (this.#late.size > 0) this.#late.delete(`${from} ${message.round}`);
    } else if (message.type === "forwarded") {
      const attempt = forwardName(from, message.round);
      const id = this.#forwards.get(attempt);
      this.#forwards.delete(attempt);
      const isRefused = !message.reply.ok && isDefinite(message.reply.failure);
      if (id !== undefined && isRefused) this.#attempts.get(id)?.delete(attempt);
    }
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
        for (const id of beliefs?.requestsOfBatch(message.round) ?? []) {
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
      case "written":
      case "refused": {
        const wasLate = this.#late.size > 0 && this.#late.delete(`${to[0]} ${message.round}`);
        if (!wasLate || message.type === "refused") return;
        return this.#break("a put below the stored lowest position is refused", `it came from ${to[0]}`);
      }
    }
  }

  /** The client's request that a forward carries; undefined unless exactly one write of an eventual keyspace fits. */
  #idOf(forwarded: Request): RequestId | undefined {
    if (!isKeyWrite(forwarded)) return undefined;
    if (this.#options.writer.config.keyspaces.get(forwarded.keyspace!)?.mode !== "eventual") return undefined;
    const fitting: RequestId[] = [];
    for (const [id, request] of this.#requests) {
      if (request.key !== forwarded.key || valueOf(request) !== valueOf(forwarded)) continue;
      fitting.push(id);
    }
    if (fitting.length !== 1) return undefined;
    const { keyspace = forwarded.keyspace } = this.#requests.get(fitting[0]!)!;
    return keyspace === forwarded.keyspace ? fitting[0] : undefined;
  }

  #onReceipt({ keyspace, version, acked }: Receipt): void {
    if (version === undefined) return;
    const write = this.#options.disks.writes.get(nameOf(version));
    // A write in a strong keyspace may have the same stamp and origin.
    if (write?.keyspace.name !== keyspace) return;
    write.isAcknowledged = true;
    const lacking = acked.find((id) => !write.storedBy.includes(id));
    if (lacking === undefined) return;
    this.#break(
      "only replicas that have synced a write count for it",
      `${lacking} never had ${nameOf(version)}`,
    );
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
