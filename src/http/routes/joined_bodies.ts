/**
 * Splits the reply to joined requests into the bodies that they would get alone. The receipts differ only in their
 * versions, so the rest is encoded once.
 * @module
 */
import { ok } from "../../base/failure.ts";
import type { PutAnswer, Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import { type VersionName, versionName } from "../../protocol/version_name.ts";
import { missingKey } from "../../replica/core/failures.ts";
import { errorResponse } from "../server/exchange.ts";
import { replyResponse } from "./key_request.ts";

/** The body of each put that has shared this reply. */
export function putBodies(answers: readonly PutAnswer[]): string[] {
  let last: Receipt | undefined;
  let lastBody = "";
  let withVersion: ((version: VersionName) => string) | undefined;
  return answers.map((answer) => {
    if (typeof answer !== "number") {
      last = answer.ok && answer.value.kind === "written" ? answer.value.receipt : undefined;
      lastBody = replyResponse(answer).body;
      withVersion = undefined;
      return lastBody;
    }
    const { stamp, origin, expires_ms: expires } = last!.version!;
    if (answer === stamp) return lastBody;
    withVersion ??= receiptEncoder(last!);
    return `{${withVersion(versionName({ stamp: answer, origin, expires }))}`;
  });
}

/**
 * The bodies of the first gets that have shared this reply; the values of the others did not fit into it.
 */
export function getBodies(
  { values, versions }: Extract<Reply, { kind: "values" }>,
  { gets, receipt, respond }: {
    readonly gets: readonly KeyRequest[];
    readonly receipt: Receipt;
    /** Undefined for the usual form of values, which has a faster path. */
    readonly respond: typeof replyResponse | undefined;
  },
): string[] {
  const withVersion = receiptEncoder(receipt);
  const bodies: string[] = [];
  for (let at = 0; at < values.length; at++) {
    const value = values[at];
    const version = versions![at]!;
    if (value === null) bodies.push(errorResponse(missingKey(gets[at]!.key, receipt)).body);
    else if (typeof value !== "string") break;
    else if (respond === undefined) bodies.push(`{"value":${JSON.stringify(value)},${withVersion(version)}`);
    else bodies.push(respond(ok({ kind: "value", value, receipt: { ...receipt, version } })).body);
  }
  return bodies;
}

/** Returns a function that encodes the receipt with another version, and without its opening brace. */
function receiptEncoder(receipt: Receipt): (version: VersionName) => string {
  const [before, after] = JSON.stringify({ ...receipt, version: 0 }).slice(1).split('"version":0');
  return ({ stamp, origin, wall_ms, expires_ms }) => {
    const expiry = expires_ms === undefined ? "" : `,"expires_ms":${expires_ms}`;
    return `${before}"version":{"stamp":${stamp},"origin":"${origin}","wall_ms":${wall_ms}${expiry}}${after}`;
  };
}
