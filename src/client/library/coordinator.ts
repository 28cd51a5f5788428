/**
 * The replica to which a client sends its calls.
 *
 * The coordinator can change in many ways: the client leaves it, a connection to another replica opens first, the member
 * is removed, or a load balancer passes a new connection on to another replica. So a switch is detected where it matters:
 * every request goes over `route`, and each new route is reported before its first use.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { WRITE_STAMPS_VERSION } from "../../protocol/limits.ts";
import type { Caller, OpenConnection } from "../caller.ts";

/** One connection to one replica. Requests on the same route arrive in the order in which they were sent. */
export interface Route {
  readonly replica: string;
  readonly connection: OpenConnection;
  /** Whether the replica runs a release that ignores `after_stamp` and `deadline_stamp`. */
  readonly ignoresStamps: boolean;
}

/** More than the pause between two heartbeats and the time limit of one. */
const UNUSED_MS_MAX = 5000;

export class Coordinator {
  readonly #caller: Caller;
  readonly #onSwitch: () => void;
  readonly #hasHeartbeats: boolean;
  /** The replicas that were skipped at their last turn. */
  readonly #passedOver = new Set<string>();
  #route: Route | undefined;
  /** By the wall clock, which goes on while a laptop sleeps. */
  #usedWallMs = Infinity;

  constructor(caller: Caller, { hasHeartbeats }: { readonly hasHeartbeats: boolean }, onSwitch: () => void) {
    this.#hasHeartbeats = hasHeartbeats;
    this.#caller = caller;
    this.#onSwitch = onSwitch;
  }

  /** The route for the next request; undefined if a connection must be opened first. */
  get route(): Route | undefined {
    const replica = this.#caller.coordinator;
    const connection = this.#caller.connectionTo(replica);
    if (connection === undefined) return undefined;
    if (this.#route?.replica === replica && this.#route.connection === connection) return this.#route;
    const isFirst = this.#route === undefined;
    const ignoresStamps = (connection.hello?.replicas ?? Infinity) < WRITE_STAMPS_VERSION;
    this.#route = { replica, connection, ignoresStamps };
    if (!isFirst) this.#onSwitch();
    return this.#route;
  }

  /** Whether a request can still be sent over a route, also over a former one. */
  isOpen({ replica, connection }: Route): boolean {
    return this.#caller.connectionTo(replica) === connection;
  }

  /**
   * Called before requests are sent, which with heartbeats is every few seconds. After a longer gap the process was frozen,
   * and a load balancer or a NAT may have dropped the connection without a word.
   */
  onUse(): void {
    const wallMs = this.#caller.clock.wallMs();
    if (this.#hasHeartbeats && wallMs - this.#usedWallMs > UNUSED_MS_MAX) {
      for (const replica of this.#caller.candidates) {
        this.#caller.link.retire?.(replica, { evenIfDirect: true });
      }
    }
    this.#usedWallMs = wallMs;
  }

  switchTo(replica: string): void {
    if (replica === this.#caller.coordinator) return;
    this.#caller.turnTo(replica, { stays: false });
    this.#onSwitch();
  }

  /**
   * Goes on to the next replica after a failure on this route, unless the client has left the route already. Behind a load
   * balancer, only a new connection can lead to another replica. `silent` is the member at which the request has timed out.
   */
  leave(
    route: Route | undefined = this.#route,
    { silent }: { readonly silent?: string | undefined } = {},
  ): void {
    if (route === undefined || route !== this.#route || route.replica !== this.#caller.coordinator) return;
    mark("coordinator: left after a failure");
    if (this.isOpen(route)) this.#caller.link.retire?.(route.replica);
    this.#caller.turnAway(route.replica);
    if (silent !== undefined) this.#passOver(this.#caller.nameOfMember(silent) ?? silent);
  }

  /**
   * Skips a replica that is next in turn. It may be frozen, and all calls would wait for the connection to it. But it may
   * also have the only copy of a key, so it is not skipped twice in a row.
   */
  #passOver(replica: string): void {
    if (replica !== this.#caller.coordinator || this.#caller.candidates.length <= 2) return;
    if (!this.#passedOver.delete(replica)) {
      this.#passedOver.add(replica);
      this.#caller.turnAway(replica);
    }
  }
}
