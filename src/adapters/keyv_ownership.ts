/**
 * Tells the keys of a Keyv 6 instance without a namespace from those of the namespaces.
 *
 * Keyv 6 passes the key "1" of the namespace "users" as `users::1`, and does not tell the store its namespace. A key
 * without a namespace may contain `::` too. Such a key counts as having no namespace if it begins with `::`, or if
 * the store's only Keyv instance has set it, and that instance turns out to have no namespace. That is a guess: an
 * instance can change its namespace, and another instance can have the namespace that the key begins with.
 * @module
 */

const SEPARATOR = "::";

/**
 * Appended to the value of a key that contains `::` but has no namespace, so that other processes know that too. The
 * mark is white space, so that it does no harm to release 0.5.0 of this adapter, which does not strip it before Keyv
 * parses the value as JSON.
 */
const MARK = " \t\r\t\n";

export class KeyvOwnership {
  readonly #mayGuess: boolean;
  #instanceCount = 0;
  #hasNoNamespace = false;
  /**
   * The text before the separator in the first key with a separator that was set. If the instance has a namespace,
   * this is that namespace.
   */
  #firstBeginning: string | undefined;

  /**
   * If `mayGuess` is false, only the text of a key decides whether it has a namespace, and not earlier calls or
   * marks.
   */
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

  /**
   * Notes a call for this key or prefix. If it does not begin with a namespace and `::`, the calling instance has no
   * namespace.
   */
  onCall(key: string): void {
    this.#hasNoNamespace ||= !beginningOf(key);
  }

  /**
   * Notes that a key is set, and returns the value to store. The value ends with `MARK` if the key only looks as if
   * it had a namespace.
   */
  onSet(key: string, value: string): string {
    if (!this.#mayGuess) return value;
    this.onCall(key);
    const beginning = beginningOf(key);
    if (beginning === undefined || this.#instanceCount !== 1) return value;
    this.#firstBeginning ??= beginning;
    this.#hasNoNamespace ||= beginning !== this.#firstBeginning;
    return this.#hasNoNamespace && typeof value === "string" ? value + MARK : value;
  }

  /** Whether a stored entry has no namespace. Requires: the calling instance of Keyv has no namespace. */
  isPlain(key: string, stored: string): boolean {
    // Search from the second character, because a namespace has at least one character.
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
