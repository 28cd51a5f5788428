/**
 * Reads lines with replies.
 *
 * Most answers to puts, deletes and gets differ from the previous answer only in the id, the value and the
 * version. Then only these parts are parsed. Why: `JSON.parse` of every line would take a third of the CPU
 * time of a client.
 * @module
 */
import { ok } from "../../base/failure.ts";
import type { Receipt } from "../../protocol/reply.ts";
import { parseJson } from "./fields.ts";
import type { Line } from "./ndjson.ts";
import { decodeReply, type ParsedReply } from "./reply.ts";

/**
 * The text of a receipt before its version, and the decoded receipt. Callers get copies of its lists, because
 * they may change them.
 */
interface Head {
  readonly text: string;
  readonly receipt: Receipt;
}

const BEGIN = /\{"id":(\d{1,15}),"ok":true,/y;
/** The end of an answer without rare fields except `created`. */
const END =
  /,"version":\{"stamp":(\d{1,16}),"origin":"([^"\\]+)","wall_ms":(\d{1,16})\}(,"created":true)?\}$/y;
const VALUE = '"value":"';
// Inside a text these quotes would be escaped.
const AFTER_VALUE = '","coordinator":';
const AFTER_HEAD = ',"version":{';

/** Maximum number of origins that a reader keeps. */
const ORIGINS_MAX = 64;

/** Reads the replies of one connection. */
export class ReplyReader {
  #head: Head | undefined;
  /** Copies of the origins in recent answers. */
  readonly #origins = new Map<string, string>();

  /** The reply in a line; undefined if the line is malformed. */
  read(line: Line): ParsedReply | undefined {
    if (line === null) return undefined;
    return this.#readUsual(line) ?? this.#parse(line);
  }

  /** Reads an answer whose head equals that of the last answer. Undefined if the line has another form. */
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
    const { coordinator, keyspace, level, required, copies, acked, owed, repaired } = head.receipt;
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
    };
    const isWritten = value === undefined;
    return {
      id: Number(begin[1]),
      result: ok(
        isWritten ? { kind: "written", receipt } : { kind: "value", value: value as string, receipt },
      ),
    };
  }

  /** A kept copy of an origin. */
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
      const { acked, owed, repaired } = receipt;
      const own = { ...receipt, acked: [...acked], owed: [...owed], repaired: [...repaired] };
      if (to > 0) this.#head = { text: copyOf(line.slice(from, to)), receipt: own };
    }
    return reply;
  }
}

/**
 * A copy of a part of a line. Why: in V8 a part of a text can keep the whole text in memory, here all lines
 * that arrived together. `JSON.parse` makes copies too.
 */
function copyOf(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
