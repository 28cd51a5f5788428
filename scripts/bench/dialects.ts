/** Defines the measured operations, and their requests and answers as ASCII text. @module */
import type { Level } from "../../src/protocol/level.ts";

/** One kind of load. On average, `mix` sends nine gets at ONE for each put at TWO. */
export interface Operation {
  readonly op: "put" | "get" | "mix";
  /** The consistency level. Without a level, the operation is linearizable. */
  readonly level: Level | undefined;
}

/** An operation with a number of clients and a value size. */
export interface Run extends Operation {
  readonly clientCount: number;
  readonly valueBytes: number;
}

/** A complete answer. `end` is the index of the first character after the answer. */
export interface Answer {
  readonly end: number;
  /** The index of the client on its connection; undefined for a line without an id, such as a hello. */
  readonly client: number | undefined;
  readonly error: string | undefined;
}

/** A stateless wire format. */
export interface Dialect {
  put(key: string, value: string, client: number): string;
  get(key: string, client: number): string;
  /**
   * Parses the answer at index `begin`; undefined if the answer is incomplete. `isPut` tells whether the last
   * request was a put.
   */
  readAnswer(text: string, begin: number, isPut: boolean): Answer | undefined;
}

/** The keyspace in which every replica stores every key. */
export const KEYSPACE = "bench";
/** The strong keyspace, used by operations that have no consistency level. */
export const LEDGER = "ledger";

/** The beginning of a successful answer from a replica. */
const SUCCESS = /\{"id":(\d+),"ok":true/y;

/**
 * The number of Redis replicas that a put waits for, by consistency level. Redis then stores the value on at
 * least as many disks as quartet does.
 */
const WAIT_COUNTS: Readonly<Record<string, number>> = { ONE: 0, TWO: 1, THREE: 2, QUORUM: 1 };

/** The name of an operation, such as `put-TWO`, `mix`, or `put` for a put without a level. */
export function operationName({ op, level }: Operation): string {
  return op === "mix" || level === undefined ? op : `${op}-${level}`;
}

/** Formats a key number as a key, such as `k0000042`. All stores use the same keys. */
export function keyName(key: number): string {
  return `k${String(key).padStart(7, "0")}`;
}

/** The wire protocol of quartet: lines of JSON. An answer has the `id` of its request. */
export function quartetDialect({ op, level }: Operation): Dialect {
  const begin = (name: string, level?: Level): string =>
    `{"op":"${name}","keyspace":"${level ? KEYSPACE : LEDGER}",${level ? `"level":"${level}",` : ""}"key":"`;
  const [put, get] = [begin("put", op === "mix" ? "TWO" : level), begin("get", level)];
  return {
    put: (key, value, client) => `${put}${key}","value":"${value}","id":${client}}\n`,
    get: (key, client) => `${get}${key}","id":${client}}\n`,
    readAnswer: (text, begin) => {
      const end = text.indexOf("\n", begin) + 1;
      if (end === 0) return undefined;
      SUCCESS.lastIndex = begin;
      const success = SUCCESS.exec(text);
      if (success !== null) return { end, client: Number(success[1]), error: undefined };
      const { hello, id: client, ok, error, message } = JSON.parse(text.slice(begin, end));
      return { end, client, error: hello || ok ? undefined : `${error}: ${message}` };
    },
  };
}

/**
 * The protocol of Redis (RESP 2). A put is SET. A put that waits for replicas also sends `WAIT n 0`.
 * Requires: each connection has only one client, because answers have no id.
 */
export function redisDialect({ op, level }: Operation): Dialect {
  const command = (...words: string[]): string =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
  const waitCount = WAIT_COUNTS[op === "mix" ? "TWO" : level ?? ""] ?? 0;
  const wait = waitCount === 0 ? "" : command("WAIT", String(waitCount), "0");
  // In both patterns, the first alternative matches a success, and the capture group matches any other
  // complete answer.
  const putAnswer = waitCount === 0
    ? /\+OK\r\n|(.*)\r\n/y
    : new RegExp(`\\+OK\r\n:[${waitCount}-9]\r\n|(.*\r\n.*)\r\n`, "y");
  const getAnswer = /\$\d+\r\n.*\r\n|(\$-1|[^$].*)\r\n/y;
  return {
    put: (key, value) => command("SET", key, value) + wait,
    get: (key) => command("GET", key),
    readAnswer: (text, begin, isPut) => {
      const pattern = isPut ? putAnswer : getAnswer;
      pattern.lastIndex = begin;
      const answer = pattern.exec(text);
      if (answer === null) return undefined;
      const error = answer[1] && `Redis answered ${answer[1].replace("\r\n", " ")}`;
      return { end: pattern.lastIndex, client: 0, error };
    },
  };
}
