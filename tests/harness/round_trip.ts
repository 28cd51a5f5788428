/** Passes messages through the codec. @module */
import type { Message } from "../../src/messages/envelope.ts";
import { carryLine, encodeMessage } from "../../src/transport/codec/message.ts";
import { joinMessages } from "../../src/transport/codec/ndjson.ts";

/** Encodes messages and parses them as their receiver would. */
export function roundTripMessages(messages: readonly Message[], lineBytesMax: number): readonly Message[] {
  return carryLine(joinMessages(messages.map(encodeMessage), lineBytesMax), lineBytesMax, messages.length);
}
