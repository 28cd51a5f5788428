/**
 * Tracks the damaged files in a simulated data directory, and which damage the replica has detected.
 * @module
 */
import { CorruptionError } from "../../storage/corruption.ts";

/** The damage in one data directory. */
export class SimDamage {
  readonly #files = new Set<string>();
  /** Tables in which the replica has detected damage. These tables are replaced at the next startup. */
  readonly noticed: string[] = [];

  get isEmpty(): boolean {
    return this.#files.size === 0;
  }

  /** Records a damaged file. */
  on(file: string): void {
    this.#files.add(file);
  }

  /** Whether any of `files` has damage that the replica has not detected. */
  isHiddenIn(files: readonly string[]): boolean {
    return files.some((file) => this.#files.has(file) && !this.noticed.includes(file));
  }

  /** Whether `error` is a corruption error that names a file that really is damaged. */
  isRightful(error: unknown): error is CorruptionError {
    return error instanceof CorruptionError && this.#files.has(error.file) &&
      Number.isSafeInteger(error.offset);
  }

  /**
   * Records the damaged table that `error` names, to be replaced at the next startup. Returns false for other
   * errors, and for a table that is already recorded.
   */
  notice(error: unknown): boolean {
    if (!this.isRightful(error) || !error.file.startsWith("table-") || this.noticed.includes(error.file)) {
      return false;
    }
    this.noticed.push(error.file);
    return true;
  }

  /**
   * Called when a process has started. Forgets the damage in all files except SSTables. A start does not read
   * SSTables completely, so the replica may still run into their damage later.
   */
  onStarted(): void {
    for (const file of this.#files) if (!file.startsWith("table-")) this.#files.delete(file);
  }
}
