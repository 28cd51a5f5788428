/** Counts what the replicas of a run send to each other, and write to their disks. @module */
import type { Activity, Amount } from "../../checker/rest.ts";

/**
 * Counts messages and disk writes, but only between `begin` and `end`, so that it does not slow the rest of a
 * run.
 */
export class ActivityMeter {
  #counted: { readonly [Part in keyof Activity]: Map<string, Amount> } | undefined;

  /** Starts counting from zero. Returns the counters, which keep growing until the next `begin` or `end`. */
  begin(): Activity {
    this.#counted = { sent: new Map(), written: new Map() };
    return this.#counted;
  }

  end(): void {
    this.#counted = undefined;
  }

  onSent({ from, to, kind }: Readonly<Record<"from" | "to" | "kind", string>>, bytes: number): void {
    if (this.#counted !== undefined) add(this.#counted.sent, `${from}>${to} ${kind}`, bytes);
  }

  onWritten(replica: string, bytes: number): void {
    if (this.#counted !== undefined) add(this.#counted.written, replica, bytes);
  }
}

function add(amounts: Map<string, Amount>, source: string, bytes: number): void {
  const before = amounts.get(source) ?? { count: 0, bytes: 0 };
  amounts.set(source, { count: before.count + 1, bytes: before.bytes + bytes });
}
