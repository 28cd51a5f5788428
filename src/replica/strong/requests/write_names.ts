/**
 * Assigns ids to the writes that a replica forwards, so that a repeated write is applied only once.
 *
 * The replica registers with the Raft group as a client, and numbers its writes. A *window* (`OnceWindow`) holds
 * the client name of one registration, and the sequence numbers of its writes in flight.
 * @module
 */
import { retainKeys } from "../../../base/retain_keys.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { ONCE_OUTCOMES_MAX } from "../../../protocol/limits.ts";
import { OnceWindow } from "../../../protocol/once_window.ts";

/**
 * The id of one write: its sequence number, and the `window` of the client name under which this replica has registered
 * with the group. The number alone is not unique, because each registration numbers its writes from 0.
 */
export interface WriteName {
  readonly window: OnceWindow;
  readonly sequence: number;
}

interface WriteNamesOptions {
  /** Returns a new client name under which this replica registers. */
  nameClient(): string;
  /** Registers a client name, and then calls `onRegistered`. */
  register(keyspace: Keyspace, client: string): void;
}

/** Keeps one window of sequence numbers for each strong keyspace. */
export class WriteNames {
  readonly #windows = new Map<string, OnceWindow>();
  readonly #options: WriteNamesOptions;

  constructor(options: WriteNamesOptions) {
    this.#options = options;
  }

  /** Returns the id for a new write, or undefined if no id is available and the write must wait. */
  next(keyspace: Keyspace): WriteName | undefined {
    let window = this.#windows.get(keyspace.name);
    if (window === undefined) {
      window = new OnceWindow(this.#options.nameClient(), ONCE_OUTCOMES_MAX / 2);
      this.#windows.set(keyspace.name, window);
    }
    if (window.isRegistered) {
      const sequence = window.begin();
      return sequence === undefined ? undefined : { window, sequence };
    }
    if (!window.isRegistering) {
      window.isRegistering = true;
      this.#options.register(keyspace, window.client);
    }
    return undefined;
  }

  /** Whether `client` is the name under which this replica registers. */
  isOwn(keyspace: Keyspace, client: string): boolean {
    return this.#windows.get(keyspace.name)?.client === client;
  }

  /** Records the result of a registration. */
  onRegistered(keyspace: Keyspace, isRegistered: boolean): void {
    const window = this.#windows.get(keyspace.name);
    if (window === undefined) return;
    window.isRegistering = false;
    window.isRegistered = isRegistered;
  }

  /** Forgets this replica's client names and sequence numbers for the keyspaces that are not in `keyspaces`. */
  retain(keyspaces: ReadonlyMap<string, unknown>): void {
    retainKeys(this.#windows, keyspaces);
  }

  /** Drops a client name that the Raft group has forgotten, so that the next write registers a new one. */
  forget(keyspace: Keyspace, window: OnceWindow): void {
    if (this.#windows.get(keyspace.name) === window) this.#windows.delete(keyspace.name);
  }
}
