/**
 * The error for stored data that cannot be used. The error includes the file and the offset, so that an
 * operator can inspect the data.
 * @module
 */
import { advised, type Problem, ProblemError } from "../base/problem.ts";

/** A problem in a file: its position, and the expected and the actual content. */
export interface Damage {
  readonly file: string;
  readonly offset: number;
  readonly expected: string;
  readonly found: string;
  /** Set if the file is not damaged, but was written by a newer version of quartet. */
  readonly isNewer?: true;
  /** Set if the disk failed to read the file. A later attempt may succeed. */
  readonly isUnread?: true | undefined;
}

/** Stored data is missing, damaged or in an unknown format. Recovery never guesses the lost content. */
export class CorruptionError extends ProblemError implements Damage {
  override readonly name = "CorruptionError";
  readonly file: string;
  readonly offset: number;
  readonly expected: string;
  readonly found: string;
  readonly isUnread: true | undefined;

  constructor(damage: Damage, options?: ErrorOptions) {
    super(problemOf(damage), options);
    const { file, offset, expected, found, isUnread } = damage;
    this.file = file;
    this.offset = offset;
    this.expected = expected;
    this.found = found;
    this.isUnread = isUnread;
  }
}

function problemOf({ file, offset, expected, found, isNewer, isUnread }: Damage): Problem {
  if (isNewer) {
    return advised(
      `${file} was written by a newer version of quartet: expected ${expected}, found ${found}. Nothing was changed`,
      "start that version again",
    );
  }
  if (isUnread) {
    return advised(
      `${file} cannot be read at byte ${offset}: ${found}`,
      "check the system log (dmesg), and start again. " +
        "If the disk works but this part stays unreadable, start with --rebuild to refill the directory from the other replicas",
    );
  }
  return advised(
    `${file} is damaged at byte ${offset}: expected ${expected}, found ${found}. The damage was not repaired`,
    "copy the directory, check the disk, then start with --rebuild to refill it from the other replicas",
  );
}

/** The error for a missing file that should exist according to the manifest. */
export function missingFile(file: string): CorruptionError {
  const expected = "this file, because the manifest names it";
  return new CorruptionError({ file, offset: 0, expected, found: "no such file" });
}
