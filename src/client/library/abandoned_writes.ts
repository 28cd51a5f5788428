/**
 * Keeps a strong write with an unknown outcome from undoing later writes that the client sends under another name.
 *
 * A keyspace refuses such an *abandoned* write once it has applied a write whose `acked_below` is above the abandoned
 * write's sequence number. But both writes must carry the same name of the client, and the client has a name for each
 * `OnceWindow`. It takes a new name after a minute without writes, or when a window is full. It also uses two names
 * until it knows that a keyspace is the default one (`keyspaces.ts`).
 *
 * So before the client writes under another name, it sends a *seal*: a write under the former name that changes no key,
 * and serves only to deliver `acked_below`.
 * @module
 */
import type { OnceWindow } from "../../protocol/once_window.ts";
import type { Once, Request, WireKey } from "../../protocol/request.ts";
import type { NumberedWrite } from "./call.ts";
import type { KnownKeyspace } from "./keyspaces.ts";

/** The abandoned writes of one window that may still be applied. Their numbers are between `first` and `last`. */
interface Abandoned {
  readonly window: OnceWindow;
  readonly keyspace: KnownKeyspace;
  first: number;
  last: number;
  /** Keyspaces that may be the same as `keyspace`, but have answered that they do not know the window's name. */
  readonly unknownIn: Set<KnownKeyspace>;
}

/** A version that no key has, because stamps never get this high. */
const NO_VERSION = Number.MAX_SAFE_INTEGER;

export class AbandonedWrites {
  /** By the name of the client. An entry stays until its name is sealed, which writes under the next name wait for. */
  readonly #byName = new Map<string, Abandoned>();

  add({ window, sequence }: NumberedWrite, keyspace: KnownKeyspace): void {
    const known = this.#byName.get(window.client);
    if (known === undefined) {
      this.#byName.set(window.client, {
        window,
        keyspace,
        first: sequence,
        last: sequence,
        unknownIn: new Set(),
      });
    } else {
      known.first = Math.min(known.first, sequence);
      known.last = Math.max(known.last, sequence);
    }
  }

  /** A window that needs a seal before the next write to this keyspace. Requires: no registration is due. */
  dueSeal(keyspace: KnownKeyspace): OnceWindow | undefined {
    for (const abandoned of this.#byName.values()) {
      const { window } = abandoned;
      if (window === keyspace.window) continue;
      if (!abandoned.keyspace.mayBe(keyspace) || abandoned.unknownIn.has(keyspace)) continue;
      // Send no seal while an older write is open, because `acked_below` cannot pass that write. Meanwhile the fences
      // of `key_order.ts` hold back the later writes of the same keys.
      if (window.ackedBelow > abandoned.first) return window;
    }
    return undefined;
  }

  /**
   * Called when the keyspace has applied the seal that carried this `once`. The answer to an ordinary write cannot
   * replace a seal: a retry may get the outcome of an earlier attempt, which was logged with a lower `acked_below`.
   */
  onSealed({ client, acked_below }: Once): void {
    const abandoned = this.#byName.get(client);
    if (abandoned === undefined) return;
    abandoned.first = Math.max(abandoned.first, acked_below);
    if (abandoned.first > abandoned.last) this.#byName.delete(client);
  }

  /** Called when a keyspace does not know the name of a window, and so refuses all writes of that window. */
  onUnknownName(window: OnceWindow, keyspace: KnownKeyspace): void {
    const abandoned = this.#byName.get(window.client);
    if (abandoned === undefined) return;
    if (abandoned.keyspace.isSameAs(keyspace)) this.#byName.delete(window.client);
    else abandoned.unknownIn.add(keyspace);
  }
}

/**
 * The seal of a window: a delete whose condition never holds, so that the keyspace logs it and answers `conflict`.
 * `key` must be one that the client's token may write.
 */
export function sealOf(
  { client, ackedBelow }: OnceWindow,
  keyspace: string | undefined,
  key: WireKey,
): Request & { readonly once: Once } {
  // Number seals from the top, because a full window has no number left. Give each `acked_below` its own number,
  // because a leader takes a write for a retry if it is already proposing one with that number.
  const once = { client, sequence: Number.MAX_SAFE_INTEGER - ackedBelow, acked_below: ackedBelow };
  return { op: "delete", keyspace, key, expect: { version: NO_VERSION }, once };
}
