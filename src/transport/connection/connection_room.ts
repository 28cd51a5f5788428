/**
 * Limits the number and the memory of open connections, and makes room for new ones.
 *
 * The transport still accepts some connections "beyond the limit", so that peers and status requests get through. Any
 * other client on such a connection gets an error.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import { CLIENTS_HELD_BYTES_MAX, CONNECTIONS_MAX } from "../../protocol/limits.ts";
import type { TransportCounters, TransportOptions } from "../transport_options.ts";
import type { WarningLog } from "../warning_log.ts";
import { countFreeDescriptors } from "./descriptors.ts";
import type { InboundConnection } from "./inbound_connection.ts";
import { SharedMemory } from "./shared_memory.ts";

/** Minimum time between two rounds of closing connections to free file descriptors. */
const SHORTAGE_MS = 1000;
/**
 * When file descriptors run out, the connection limit is lowered to this fraction of the number of connections that the
 * descriptors would allow. The other descriptors remain for peers, status requests and error replies.
 */
const SERVED_SHARE = 7 / 8;
/** While the limit is lowered, the free file descriptors are counted this often. */
const RECOUNT_MS = 2000;
/**
 * When the connection limit is raised again, this many free descriptors are left in reserve for files and HTTP
 * connections.
 */
const SPARE_DESCRIPTORS = 16;

/** Closes connections when their number or their memory use is too high. */
export class ConnectionRoom {
  /** Connections that have given up their place, and close once they have told their client. */
  readonly dismissed = new Set<InboundConnection>();
  readonly #options: () => TransportOptions;
  readonly #connections: Set<InboundConnection>;
  readonly #beyond: Set<InboundConnection>;
  readonly #counters: TransportCounters;
  readonly #warningLog: WarningLog;
  /** The current limit on connections. */
  max: number;
  #shortageMs = -Infinity;
  #countedMs = -Infinity;
  readonly #heldBytesMax: number;
  /** The total memory that is held for all clients. */
  #heldBytes = 0;
  #isEvicting = false;
  readonly sharedMemory: SharedMemory = new SharedMemory((bytes) => this.onHeld(bytes));

  constructor(parts: {
    readonly options: () => TransportOptions;
    readonly connections: Set<InboundConnection>;
    /** Connections that were accepted although the connection limit was reached, in case they come from peers. */
    readonly beyond: Set<InboundConnection>;
    readonly counters: TransportCounters;
    readonly warningLog: WarningLog;
  }) {
    this.#options = parts.options;
    this.#connections = parts.connections;
    this.#beyond = parts.beyond;
    this.#counters = parts.counters;
    this.#warningLog = parts.warningLog;
    this.max = this.usualMax;
    this.#heldBytesMax = Math.min(
      CLIENTS_HELD_BYTES_MAX,
      parts.options().heldBytesMax ?? CLIENTS_HELD_BYTES_MAX,
    );
  }

  /** Records a change in the memory that is held for a client. */
  onHeld(bytes: number): void {
    this.#heldBytes += bytes;
    if (this.#heldBytes > this.#heldBytesMax && !this.#isEvicting) this.#evict();
  }

  /** Closes the connections that hold the most memory, until the total for clients is within the limit. */
  #evict(): void {
    this.#isEvicting = true;
    while (this.#heldBytes > this.#heldBytesMax) {
      let worst: InboundConnection | undefined;
      for (const connection of this.#connections) {
        if (connection.heldBytes > (worst?.heldBytes ?? 0)) worst = connection;
      }
      if (worst === undefined) break;
      this.#counters.evicted++;
      const reason =
        `this replica holds more than ${this.#heldBytesMax} bytes for its clients and closes the ` +
        "connection that holds the most; send complete lines, and read the answers";
      this.#warningLog.warn("connection closed", { reason });
      worst.evict({ code: "overloaded", message: reason });
    }
    this.#isEvicting = false;
  }

  /** The limit on connections while file descriptors are available. */
  get usualMax(): number {
    return Math.min(CONNECTIONS_MAX, this.#options().connectionsMax ?? CONNECTIONS_MAX);
  }

  /**
   * Handles an accept that found no file descriptor. Lowers the connection limit and closes some connections, so that
   * descriptors remain for peers, status requests and error replies to new clients.
   */
  onShortage(nowMs: number): void {
    // Do nothing while there are connections beyond the limit, which are short-lived, or if this method has just closed
    // connections. In both cases, file descriptors will be released soon.
    if (this.#beyond.size > 0 || nowMs - this.#shortageMs < SHORTAGE_MS) return;
    this.#shortageMs = nowMs;
    this.#countedMs = nowMs;
    this.#setMax(limitWithin(this.#connections.size));
    while (this.#connections.size > this.max && this.makeRoom());
    const clients = [...this.#connections].filter(({ peerId }) => peerId === "");
    const excess = Math.max(0, this.#connections.size - this.max);
    for (const latest of clients.reverse().slice(0, excess)) this.dismiss(latest, this.fullFailure);
  }

  /** Clears the warnings about too many connections, and restores the limit, when there is room again. */
  onRoom(nowMs: number): void {
    const count = this.#connections.size - this.#beyond.size;
    if (count < this.max) this.#options().warnings?.clear("connections");
    if (this.max === this.usualMax) return;
    if (count <= this.max / 2) this.#setMax(this.usualMax);
    else if (nowMs - this.#countedMs >= RECOUNT_MS) {
      this.#countedMs = nowMs;
      this.#raiseMax(count);
    }
  }

  /**
   * Raises the limit as far as the free file descriptors allow. The descriptors are counted first: if the limit
   * simply rose with time, the replica would admit and close clients again and again during a lasting shortage.
   */
  #raiseMax(count: number): void {
    const enough = Math.ceil(this.usualMax / SERVED_SHARE) - count + SPARE_DESCRIPTORS;
    const max = limitWithin(count + countFreeDescriptors(enough) - SPARE_DESCRIPTORS);
    if (max > this.max) this.#setMax(max);
  }

  #setMax(max: number): void {
    const { warnings } = this.#options();
    this.max = Math.min(max, this.usualMax);
    if (this.max === this.usualMax) return warnings?.clear("open_files");
    warnings?.set(
      "open_files",
      `this process has run out of file descriptors and serves only ${this.max} connections until more are free; ` +
        "close some, or raise the limit (ulimit -n) and restart it",
    );
  }

  /** The failure that clients receive when the replica is at its connection limit. */
  get fullFailure(): Failure {
    const message = `this replica has reached its limit of ${this.max} connections; ` +
      "close some or try another replica";
    return { code: "overloaded", message, elsewhere: true };
  }

  /**
   * Closes the oldest connection that has sent no request, ignoring connections beyond the limit. Returns
   * false if there is none.
   */
  makeRoom(): boolean {
    for (const connection of this.#connections) {
      if (!connection.isSilent || this.#beyond.has(connection)) continue;
      this.#counters.displaced++;
      this.dismiss(connection, {
        code: "overloaded",
        message:
          "this connection sent no request and was closed to make room; connect again to send requests",
      });
      return true;
    }
    return false;
  }

  /** Frees the place of a connection at once, and ends the connection with `failure`. */
  dismiss(connection: InboundConnection, failure: Failure): void {
    this.#connections.delete(connection);
    this.#beyond.delete(connection);
    this.dismissed.add(connection);
    connection.dismiss(failure);
  }
}

/** The limit on connections if there are file descriptors for only `count` of them. */
function limitWithin(count: number): number {
  return Math.max(1, Math.floor(SERVED_SHARE * count));
}
