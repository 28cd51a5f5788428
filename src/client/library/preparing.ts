/** The batches that cannot be sent yet, and what each of them waits for. @module */
import type { OnceWindow } from "../../protocol/once_window.ts";
import type { Call } from "./call.ts";
import type { KnownKeyspace } from "./keyspaces.ts";

/**
 * What a batch needs before it can be sent: a connection, a reading of the replicas' clock, the client's registration
 * in a strong keyspace (given as the `OnceWindow` that will number its writes), the seal of a former `OnceWindow`
 * (`abandoned_writes.ts`), or a leader of a `KnownKeyspace`.
 */
export type Prerequisite = "connection" | "clock" | OnceWindow | KnownKeyspace;

/** Has the calls of each waiting batch, grouped by prerequisite, so that no operation searches all batches. */
export class Preparing {
  readonly #batches = new Map<Prerequisite, Set<readonly Call[]>>();

  add(calls: readonly Call[], prerequisite: Prerequisite): void {
    const batches = this.#batches.get(prerequisite) ?? new Set();
    this.#batches.set(prerequisite, batches.add(calls));
  }

  /** What a batch waits for; undefined if it no longer waits. */
  get(calls: readonly Call[]): Prerequisite | undefined {
    for (const [prerequisite, batches] of this.#batches) if (batches.has(calls)) return prerequisite;
  }

  /** Removes a batch. Returns whether it was waiting. */
  delete(calls: readonly Call[]): boolean {
    const prerequisite = this.get(calls);
    if (prerequisite === undefined) return false;
    const batches = this.#batches.get(prerequisite)!;
    batches.delete(calls);
    if (batches.size === 0) this.#batches.delete(prerequisite);
    return true;
  }

  /** Removes the batches that wait for this prerequisite, and returns them in their order. */
  take(prerequisite: Prerequisite): Iterable<readonly Call[]> {
    const batches = this.#batches.get(prerequisite);
    this.#batches.delete(prerequisite);
    return batches ?? [];
  }
}
