/**
 * Tells the keys of a Keyv 6 instance without a namespace from those of the namespaces.
 *
 * Keyv 6 passes the key "1" of the namespace "users" as `users::1`, and does not tell the store its namespace. A key
 * without a namespace may contain `::` too. It belongs to no namespace if the only instance of a store has set it,
 * and that instance turns out to have none, or if it begins with `::`. That is a guess: an instance can change its
 * namespace, and another one can have the namespace that a key begins with.
 * @module
 */

const SEPARATOR = "::";

/** Ends the value of such a key, for other processes. It is white space, because 0.5.0 passes it to `JSON.parse`. */
const MARK = " \t\r\t\n";

export class KeyvOwnership {
  readonly #mayGuess: boolean;
  #instanceCount = 0;
  #hasNoNamespace = false;
  /** What precedes the separator in the first key that was set. It is the namespace, if there is one. */
  #firstBeginning: string | undefined;

  /** Without `mayGuess`, only the key itself counts. */
  constructor({ mayGuess }: { readonly mayGuess: boolean }) {
    this.#mayGuess = mayGuess;
  }

  /** Whether an instance of Keyv 6 uses the store. */
  get isInUse(): boolean {
    return this.#instanceCount > 0;
  }

  onInstance(): void {
    this.#instanceCount++;
  }

  /** Notes a call for this key, or for all keys that begin with it. */
  onCall(key: string): void {
    this.#hasNoNamespace ||= !beginningOf(key);
  }

  /** The value to store. */
  onSet(key: string, value: string): string {
    if (!this.#mayGuess) return value;
    this.onCall(key);
    const beginning = beginningOf(key);
    if (beginning === undefined || this.#instanceCount !== 1) return value;
    this.#firstBeginning ??= beginning;
    this.#hasNoNamespace ||= beginning !== this.#firstBeginning;
    return this.#hasNoNamespace && typeof value === "string" ? value + MARK : value;
  }

  /** Whether a stored entry belongs to the instance without a namespace that is calling. */
  isPlain(key: string, stored: string): boolean {
    // A namespace has at least one character.
    if (!this.#mayGuess) return !key.includes(SEPARATOR, 1);
    const beginning = beginningOf(key);
    if (!beginning || stored.endsWith(MARK)) return true;
    return this.#instanceCount === 1 && beginning === this.#firstBeginning;
  }
}

export function withoutMark(stored: string): string {
  return stored.endsWith(MARK) ? stored.slice(0, -MARK.length) : stored;
}

function beginningOf(key: string): string | undefined {
  const at = String(key).indexOf(SEPARATOR);
  return at < 0 ? undefined : key.slice(0, at);
}
