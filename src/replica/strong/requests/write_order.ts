/**
 * Keeps the order of writes on a leader. A range delete waits for the work on its range (`range_jobs.ts`), and the
 * later writes of its keys must not enter the log before it. Otherwise it would erase them.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import { KeyClaims } from "./key_claims.ts";
import type { Pending } from "./pending.ts";

interface Waiting {
  readonly pending: Pending;
  readonly propose: () => void;
  isReady: boolean;
}

export class WriteOrder {
  /** The writes that are not in the log yet, in the order of their arrival. `#claims` has their keys. */
  #waiting: Waiting[] = [];
  #claims = new KeyClaims();

  /** Calls `propose` as soon as no earlier write of the same keys waits, which is usually at once. */
  add(pending: Pending, propose: () => void): void {
    if (this.#waiting.length === 0 || !this.#claims.holdsBack(pending)) return propose();
    mark("write order: a write waits for an earlier range delete");
    this.#enqueue({ pending, propose, isReady: true });
  }

  /** Like `add`, but the write also waits until the caller calls the returned function. */
  hold(pending: Pending, propose: () => void): () => void {
    const write = { pending, propose, isReady: false };
    this.#enqueue(write);
    return () => {
      write.isReady = true;
      this.#release();
    };
  }

  #enqueue(write: Waiting): void {
    this.#waiting.push(write);
    this.#claims.add(write.pending);
  }

  #release(): void {
    const writes = this.#waiting;
    this.#waiting = [];
    this.#claims = new KeyClaims();
    const due: Waiting[] = [];
    for (const write of writes) {
      if (write.isReady && !this.#claims.holdsBack(write.pending)) due.push(write);
      else this.#enqueue(write);
    }
    for (const { propose } of due) propose();
  }
}
