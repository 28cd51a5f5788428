/**
 * Parses the reply lines that a client receives.
 *
 * Most answers to puts, deletes and gets differ from the previous answer only in the id, the value and the version, so
 * only these parts are parsed. The rest of the receipt (the fields that say which replicas have answered) is reused.
 * Why: calling `JSON.parse` on every line would take a third of a client's CPU time.
 * @module
 */
import { ok } from "../../base/failure.ts";
import type { Receipt } from "../../protocol/reply.ts";
import { parseJson } from "../../protocol/fields.ts";
import type { Line } from "./ndjson.ts";
import { decodeReply, type ParsedReply } from "./reply.ts";

/**
 * A receipt that was parsed in full, and its JSON text from `coordinator` up to `version`. A later answer with the same
 * text reuses the receipt's fields. Each answer gets its own copies of the lists, because a caller may modify them.
 */
interface Head {
  readonly text: string;
  readonly receipt: Receipt;
}

const BEGIN = /\{"id":(\d{1,15}),"ok":true,/y;
/** Matches the end of an answer that has no field after `version`, except perhaps `created`. */
const END =
  /,"version":\{"stamp":(\d{1,16}),"origin":"([^"\\]+)","wall_ms":(\d{1,16})\}(,"created":true)?\}$/y;
const VALUE = '"value":"';
// These delimiters cannot occur inside a JSON string, where their quotes would be escaped.
const AFTER_VALUE = '","coordinator":';
const AFTER_HEAD = ',"version":{';

/** Maximum number of strings in the cache `#origins`. */
const ORIGINS_MAX = 64;

/** Reads the replies of one connection. */
export class ReplyReader {
  #head: Head | undefined;
  /**
   * The `origin` strings of recent versions, each of which names the replica that wrote the version. They are cached so
   * that `copyOf` need not copy the same string for every answer.
   */
  readonly #origins = new Map<string, string>();

  /** Parses the reply in a line; undefined if the line is malformed. */
  read(line: Line): ParsedReply | undefined {
    if (line === null) return undefined;
    return this.#readUsual(line) ?? this.#parse(line);
  }

  /** The fast path for an answer whose receipt starts like the previous one. Returns undefined otherwise. */
  #readUsual(line: string): ParsedReply | undefined {
    const head = this.#head;
    BEGIN.lastIndex = 0;
    const begin = head && BEGIN.exec(line);
    if (!begin) return undefined;
    let at = BEGIN.lastIndex;
    let value: unknown;
    if (line.startsWith(VALUE, at)) {
      const from = at + VALUE.length - 1;
      const to = line.indexOf(AFTER_VALUE, from);
      value = to < from ? undefined : parseJson(line.slice(from, to + 1));
      if (typeof value !== "string") return undefined;
      at = to + 2;
    }
    if (!line.startsWith(head.text, at)) return undefined;
    END.lastIndex = at + head.text.length;
    const end = END.exec(line);
    if (end === null) return undefined;
    const { coordinator, keyspace, level, required, copies, acked, owed, owed_down, repaired } = head.receipt;
    const receipt: Receipt = {
      coordinator,
      keyspace,
      level,
      required,
      copies,
      acked: [...acked],
      owed: [...owed],
      repaired: [...repaired],
      version: { stamp: Number(end[1]), origin: this.#originOf(end[2]!), wall_ms: Number(end[3]) },
      ...(end[4] && { created: true }),
      ...(owed_down && { owed_down: [...owed_down] }),
    };
    const isWritten = value === undefined;
    return {
      id: Number(begin[1]),
      result: ok(
        isWritten ? { kind: "written", receipt } : { kind: "value", value: value as string, receipt },
      ),
    };
  }

  /**
   * Returns a copy of `text`, the `origin` of a version, from the cache. Adds the copy to the cache if it is missing.
   */
  #originOf(text: string): string {
    let origin = this.#origins.get(text);
    if (origin === undefined) {
      origin = copyOf(text);
      if (this.#origins.size >= ORIGINS_MAX) this.#origins.clear();
      this.#origins.set(origin, origin);
    }
    return origin;
  }

  #parse(line: string): ParsedReply | undefined {
    const reply = decodeReply(parseJson(line));
    const receipt = reply?.result.ok && "receipt" in reply.result.value
      ? reply.result.value.receipt
      : undefined;
    if (receipt !== undefined) {
      const from = line.indexOf('"coordinator":');
      const to = line.indexOf(AFTER_HEAD, from);
      const { acked, owed, owed_down, repaired } = receipt;
      const own = {
        ...receipt,
        acked: [...acked],
        owed: [...owed],
        owed_down: owed_down?.slice(),
        repaired: [...repaired],
      };
      if (to > 0) this.#head = { text: copyOf(line.slice(from, to)), receipt: own };
    }
    return reply;
  }
}

/**
 * Copies a substring. Why: in V8 a substring can keep its parent string in memory, and here the parent holds
 * all lines that arrived together. Strings that `JSON.parse` returns are already copies.
 */
function copyOf(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
