/** What a backup lacks, by itself or compared with another one. @module */
import { counted } from "../../base/counted.ts";
import { encodeFields, type Entries, type Entry, paired } from "../entry.ts";
import { BackupReader, type Contents, type Head, type Saved } from "./backup_file.ts";
import { InputError } from "./text.ts";

/** A keyspace may lose this many keys without alarm if the backup as a whole keeps its size. Queues run empty. */
const FEW_KEYS = 10;

/** Times that are closer than this give no order: clocks differ, and a backup takes its snapshots after it has begun. */
const CLOSE_MS = 10 * 60_000;

/** The keyspaces of its configuration that a backup does not have. */
export function leftOut({ config, keyspaces }: Contents): string[] {
  return [...config.keyspaces.keys()].filter((name) => !keyspaces.some((saved) => saved.name === name));
}

/** Describes the keyspaces that even the configuration of a backup lacks; undefined if there are none. */
export function hiddenText({ hidden_keyspaces: count }: Head): string | undefined {
  if (!count) return undefined;
  return `${
    count === "unknown" ? "any keyspaces" : counted(count, "keyspace")
  } that its token could not read`;
}

/** A line on all that is left out, or none. */
export function leftOutLines(contents: Contents): string[] {
  const parts = leftOut(contents).concat(hiddenText(contents.head) ?? []);
  return parts.length === 0 ? [] : [`left out: ${parts.join(", ")}`];
}

/** A keyspace that has keys in an old backup, and that the next one leaves out. */
export function leftOutBetween(old: readonly Saved[], next: readonly Saved[]): Saved | undefined {
  return old.find(({ name, keys }) => keys > 0 && !next.some((saved) => saved.name === name));
}

/** What an old backup has that makes it much better than the next one, if anything. Keys that expire do not count. */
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
 * The entries of a keyspace that are newer than what the backup `last` has. They come from `saved` in the backup `own`.
 * Throws `InputError` if the files cannot tell.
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
  // A backup with a doubt may be the copy of a replica that stopped long before.
  const endMs = known.doubt === undefined ? beganMs : times.lastEndMs || beganMs;
  const untilMs = mayPrecede(mine, theirs, times) ? beganMs + CLOSE_MS : endMs;
  const isLater = laterThan({ ...theirs, untilMs }, mine);
  await using reader = new BackupReader(last.file, last.contents);
  for await (const pairs of paired(entries, reader.entries(saved.name))) {
    yield pairs.flatMap(([entry, old]) => {
      // A restore gives all keys new times, so only the values say which keys have changed.
      if (entry === undefined || (old !== undefined && encodeFields(old) === encodeFields(entry))) return [];
      return isLater(entry, old) ? [entry] : [];
    });
  }
}

/** A strong keyspace in a backup. */
type Snapshot = Saved & { readonly beganMs: number };

/**
 * Whether an entry of `own` is newer than the base backup's entry, `old`, which may be missing.
 *
 * The base backup, `last`, has the writes up to `untilMs`. The log index decides only where the times do not, because
 * it falls with `--accept-loss`, and begins again in a new cluster.
 */
function laterThan(
  last: Snapshot & { readonly untilMs: number },
  own: Snapshot,
): (entry: Entry, old?: Entry) => boolean {
  const isLonger = own.index! > last.index!;
  return ({ written_ms }, old) => {
    if (written_ms !== undefined && written_ms >= last.untilMs) return written_ms >= (old?.written_ms ?? 0);
    if (last.doubt === undefined && (written_ms ?? own.beganMs) < last.beganMs - CLOSE_MS) return false;
    if (isLonger || written_ms !== undefined || own.beganMs <= last.beganMs) return isLonger;
    // The date of a backup proves nothing: after `--accept-loss`, a later one may have older values.
    throw new InputError(
      `the two backups come from different logs of ${own.name}, and this file does not record when its keys were ` +
        "written; make it again with --allow-doubt, which records that, or leave out --since to write all its keys",
    );
  };
}

/** Whether `own` may be an earlier state of the log of `last`. Then a key that only `own` has was deleted. */
function mayPrecede(own: Snapshot, last: Snapshot, times: WriteTimes): boolean {
  if (own.index! >= last.index!) return false;
  if (times.lastEndMs > 0) return times.missedMs > times.ownEndMs;
  // A later backup without doubt would have the whole log, and a restore gives all keys new times.
  return (own.doubt !== undefined || own.beganMs <= last.beganMs) && times.ownBeginMs < last.beganMs;
}

/** The times of the writes to a keyspace in two backups. An end is 0 if the backup has no times. */
interface WriteTimes {
  ownBeginMs: number;
  ownEndMs: number;
  lastEndMs: number;
  /** The first write in `last` that `own` does not have. */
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

function writtenSince(beganMs: number, { name }: Saved): (entry: Entry) => boolean {
  return ({ written_ms }) => {
    if (written_ms !== undefined) return written_ms >= beganMs;
    throw new InputError(
      `this file does not record when the keys of ${name} were written; choose other keyspaces with --keyspace, ` +
        "or restore it without --since, and then the other file with --merge",
    );
  };
}
