/** The identities of the writes that a replica forwards, so that a repeated write is applied once. @module */
import type { Keyspace } from "../../placement/keyspace.ts";
import { ONCE_OUTCOMES_MAX } from "../../protocol/limits.ts";
import { OnceWindow } from "../../protocol/once_window.ts";

/** The identity of one write, which includes its window. Why: the next window uses the same numbers. */
export interface WriteName {
  readonly window: OnceWindow;
  readonly sequence: number;
}

interface WriteNamesOptions {
  /** A new name under which this replica registers. */
  nameClient(): string;
  /** Registers a name, and then calls `onRegistered`. */
  register(keyspace: Keyspace, client: string): void;
}

/** One window of identities for each strong keyspace. */
export class WriteNames {
  readonly #windows = new Map<string, OnceWindow>();
  readonly #options: WriteNamesOptions;

  constructor(options: WriteNamesOptions) {
    this.#options = options;
  }

  /** The identity of a new write. Undefined while none is available. The write must then wait. */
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

  /** Handles the end of a registration. */
  onRegistered(keyspace: Keyspace, isRegistered: boolean): void {
    const window = this.#windows.get(keyspace.name);
    if (window === undefined) return;
    window.isRegistering = false;
    window.isRegistered = isRegistered;
  }

  /** Drops a window that the group has forgotten. */
  forget(keyspace: Keyspace, window: OnceWindow): void {
    if (this.#windows.get(keyspace.name) === window) this.#windows.delete(keyspace.name);
  }
}
