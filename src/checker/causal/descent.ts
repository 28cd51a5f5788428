/**
 * Determines whether one version of a key replaced another version.
 *
 * A put with a causal context replaces the versions in the context, and all versions that those versions had
 * replaced. A put without a context may have replaced any lower version, unless a get returned both versions
 * together. Without contexts and siblings, each version replaces all lower versions.
 * @module
 */
import { compareVersions, type HistoryVersion, type Operation } from "../history/history.ts";
import { nameVersion } from "../history/operation_text.ts";

/** A version and its relations to other versions. */
interface Known {
  readonly version: HistoryVersion;
  /** The put or delete that wrote this version, if that operation had a causal context. */
  writer?: Operation;
  /** The versions in the writer's context; absent if unknown. */
  seen?: readonly Known[];
  /** Maps each sibling of this version to a get that returned both versions together. */
  beside?: Map<Known, Operation>;
}

/** Tracks which versions of one key replaced which other versions. */
export class Descent {
  readonly #byName = new Map<string, Known>();
  #hasContexts = false;
  #hasSiblings = false;

  constructor(operations: readonly Operation[]) {
    for (const operation of operations) {
      if (operation.outcome !== "ok") continue;
      if (operation.op !== "get" && operation.version) this.learn(operation.version, operation);
      if (operation.siblings) this.#learnBeside(operation.siblings, operation);
    }
  }

  /**
   * Whether any known version of this key was written with a causal context. If so, the key may have
   * siblings.
   */
  get hasContexts(): boolean {
    return this.#hasContexts;
  }

  /**
   * Whether the key has neither causal contexts nor siblings. If so, each version replaces all lower
   * versions.
   */
  get isPlain(): boolean {
    return !this.#hasContexts && !this.#hasSiblings;
  }

  /**
   * Records that `writer` wrote `version`, and which versions it had seen. Does nothing if the writer has no causal
   * context.
   */
  learn(version: HistoryVersion, writer: Operation): void {
    if (!writer.context) return;
    this.#hasContexts = true;
    const known = this.#of(version);
    known.writer = writer;
    known.seen = writer.context.map((seen) => this.#of(seen));
  }

  /**
   * Returns a function that tells whether a version is in `held`, or may have been replaced by one in `held`.
   * Requires: no tested version is less than `least`.
   */
  coverage(held: readonly HistoryVersion[], least: HistoryVersion): (version: HistoryVersion) => boolean {
    const { reached, ends } = this.#past(held, least);
    return (version) => {
      const known = this.#of(version);
      return reached.has(known) || ends.some((end) => mayReplace(end, known));
    };
  }

  /** The first of `versions` that is not in `held`, and that no version in `held` can have replaced. */
  uncovered<V extends HistoryVersion>(
    held: readonly HistoryVersion[],
    versions: readonly V[],
  ): V | undefined {
    const least = leastOf(versions);
    if (!least) return undefined;
    const covers = this.coverage(held, least);
    return versions.find((version) => !covers(version));
  }

  /**
   * Finds a version that another version in the list replaced, and the operation that wrote the replacement.
   */
  replacedWithin(
    versions: readonly HistoryVersion[],
  ): { readonly version: HistoryVersion; readonly writer: Operation } | undefined {
    if (versions.length < 2) return undefined;
    const least = leastOf(versions)!;
    for (const one of versions) {
      const { writer } = this.#of(one);
      if (!writer) continue;
      const { reached } = this.#past([one], least);
      const version = versions.find((other) => other !== one && reached.has(this.#of(other)));
      if (version) return { version, writer };
    }
    return undefined;
  }

  /** The operations that show whether a version in `held` replaced `version`. */
  explanation(held: readonly HistoryVersion[], version: HistoryVersion): Operation[] {
    const { reached, ends } = this.#past(held, version);
    const known = this.#of(version);
    const operations = [
      ...[...reached].map(({ writer }) => writer),
      ...ends.map((end) => end.beside?.get(known)),
    ];
    return operations.filter((operation) => operation !== undefined);
  }

  /**
   * Follows causal contexts back from the versions in `held`, but not to versions lower than `least`. `reached` has the
   * versions in `held` and all that they are known to have replaced. `ends` lists the reached versions at which the
   * search ends because their causal context is unknown.
   */
  #past(
    held: readonly HistoryVersion[],
    least: HistoryVersion,
  ): { readonly reached: ReadonlySet<Known>; readonly ends: readonly Known[] } {
    const reached = new Set(held.map((version) => this.#of(version)));
    const ends: Known[] = [];
    // The loop also visits the elements added during iteration.
    for (const known of reached) {
      if (!known.seen) ends.push(known);
      else for (const seen of known.seen) if (compareVersions(seen.version, least) >= 0) reached.add(seen);
    }
    return { reached, ends };
  }

  #learnBeside(versions: readonly HistoryVersion[], reader: Operation): void {
    this.#hasSiblings = true;
    const all = versions.map((version) => this.#of(version));
    for (const known of all) {
      known.beside ??= new Map();
      for (const other of all) {
        if (other !== known && !known.beside.has(other)) known.beside.set(other, reader);
      }
    }
  }

  #of({ stamp, origin }: HistoryVersion): Known {
    const name = nameVersion({ stamp, origin });
    const known: Known = this.#byName.get(name) ?? { version: { stamp, origin } };
    this.#byName.set(name, known);
    return known;
  }
}

/**
 * Whether `end`, whose causal context is unknown, may have replaced `known`: `known` is lower than `end`, and
 * no get returned both versions together.
 */
function mayReplace(end: Known, known: Known): boolean {
  return compareVersions(end.version, known.version) > 0 && !end.beside?.has(known);
}

/** The lowest version in the list; undefined if the list is empty. */
export function leastOf(versions: readonly HistoryVersion[]): HistoryVersion | undefined {
  const [first, ...others] = versions;
  return first && others.reduce((a, b) => compareVersions(a, b) <= 0 ? a : b, first);
}
