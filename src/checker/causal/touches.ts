/**
 * Maps each operation to the write that the operation performed or read. Such a pair is called a touch.
 *
 * Writes are identified by their versions. If some operations on a key have no version, the writes of that
 * key are identified by their values, unless a value was put twice.
 * @module
 */
import { compareVersions, type HistoryVersion, type Operation, touchedVersions } from "../history/history.ts";
import { nameVersion, nameVersions } from "../history/operation_text.ts";
import { Descent } from "./descent.ts";

/** An operation and the write performed or read by it. A get that returned siblings has several writes. */
export interface Touch {
  readonly operation: Operation;
  /** Identifies the write within its key; `NOTHING_YET` if a get found no write. */
  readonly write: string;
  /** The versions, highest first; absent if writes are identified by value, or if a get found no write. */
  readonly versions?: readonly HistoryVersion[];
  /** The operations that performed the write, if the history contains them. */
  readonly sources: readonly Operation[];
  /** Tracks which versions of this key replaced which other versions. */
  readonly descent: Descent;
}

/** The name of a key's state before its first write. */
export const NOTHING_YET = "nothing yet";

/** Maps each operation of one history to the writes that the operation performed or read. */
export class Touches {
  readonly #byOperation = new Map<Operation, Touch>();
  readonly #descents = new Map<string, Descent>();
  /** The deletions of each key that succeeded or may have succeeded, in order of invocation. */
  readonly #deletions = new Map<string, readonly Operation[]>();
  /** A get of a value that was written more than once, if no version tells the writes apart. */
  #ambiguous: Operation | undefined;

  constructor(operations: readonly Operation[]) {
    for (const [key, list] of Map.groupBy(operations, ({ key }) => key)) this.#addKey(key, list);
  }

  /**
   * Returns the write that an operation performed or read. Undefined if the operation failed, its write
   * cannot be identified, or its outcome is unknown and no get returned its write.
   */
  of(operation: Operation): Touch | undefined {
    return this.#byOperation.get(operation);
  }

  /** Returns the record of which versions of a key replaced which other versions. */
  descentOf(key: string): Descent {
    return this.#descents.get(key) ?? new Descent([]);
  }

  /** The deletions that may be the reason why a get found nothing. */
  *maybeDeletedBy({ key, endedMs }: Operation): Generator<Operation> {
    for (const deletion of this.#deletions.get(key) ?? []) {
      if (deletion.invokedMs > endedMs) return;
      yield deletion;
    }
  }

  /** The reason why some gets could not be checked, if a value was written more than once. */
  get unknown(): string | undefined {
    if (!this.#ambiguous) return undefined;
    const { key, value } = this.#ambiguous;
    return `key ${key}: value ${value} was written more than once, so without versions it is unknown which write was read`;
  }

  #addKey(key: string, operations: readonly Operation[]): void {
    const done = operations.filter(({ outcome }) => outcome === "ok");
    const hasVersions = done.every((operation) => {
      const hasFoundNothing = operation.op === "get" && operation.value === undefined;
      return touchedVersions(operation).length > 0 || hasFoundNothing;
    });
    const sources = new Sources(operations);
    const descent = new Descent(operations);
    this.#descents.set(key, descent);
    const deletions = operations.filter(({ op, outcome }) => op === "delete" && outcome !== "fail")
      .sort((a, b) => a.invokedMs - b.invokedMs);
    if (deletions.length > 0) this.#deletions.set(key, deletions);
    for (const operation of done) {
      const { op, value } = operation;
      const versions = touchedVersions(operation);
      if (hasVersions && versions.length > 0) {
        const made = op === "get" ? versions.map((version) => sources.of(version)) : [operation];
        this.#add({ operation, write: nameVersions(versions), versions, sources: known(made), descent });
        made.forEach((source, index) => {
          if (source?.outcome !== "info") return;
          const version = versions[index]!;
          descent.learn(version, source);
          this.#add({
            operation: source,
            write: nameVersion(version),
            versions: [version],
            sources: [source],
            descent,
          });
        });
      } else if (op !== "get") {
        this.#add({ operation, write: sources.nameOf(operation), sources: [operation], descent });
      } else if (versions.length === 0 && value === undefined) {
        // The get found nothing. Record that it read the initial state only if no deletion can explain the result.
        // Otherwise record nothing, because it is unknown which deletion the get has read.
        const isDeleted = deletions.some(({ invokedMs }) => invokedMs <= operation.endedMs);
        if (!isDeleted) this.#add({ operation, write: NOTHING_YET, sources: [], descent });
      } else {
        const found: readonly Content[] = versions.length > 0 ? versions : [{ value: value! }];
        const made = known(found.map((each) => sources.of(each)));
        if (found.some((each) => sources.isAmbiguous(each))) this.#ambiguous ??= operation;
        else if (made.length === found.length) {
          const write = made.map((source) => sources.nameOf(source)).sort().join(", ");
          this.#add({ operation, write, sources: made, descent });
          for (const source of made) {
            if (source.outcome !== "info") continue;
            this.#add({ operation: source, write: sources.nameOf(source), sources: [source], descent });
          }
        }
      }
    }
  }

  /**
   * Records an operation with its write. A write with an unknown outcome is recorded only if a get returned
   * the write, which proves that the write took effect.
   */
  #add(touch: Touch): void {
    this.#byOperation.set(touch.operation, touch);
  }
}

/** A version, a value, or both. */
interface Content {
  readonly stamp?: number;
  readonly origin?: string;
  readonly value?: string | null;
}

function known(sources: readonly (Operation | undefined)[]): readonly Operation[] {
  return sources.filter((source) => source !== undefined);
}

/** The writes of one key that succeeded or may have succeeded. */
class Sources {
  readonly #byValue: ReadonlyMap<string | undefined, readonly Operation[]>;
  readonly #byVersion = new Map<string, Operation>();
  readonly #names = new Map<Operation, string>();

  constructor(operations: readonly Operation[]) {
    const writes = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail");
    for (const write of writes) if (write.version) this.#byVersion.set(nameVersion(write.version), write);
    this.#byValue = Map.groupBy(writes, ({ value }) => value);
  }

  /** Whether several writes have this content, and no version tells them apart. */
  isAmbiguous(content: Content): boolean {
    return !this.#named(content) && this.#withValue(content).length > 1;
  }

  /**
   * The write with this version, or else the only write with this value; undefined if there is no such write.
   */
  of(content: Content): Operation | undefined {
    const named = this.#named(content);
    if (named) return named;
    const [only, ...others] = this.#withValue(content);
    return others.length === 0 ? only : undefined;
  }

  /** A unique name for a write. */
  nameOf(write: Operation): string {
    const name = this.#names.get(write) ?? `write ${this.#names.size}`;
    this.#names.set(write, name);
    return name;
  }

  #named({ stamp, origin }: Content): Operation | undefined {
    if (stamp === undefined || origin === undefined) return undefined;
    return this.#byVersion.get(nameVersion({ stamp, origin }));
  }

  #withValue({ value }: Content): readonly Operation[] {
    return typeof value === "string" ? this.#byValue.get(value) ?? [] : [];
  }
}

/**
 * Whether `later` read or wrote an older version than `earlier`; undefined if the versions needed to decide
 * are missing. With siblings, a get is older if any version that `earlier` read or wrote is missing from the
 * result, and the result has no replacement of that version.
 */
export function isOlder(later: Touch, earlier: Touch): boolean | undefined {
  // A get that found nothing is older only if `earlier` had a value, because a get also finds nothing after a deletion.
  if (later.write === NOTHING_YET) return earlier.operation.value !== undefined;
  if (!later.versions || !earlier.versions) return undefined;
  const [greatest, ...others] = later.versions;
  if (others.length === 0 && earlier.versions.length === 1 && later.descent.isPlain) {
    return compareVersions(greatest!, earlier.versions[0]!) < 0;
  }
  if (later.operation.op === "get") {
    return later.descent.uncovered(later.versions, earlier.versions) !== undefined;
  }
  // If the key is written with causal contexts, a write never counts as older, because it either replaces the earlier
  // version or becomes its sibling.
  return !later.descent.hasContexts && compareVersions(greatest!, earlier.versions[0]!) < 0;
}
