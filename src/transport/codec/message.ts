/**
 * Encodes and parses messages between replicas, with one JSON array of messages per line. The codec runs for
 * every write on every replica of the key, and is therefore hand-written.
 *
 * Wire format: only append. Most unknown fields are ignored, and messages that cannot be parsed are skipped.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { encodeText } from "../../base/bytes.ts";
import type { ConfigurationReport, Heartbeat, Lives, Start } from "../../membership/messages.ts";
import { isErrorCode } from "../../protocol/error_codes.ts";
import { PAGE_COUNT_MAX, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { TOKEN_ORIGINS_MAX } from "../../protocol/tokens.ts";
import type { Arrival, Message } from "../../replica/core/envelope.ts";
import { isKnown, isQuestion, isVoterAnswer } from "../../replica/messages/configuration.ts";
import type { FilledMessage } from "../../replica/messages/copies.ts";
import { isStamp } from "../../versions/stamp.ts";
import { isDependence, parseVector } from "../../versions/version.ts";
import { parseAntiEntropy } from "./anti_entropy.ts";
import { parseCollection } from "./collection.ts";
import { parseEntries, parseVersions } from "./entry.ts";
import {
  type Fields,
  flag,
  isCount,
  isEpoch,
  isFields,
  isName,
  isNameList,
  isOptional,
  isString,
  isWireKey,
  parseJson,
  present,
} from "./fields.ts";
import { encodeForwarded, parseForward, parseForwarded } from "./forward.ts";
import { parseGroupMessage } from "./group.ts";
import { BYTES_PER_CHAR_MAX, joinMessages, type Line, LineSplitter } from "./ndjson.ts";
import { parseScanMessage, parseScannedMessage } from "./page.ts";
import { encodeWrite, parseWrite, parseWritten } from "./write.ts";

/** Maximum length of `known_epochs` in a heartbeat. */
const EPOCH_COUNT_MAX = 1024;

/** The messages of one line, and the number of messages skipped because this version cannot parse them. */
export interface ParsedMessages {
  readonly messages: readonly Arrival[];
  readonly skippedCount: number;
}

/** Encodes one message as JSON. The result can be reused for all recipients. */
export function encodeMessage(message: Message): string {
  if (message.type === "write") return encodeWrite(message);
  if (message.type === "forwarded") return encodeForwarded(message);
  return JSON.stringify(message);
}

/** Encodes a message with its heartbeat. They are two messages if the first is long, so that each fits into a line. */
export function encodeCarrying(message: Message, heartbeat: Heartbeat): string[] {
  const [encoded, carried] = [encodeMessage(message), JSON.stringify(heartbeat)];
  if (encoded.length + carried.length > SMALL_VALUE_BYTES) return [carried, encoded];
  return [`${encoded.slice(0, -1)},"heartbeat":${carried}}`];
}

/** Whether a line with only this message is at most `lineBytesMax` bytes long. */
export function fitsLine(encoded: string, lineBytesMax: number): boolean {
  return (encoded.length + 2) * BYTES_PER_CHAR_MAX <= lineBytesMax ||
    encodeText(encoded).length + 2 <= lineBytesMax;
}

/** Parses the messages of a line from a peer; undefined if the line is not an array of objects. */
export function parseMessageLine(line: Line): ParsedMessages | undefined {
  const input = line === null ? undefined : parseJson(line);
  if (!Array.isArray(input)) return undefined;
  const messages: Arrival[] = [];
  let skippedCount = 0;
  for (let i = 0; i < input.length; i++) {
    const item = input[i];
    if (!isFields(item)) return undefined;
    const message = parseMessage(item);
    const heartbeat = isFields(item.heartbeat) ? parseHeartbeat("heartbeat_ack", item.heartbeat) : undefined;
    if (message === undefined) skippedCount++;
    else messages.push(heartbeat === undefined ? message : { ...message, heartbeat });
  }
  return { messages, skippedCount };
}

/** Encodes messages and parses them as their receiver would. For tests. */
export function roundTripMessages(messages: readonly Message[], lineBytesMax: number): readonly Message[] {
  return carryLine(joinMessages(messages.map(encodeMessage), lineBytesMax), lineBytesMax, messages.length);
}

/** One ASCII line with its newline. */
const ASCII_LINE = /^[\x20-\x7e]*\n$/;

/**
 * Parses lines as their receiver would, and asserts that the lines contain `count` messages. Used by the
 * simulator and tests.
 */
export function carryLine(line: string, lineBytesMax: number, count: number): readonly Message[] {
  // An ASCII line is not converted to bytes and back. Why: the conversion takes a third of the time.
  const isItsBytes = line.length <= lineBytesMax && ASCII_LINE.test(line);
  const carried = isItsBytes
    ? parseMessageLine(line.slice(0, -1))?.messages ?? []
    : new LineSplitter(lineBytesMax).feed(encodeText(line)).lines
      .flatMap((text) => parseMessageLine(text)?.messages ?? []);
  assert(carried.length === count, () => `the codec lost a message: ${line.slice(0, 200)}`);
  return carried;
}

/** Parses a message from untrusted JSON; undefined if the message is malformed. */
export function parseMessage(input: unknown): Message | undefined {
  if (!isFields(input)) return undefined;
  if (input.type === "heartbeat" || input.type === "heartbeat_ack") return parseHeartbeat(input.type, input);
  if (input.type === "group") return parseGroupMessage(input);
  const round = input.round;
  if (!isCount(round)) return undefined;
  switch (input.type) {
    case "write":
      return parseWrite(round, input);
    case "written":
      return parseWritten(round, input);
    case "refused": {
      const { code, message } = input;
      if (!isErrorCode(code) || typeof message !== "string") return undefined;
      return { type: "refused", round, code, message };
    }
    case "read": {
      const { keyspace, key } = input;
      if (!isName(keyspace) || !isWireKey(key)) return undefined;
      if (input.vector === undefined) return { type: "read", round, keyspace, key };
      const vector = parseVector(input.vector, isDependence);
      return vector && { type: "read", round, keyspace, key, vector };
    }
    case "answer": {
      const versions = parseVersions(input.versions);
      if (versions === undefined || !isOptional(input.floor, isStamp)) return undefined;
      if (!isOptional(input.covered, isIndexes)) return undefined;
      return present({
        type: "answer",
        round,
        versions,
        recovering: flag(input.recovering),
        covered: input.covered,
        floor: input.floor,
      });
    }
    case "fill": {
      const { keyspace, after } = input;
      if (!isName(keyspace) || !isOptional(after, isWireKey)) return undefined;
      return present({ type: "fill", round, keyspace, after });
    }
    case "filled":
      return parseFilled(round, input);
    case "vote": {
      const { chosen, question } = input;
      if (!isKnown(chosen) || !isOptional(question, isQuestion) || question?.kind === "learn") {
        return undefined;
      }
      return present({ type: "vote", round, chosen, question });
    }
    case "voted":
      return isVoterAnswer(input.answer) ? { type: "voted", round, answer: input.answer } : undefined;
    case "forward":
      return parseForward(round, input);
    case "forwarded":
      return parseForwarded(round, input);
    case "scan":
      return parseScanMessage(round, input);
    case "scanned":
      return parseScannedMessage(round, input);
    default:
      return parseAntiEntropy(round, input);
  }
}

function parseHeartbeat(type: Heartbeat["type"], input: Fields): Heartbeat | undefined {
  const { epoch, known_epochs, wall_ms, recovering } = input;
  if (!isEpoch(epoch) || !Number.isFinite(wall_ms) || typeof recovering !== "boolean") return undefined;
  if (!Array.isArray(known_epochs) || known_epochs.length > EPOCH_COUNT_MAX) return undefined;
  if (!known_epochs.every(isEpoch)) return undefined;
  const { complete, run } = input;
  if (!isOptional(complete, isComplete) || !isOptional(run, isStamp)) return undefined;
  const collection = input.collection === undefined ? undefined : parseCollection(input.collection);
  if (input.collection !== undefined && collection === undefined) return undefined;
  const { lives, unreached, reached } = input;
  if (!isOptional(lives, isLives)) return undefined;
  if (!isOptional(unreached, isNameList) || !isOptional(reached, isNameList)) return undefined;
  const { start, known_start, checked, reason, configuration } = input;
  if (!isOptional(configuration, isConfigurationReport)) return undefined;
  if (!isOptional(start, isStart) || !isOptional(known_start, isStart)) return undefined;
  if (!isOptional(checked, isCount) || !isOptional(reason, isString)) return undefined;
  return present({
    type,
    epoch,
    known_epochs,
    start,
    known_start,
    checked,
    reason,
    configuration,
    wall_ms: wall_ms as number,
    recovering,
    settled: flag(input.settled),
    complete,
    run,
    collection,
    lives,
    times: Array.isArray(input.times) && input.times.every(Number.isFinite) ? input.times : undefined,
    unreached,
    reached,
  });
}

function isConfigurationReport(value: unknown): value is ConfigurationReport {
  return isFields(value) && isCount(value.number) && isCount(value.running) &&
    isOptional(value.settled, isCount) &&
    [value.identity, value.waits, value.edit, value.wish].every((text) => isOptional(text, isString)) &&
    isOptional(value.orphan, isFields) &&
    [value.drained, value.no_tls, value.abstains].every((each) => each === undefined || each === true) &&
    isOptional(value.entry_bytes, isCount) && isOptional(value.keeps, isNameList) &&
    (value.groups === undefined || isFields(value.groups) && Object.values(value.groups).every(isGroupName));
}

function isGroupName(value: unknown): boolean {
  return Array.isArray(value) && isString(value[0]) && isCount(value[1]);
}

function isLives(value: unknown): value is Lives {
  if (!isFields(value) || !isNameList(value.ids)) return false;
  const { length } = value.ids;
  return [value.counts, value.ages].every((list) =>
    Array.isArray(list) && list.length === length && list.every(isCount)
  );
}

function isIndexes(value: unknown): value is readonly number[] {
  return Array.isArray(value) && value.length <= TOKEN_ORIGINS_MAX && value.every(isCount);
}

function isStart(value: unknown): value is Start {
  return isFields(value) && isEpoch(value.epoch) && isCount(value.number) && isCount(value.token) &&
    isCount(value.ceiling);
}

function isComplete(value: unknown): value is NonNullable<Heartbeat["complete"]> {
  return isFields(value) && isEpoch(value.epoch) && isCount(value.after) &&
    isCount(value.until);
}

function parseFilled(round: number, input: Fields): FilledMessage | undefined {
  const { more } = input;
  const entries = parseEntries(input.entries, PAGE_COUNT_MAX);
  if (entries === undefined || typeof more !== "boolean") return undefined;
  return present({
    type: "filled",
    round,
    entries,
    more,
    unknown: flag(input.unknown),
    whole: flag(input.whole),
    outdated: flag(input.outdated),
    own: flag(input.own),
  });
}
