/** What a backup lacks, by itself or compared with another one. @module */
import { counted } from "../../base/counted.ts";
import { type BackupEntry, encodeFields, type Entries, paired } from "../entry.ts";
import { BackupReader, type Contents, type Head, type Saved } from "./backup_file.ts";
import { InputError } from "./text.ts";

/**
 * A keyspace may lose this many keys between two backups without that counting as a loss, because a small keyspace
 * such as a queue often runs empty. This applies only if the new backup has at least half as many keys in total as
 * the old one, not counting keys that expire.
 */
const FEW_KEYS = 10;

/**
 * If a write and the start of a backup are closer in time than this, their order is uncertain: clocks differ, and a
 * backup takes its snapshots some time after it has begun.
 */
const CLOSE_MS = 10 * 60_000;

/** The keyspaces of its configuration that a backup does not have. */
export function leftOut({ config, keyspaces }: Contents): string[] {
  return [...config.keyspaces.keys()].filter((name) => !keyspaces.some((saved) => saved.name === name));
}

/**
 * Describes the keyspaces that the backup's token could not read, and that are therefore missing even from the
 * saved configuration; undefined if there are none.
 */
export function hiddenText({ hidden_keyspaces: count }: Head): string | undefined {
  if (!count) return undefined;
  return `${
    count === "unknown" ? "any keyspaces" : counted(count, "keyspace")
  } that its token could not read`;
}

/** One line of output that names all keyspaces that the backup leaves out; empty if the backup is complete. */
export function leftOutLines(contents: Contents): string[] {
  const parts = leftOut(contents).concat(hiddenText(contents.head) ?? []);
  return parts.length === 0 ? [] : [`left out: ${parts.join(", ")}`];
}

/** The first keyspace that has keys in the backup `old`, but that the backup `next` leaves out; undefined if none. */
export function leftOutBetween(old: readonly Saved[], next: readonly Saved[]): Saved | undefined {
  return old.find(({ name, keys }) => keys > 0 && !next.some((saved) => saved.name === name));
}

/**
 * Describes what would be lost if the backup `next` replaced the backup `old`; undefined if the loss is small. Keys
 * of `old` that have an expiry time do not count towards the number of lost keys.
 */
export function lossBetween(old: readonly Saved[], next: readonly Saved[]): string | undefined {
  const missing = leftOutBetween(old, next);
  if (missing) return `${counted(missing.keys, "key")} of ${missing.name}, which the new backup leaves out`;
  const lasting = (...all: readonly Saved[]): number =>
    all.reduce((sum, { keys, expiring = 0 }) => sum + keys - expiring, 0);
  const tolerated = 2 * lasting(...next) < lasting(...old) ? 0 : FEW_KEYS;
  for (const before of old) {
    const after = next.find(({ name }) => name === before.name);
    const has = `${counted(before.keys, "key")} of ${before.name}`;
    if (after === undefined) continue;
    const isDoubted = after.doubt !== undefined;
    const lost = lasting(before) - after.keys;
    if (lost > Math.max(tolerated, lasting(before) * (isDoubted ? 0.1 : 0.5))) {
      return `${has}, and the new backup has ${after.keys}`;
    }
    if (isDoubted && (after.index ?? Infinity) < (before.index ?? 0)) {
      return `${before.name} up to log index ${before.index}, and the new backup only up to ${after.index}`;
    }
  }
  return undefined;
}

interface OpenFile {
  readonly file: Deno.FsFile;
  readonly contents: Contents;
}

/**
 * Implements `restore --since`: yields those of `entries` that are newer than the base backup `last`. `entries`
 * come from the keyspace `saved` in `own`, the backup that is being restored. Throws `InputError` if the files do
 * not record enough to decide.
 */
export async function* newerThan(
  last: OpenFile,
  { own, saved, entries }: { readonly own: OpenFile; readonly saved: Saved; readonly entries: Entries },
): Entries {
  const known = last.contents.keyspaces.find(({ name }) => name === saved.name);
  if (known === undefined) return yield* entries;
  const beganMs = Date.parse(last.contents.head.created);
  if (known.index === undefined || saved.index === undefined) {
    for await (const batch of entries) yield batch.filter(writtenSince(beganMs, saved));
    return;
  }
  const times = await writeTimes(own, last, saved.name);
  const mine = { ...saved, beganMs: Date.parse(own.contents.head.created) };
  const theirs = { ...known, beganMs };
  // A base backup normally has all writes up to its start. If it may lack writes (`Reading.doubt`), use the time of
  // its newest write instead, because it may have been read from a replica that had stopped receiving writes long
  // before.
  const endMs = known.doubt === undefined ? beganMs : times.lastEndMs || beganMs;
  const untilMs = mayPrecede(mine, theirs, times) ? beganMs + CLOSE_MS : endMs;
  const isLater = laterThan({ ...theirs, untilMs }, mine);
  await using reader = new BackupReader(last.file, last.contents);
  for await (const pairs of paired(entries, reader.entries(saved.name))) {
    yield pairs.flatMap(([entry, old]) => {
      // Skip a key that has the same values in both backups, whatever its write times are. A restore gives every
      // key a new write time, so a later time does not prove a change.
      if (entry === undefined || (old !== undefined && encodeFields(old) === encodeFields(entry))) return [];
      return isLater(entry, old) ? [entry] : [];
    });
  }
}

/** A strong keyspace in a backup. */
type Snapshot = Saved & { readonly beganMs: number };

/**
 * Returns a test of whether an entry of the backup `own` is newer than `old`, the entry for the same key in the
 * base backup `last`. `old` is undefined if the base backup lacks the key.
 *
 * The base backup has the writes up to `untilMs`. The test uses times where they are conclusive, and compares the log
 * indexes of the backups only otherwise. Indexes are less reliable: a forced recovery with `--accept-loss` can lower a
 * keyspace's index, and a new cluster starts counting again.
 */
function laterThan(
  last: Snapshot & { readonly untilMs: number },
  own: Snapshot,
): (entry: BackupEntry, old?: BackupEntry) => boolean {
  const isLonger = own.index! > last.index!;
  return ({ written_ms }, old) => {
    if (written_ms !== undefined && written_ms >= last.untilMs) return written_ms >= (old?.written_ms ?? 0);
    if (last.doubt === undefined && (written_ms ?? own.beganMs) < last.beganMs - CLOSE_MS) return false;
    if (isLonger || written_ms !== undefined || own.beganMs <= last.beganMs) return isLonger;
    // Refuse to guess. `own` was made later than `last`, yet its log index is not higher, and the entry has no write
    // time. The later date proves nothing, because after a recovery with `--accept-loss` a later backup may have older
    // values.
    throw new InputError(
      `the two backups come from different logs of ${own.name}, and this file does not record when its keys were ` +
        "written; make it again with --allow-doubt, which records that, or leave out --since to write all its keys",
    );
  };
}

/**
 * Whether the backup `own` may show an earlier state of the same log as the backup `last`. If so, a key that only
 * `own` has is not new: it was deleted before `last` was made.
 */
function mayPrecede(own: Snapshot, last: Snapshot, times: WriteTimes): boolean {
  if (own.index! >= last.index!) return false;
  if (times.lastEndMs > 0) return times.missedMs > times.ownEndMs;
  // `last` has no write times, so answer yes, except in two cases that point to another log:
  // 1. `own` was made later, and has no `doubt`. From the same log, its index could not be lower.
  // 2. All keys of `own` were written after `last` began, as after a restore, which gives each key a new time.
  return (own.doubt !== undefined || own.beganMs <= last.beganMs) && times.ownBeginMs < last.beganMs;
}

/**
 * The times of the oldest (`Begin`) and newest (`End`) writes to a keyspace in the backups `own` and `last`. An end
 * is 0 if the backup records no write times.
 */
interface WriteTimes {
  ownBeginMs: number;
  ownEndMs: number;
  lastEndMs: number;
  /** The time of the earliest write in `last` that `own` does not have. */
  missedMs: number;
}

async function writeTimes(own: OpenFile, last: OpenFile, keyspace: string): Promise<WriteTimes> {
  await using ownReader = new BackupReader(own.file, own.contents);
  await using lastReader = new BackupReader(last.file, last.contents);
  const times = { ownBeginMs: Infinity, ownEndMs: 0, lastEndMs: 0, missedMs: Infinity };
  for await (const pairs of paired(ownReader.entries(keyspace), lastReader.entries(keyspace))) {
    for (const [entry, old] of pairs) {
      times.ownBeginMs = Math.min(times.ownBeginMs, entry?.written_ms ?? Infinity);
      times.ownEndMs = Math.max(times.ownEndMs, entry?.written_ms ?? 0);
      times.lastEndMs = Math.max(times.lastEndMs, old?.written_ms ?? 0);
      const mayHaveExpired = entry === undefined && old?.values[0]?.expires_ms !== undefined;
      if (old?.written_ms === undefined || old.written_ms === entry?.written_ms || mayHaveExpired) continue;
      times.missedMs = Math.min(times.missedMs, old.written_ms);
    }
  }
  return times;
}

function writtenSince(beganMs: number, { name }: Saved): (entry: BackupEntry) => boolean {
  return ({ written_ms }) => {
    if (written_ms !== undefined) return written_ms >= beganMs;
    throw new InputError(
      `this file does not record when the keys of ${name} were written; choose other keyspaces with --keyspace, ` +
        "or restore it without --since, and then the other file with --merge",
    );
  };
}
