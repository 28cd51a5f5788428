/**
 * Holds back the puts and deletes of a key while a delete of it may still have to read its siblings. That read would otherwise
 * see a later write of the same client, and the delete would remove it.
 * @module
 */
import type { Receipt } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";

/** The deletes of one client in one keyspace. */
export class OpenDeletes {
  readonly #latest = new Map<string, Promise<unknown>>();
  #mayHaveSiblings = true;

  /** Resolves when the deletes of a key have ended; undefined if a write need not wait. */
  of(key: WireKey): Promise<unknown> | undefined {
    return this.#latest.size === 0 ? undefined : this.#latest.get(String(key));
  }

  run(key: WireKey, send: () => Promise<Receipt>): Promise<Receipt> {
    const earlier = this.of(key);
    const done = earlier?.then(send) ?? send();
    if (!this.#mayHaveSiblings && earlier === undefined) return done;
    const onEnd = (): unknown => this.of(key) === ended && this.#latest.delete(String(key));
    const ended = done.then(({ context }) => (this.#mayHaveSiblings = context !== undefined, onEnd()), onEnd);
    this.#latest.set(String(key), ended);
    return done;
  }
}
