/** Writes and reads backups. [FORMAT.md](../FORMAT.md) describes them. Readers throw `InputError`. @module */
import { createHash, type Hash } from "node:crypto";
import { pipeline, Readable } from "node:stream";
import { createGunzip, gzipSync } from "node:zlib";
import { encodeText } from "../../base/bytes.ts";
import { type ClusterTable, configOf } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { problemsText } from "../../config/table.ts";
import { reasonOf } from "../../host/disk_error.ts";
import { type Agreed, GRANT } from "../../protocol/agreed.ts";
import { isFields, parseJson } from "../../protocol/fields.ts";
import { compareKeys } from "../../protocol/key_order.ts";
import { list, record, table, text } from "../../protocol/shape.ts";
import { type BackupEntry, encodeFields, type Entries, parseValues, type Sizes, sizesOf } from "../entry.ts";
import type { Reading, Sink } from "../read.ts";
import type { Draft } from "./draft.ts";
import type { Provenance } from "./provenance.ts";
import { chunksOf, decoded, InputError, linesOf } from "./text.ts";

/** The number of the format that this release writes. It reads all formats up to this one. */
export const BACKUP_FORMAT = 1;

const BLOCK_CHARS = 1024 * 1024;
const GZIP_LEVEL = 3;

/** The first line of a backup. */
export interface Head {
  readonly quartet_backup: number;
  readonly created: string;
  readonly version: string;
  readonly configuration: ClusterTable;
  /** The number of keyspaces that `configuration` lacks, because the token could not read them. */
  readonly hidden_keyspaces?: number | "unknown" | undefined;
  /** Absent in backups of 0.5.0 and earlier. */
  readonly provenance?: Provenance | undefined;
  /** This field and the next two are only in backups that were made with the secret, from 0.16.0 on. */
  readonly tokens?: Agreed["tokens"];
  readonly certificates?: Agreed["certificates"];
  /** The fingerprint of the certificate authority, if that is derived from the secret. */
  readonly authority?: string | undefined;
}

const ACCESS = record({ "tokens?": table(GRANT), "certificates?": list(text()), "authority?": text() });

/** The summary of a keyspace in the last line of a backup. */
export interface Saved extends Reading {
  readonly name: string;
  readonly keys: number;
  /** The number of keys that expire, if any do. */
  readonly expiring?: number;
}

/** What a verified backup contains. */
export interface Contents {
  readonly head: Head;
  readonly config: ClusterConfig;
  /** In the order of the file. */
  readonly keyspaces: readonly Saved[];
  /** By keyspace: the bytes of all values, and the greatest sizes of any entry. Absent for an empty keyspace. */
  readonly measured: ReadonlyMap<string, Sizes & { readonly bytes: number }>;
  readonly sha256: string;
  /** Whether the run that saved the file has failed, because it could not read all that it was asked for. */
  readonly isInDoubt: boolean;
}

export class BackupWriter {
  readonly #draft: Draft;
  readonly #keyspaces: Saved[] = [];
  #hash: Hash = createHash("sha256");
  #block: string;

  constructor(draft: Draft, head: Omit<Head, "quartet_backup">) {
    this.#draft = draft;
    this.#block = `${JSON.stringify({ quartet_backup: BACKUP_FORMAT, ...head })}\n`;
  }

  /**
   * Adds a keyspace. `copy` must pass the keyspace's entries to the given sink. With `hasTimes`, entries keep their
   * `written_ms`. If `copy` throws, the backup goes back to its state before the call.
   */
  async add(name: string, copy: (sink: Sink) => Promise<Reading>, { hasTimes = false } = {}): Promise<void> {
    this.#flush();
    const size = this.#draft.size;
    const hash = this.#hash;
    const head = `{"keyspace":${JSON.stringify(name)},`;
    let keys = 0;
    let expiring = 0;
    const begin = (): void => {
      this.#draft.truncate(size);
      this.#hash = hash.copy();
      this.#block = "";
      keys = 0;
      expiring = 0;
    };
    const reading = await copy({
      begin,
      add: (entries) => {
        for (const entry of entries) {
          const time = hasTimes && entry.written_ms ? `,"written_ms":${entry.written_ms}` : "";
          this.#block += `${head}${encodeFields(entry)}${time}}\n`;
          if (entry.values[0]!.expires_ms !== undefined) expiring++;
        }
        keys += entries.length;
        if (this.#block.length >= BLOCK_CHARS) this.#flush();
      },
    }).catch((error) => {
      begin();
      throw error;
    });
    this.#keyspaces.push({ name, keys, ...expiring > 0 && { expiring }, ...reading });
  }

  /** Writes the last line. For `isInDoubt`, see `Contents`. */
  end({ isInDoubt = false } = {}): void {
    this.#flush();
    const sha256 = this.#hash.copy().digest("hex");
    const last = { keyspaces: this.#keyspaces, ...isInDoubt && { in_doubt: true }, sha256 };
    this.#block = `${JSON.stringify(last)}\n`;
    this.#flush();
  }

  #flush(): void {
    if (this.#block === "") return;
    const bytes = encodeText(this.#block);
    this.#block = "";
    this.#hash.update(bytes);
    this.#draft.append(gzipSync(bytes, { level: GZIP_LEVEL }));
  }
}

/** Reads a whole backup, and checks it. `onRead` gets the number of bytes of the file that have been read. */
export async function verifyBackup(file: Deno.FsFile, onRead?: (bytes: number) => void): Promise<Contents> {
  const check = new BackupCheck();
  for await (const lines of backupLines(file, onRead)) check.add(lines);
  return check.end();
}

/** Reads the entries of a verified backup. */
export class BackupReader implements AsyncDisposable {
  readonly #keyspaces: readonly Saved[];
  readonly #batches: AsyncGenerator<string[]>;
  #lines: readonly string[] = [];
  /** The position of `#lines[0]` among all lines of the file, counted from 0. */
  #index = 0;

  constructor(file: Deno.FsFile, { keyspaces }: Contents) {
    this.#keyspaces = keyspaces;
    this.#batches = backupLines(file);
  }

  /** Yields the entries of a keyspace. Requires: the keyspaces are asked for in the order of the file. */
  async *entries(name: string, prefix = ""): Entries {
    const at = this.#keyspaces.findIndex((each) => each.name === name);
    const begin = this.#keyspaces.slice(0, at).reduce((sum, { keys }) => sum + keys, 1);
    const end = begin + this.#keyspaces[at]!.keys;
    while (begin < end) {
      const lines = this.#lines.slice(Math.max(0, begin - this.#index), Math.max(0, end - this.#index));
      const entries = lines.map((line) => entryIn(parseJson(line), name));
      if (!entries.every((entry) => entry !== undefined)) throw changed();
      yield prefix === "" ? entries : entries.filter(({ key }) => String(key).startsWith(prefix));
      if (this.#index + this.#lines.length >= end) return;
      const next = await this.#batches.next();
      if (next.done) throw changed();
      this.#index += this.#lines.length;
      this.#lines = next.value;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#batches.return(undefined);
  }
}

/** Whether a file begins like a backup. */
export async function looksLikeBackup(file: Deno.FsFile): Promise<boolean> {
  return (await firstLine(file)).startsWith('{"quartet_backup":');
}

/** The fields of the first line of a backup, without verifying them; undefined if it is damaged. */
export async function listedHead(file: Deno.FsFile): Promise<Readonly<Record<string, unknown>> | undefined> {
  const fields = parseJson(await firstLine(file));
  return isFields(fields) ? fields : undefined;
}

/** The first line of a file, which may be compressed; empty if the content is not valid text. */
async function firstLine(file: Deno.FsFile): Promise<string> {
  try {
    for await (const [first] of backupLines(file)) return first!;
  } catch (error) {
    if (!isOfContent(error)) throw error;
  }
  return "";
}

/** The keyspaces that the last line of a backup lists, without verifying them; undefined if it is damaged. */
export async function listedKeyspaces(file: Deno.FsFile): Promise<Saved[] | undefined> {
  let last = "";
  try {
    for await (const lines of backupLines(file)) last = lines.at(-1) ?? last;
  } catch (error) {
    if (!isOfContent(error)) throw error;
  }
  const fields = parseJson(last);
  const listed = isFields(fields) && fields.keyspaces;
  return Array.isArray(listed) && listed.every((each) => typeof each?.keys === "number") ? listed : undefined;
}

class BackupCheck {
  readonly #hash = createHash("sha256");
  readonly #measured = new Map<string, { -readonly [Name in keyof Sizes | "bytes" | "keys"]: number }>();
  #first: Pick<Contents, "head" | "config"> | undefined;
  #last: Readonly<Record<string, unknown>> | undefined;
  #previous: { readonly keyspace: string; readonly key: BackupEntry["key"] } | undefined;
  #line = 0;

  add(lines: readonly string[]): void {
    for (const line of lines) {
      const fields = parseJson(line);
      this.#line++;
      if (this.#first === undefined) this.#first = headIn(fields);
      else if (!isFields(fields) || this.#last !== undefined) throw damaged(`line ${this.#line} is no entry`);
      else if (fields.sha256 !== undefined) this.#last = fields;
      else this.#count(fields);
    }
    const covered = this.#last === undefined ? lines : lines.slice(0, -1);
    if (covered.length > 0) this.#hash.update(`${covered.join("\n")}\n`);
  }

  end(): Contents {
    if (this.#first === undefined) throw new InputError("this is no backup: it is empty");
    if (this.#last === undefined) throw damaged("it ends before its last line");
    const { keyspaces, sha256 } = this.#last;
    if (sha256 !== this.#hash.digest("hex")) throw damaged("its checksum is wrong");
    const { config } = this.#first;
    const isSaved = (each: Saved | null): boolean =>
      config.keyspaces.has(each?.name ?? "") && each!.keys === (this.#measured.get(each!.name)?.keys ?? 0);
    const isRight = Array.isArray(keyspaces) && keyspaces.every(isSaved) &&
      keyspaces.filter(({ keys }) => keys > 0).map(({ name }) => name).join() ===
        [...this.#measured.keys()].join();
    if (!isRight) throw damaged("the counts in its last line are wrong");
    const isInDoubt = this.#last.in_doubt === true;
    return { ...this.#first, keyspaces, measured: this.#measured, sha256: sha256 as string, isInDoubt };
  }

  #count(fields: Readonly<Record<string, unknown>>): void {
    const keyspace = this.#first!.config.keyspaces.get(fields.keyspace as string);
    const entry = keyspace && entryIn(fields, keyspace.name);
    if (!entry || typeof entry.key !== (keyspace.keys === "byte" ? "number" : "string")) {
      throw damaged(`line ${this.#line} is no entry`);
    }
    const { name } = keyspace;
    const isInOrder = this.#previous?.keyspace === name
      ? compareKeys(this.#previous.key, entry.key) < 0
      : !this.#measured.has(name);
    if (!isInOrder) throw damaged(`line ${this.#line} is out of order`);
    this.#previous = { keyspace: name, key: entry.key };
    if (!this.#measured.has(name)) {
      this.#measured.set(name, { keys: 0, bytes: 0, largest: 0, total: 0, count: 0 });
    }
    const all = this.#measured.get(name)!;
    const { largest, total, count } = sizesOf(entry);
    all.keys++;
    all.bytes += total;
    all.largest = Math.max(all.largest, largest);
    all.total = Math.max(all.total, total);
    all.count = Math.max(all.count, count);
  }
}

function headIn(fields: unknown): Pick<Contents, "head" | "config"> {
  if (!isFields(fields) || typeof fields.quartet_backup !== "number") {
    throw new InputError(
      "this is no backup, or its beginning is damaged; quartet client import reads other files",
    );
  }
  const { quartet_backup, created, version, configuration } = fields;
  if (quartet_backup > BACKUP_FORMAT) {
    throw new InputError(
      `this backup has format ${quartet_backup}, from a newer release; this one reads up to ${BACKUP_FORMAT}`,
    );
  }
  if (typeof created !== "string" || typeof version !== "string" || !isFields(configuration)) {
    throw damaged("its first line is incomplete");
  }
  if (!ACCESS.is({ ...fields })) throw damaged("its tokens are invalid");
  const config = configOf({ content: configuration });
  if (!config.ok) throw damaged(`its configuration is invalid (${problemsText(config.failure)})`);
  return { head: { ...fields, quartet_backup, created, version, configuration }, config: config.value };
}

function entryIn(fields: unknown, keyspace: string): BackupEntry | undefined {
  if (!isFields(fields) || fields.keyspace !== keyspace) return undefined;
  const values = parseValues(fields);
  const key = fields.key as BackupEntry["key"];
  const { written_ms } = fields;
  return values && (typeof written_ms === "number" ? { key, values, written_ms } : { key, values });
}

/** Yields the lines of a backup in batches. The file may be compressed with gzip, or plain text. */
async function* backupLines(file: Deno.FsFile, onRead?: (bytes: number) => void): AsyncGenerator<string[]> {
  let bytes = 0;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of readChunks(file)) {
      bytes += chunk.length;
      onRead?.(bytes);
      yield chunk;
    }
  }
  const [first] = await Array.fromAsync(readChunks(file, 2));
  const isPacked = first?.[0] === 0x1f && first[1] === 0x8b;
  yield* linesOf(
    decoded(isPacked ? unpacked(chunks()) : chunks(), "utf-8", "; this is no backup, or it is damaged"),
  );
}

/** The system has failed to read the file, which says nothing about its content. */
class ReadError extends InputError {}

function isOfContent(error: unknown): boolean {
  return error instanceof InputError && !(error instanceof ReadError);
}

async function* readChunks(file: Deno.FsFile, end?: number): AsyncGenerator<Uint8Array> {
  try {
    yield* chunksOf(file, 0, end);
  } catch (cause) {
    throw new ReadError(`cannot be read: ${reasonOf(cause)}`);
  }
}

async function* unpacked(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const source = Readable.from(chunks, { highWaterMark: 1 });
  // The callback can ignore errors, because the iteration below throws them too.
  const gunzip = pipeline(source, createGunzip({ chunkSize: 64 * 1024 }), () => {});
  try {
    yield* gunzip;
  } catch (cause) {
    if (cause instanceof ReadError) throw cause;
    throw damaged(cause instanceof Error ? cause.message : String(cause));
  } finally {
    // Wait until the source has stopped. Otherwise it could still read the file after the caller has closed it.
    if (!source.closed) await new Promise((resolve) => source.destroy().once("close", resolve));
  }
}

function damaged(why: string): InputError {
  return new InputError(`this backup is damaged or incomplete: ${why}; use another copy`);
}

function changed(): InputError {
  return new InputError("the file has changed since it was verified");
}
