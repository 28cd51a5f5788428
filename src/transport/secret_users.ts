/** Remembers who still authenticates with the old secret, so that an operator knows when to remove it. @module */

const REMEMBERED_MS = 10 * 60_000;
const USERS_MAX = 64;

export class OldSecretUsers {
  readonly #usedMs = new Map<string, number>();

  /** `who` is the id of a peer, or the host of a client. */
  add(who: string, nowMs: number): void {
    this.#usedMs.delete(who);
    this.#usedMs.set(who, nowMs);
    if (this.#usedMs.size > USERS_MAX) this.#usedMs.delete(this.#usedMs.keys().next().value!);
  }

  /** The peers and hosts that have used the old secret in the last ten minutes. */
  list(nowMs: number): string[] {
    return [...this.#usedMs].filter(([, usedMs]) => nowMs - usedMs < REMEMBERED_MS).map(([who]) => who);
  }
}
