/** Warnings for the operator of a replica, each shown while its cause lasts. @module */

/** Called when a warning starts, changes its text, or ends (`text` is undefined). */
export type OnWarning = (name: string, text: string | undefined) => void;

/** The warnings of one replica. `status` and `/metrics` show them, and the log records each change. */
export class Warnings {
  readonly #texts = new Map<string, string>();
  readonly #onChange: OnWarning;

  constructor(onChange: OnWarning = () => {}) {
    this.#onChange = onChange;
  }

  /**
   * Starts or updates a warning. `text` describes the problem and the remedy. `name` is in `snake_case`, and
   * may end with `:` and the name of a replica or keyspace.
   */
  set(name: string, text: string): void {
    if (this.#texts.get(name) === text) return;
    this.#texts.set(name, text);
    this.#onChange(name, text);
  }

  /** Ends the warning with this name, if any. */
  clear(name: string): void {
    if (this.#texts.delete(name)) this.#onChange(name, undefined);
  }

  /** The current warnings, oldest first. */
  list(): { readonly name: string; readonly text: string }[] {
    return [...this.#texts].map(([name, text]) => ({ name, text }));
  }
}
