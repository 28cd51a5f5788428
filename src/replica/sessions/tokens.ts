/**
 * Session and context tokens: parses the tokens of a request and creates the tokens of its answer.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Receipt } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import {
  cutContext,
  cutSession,
  encodeContext,
  encodeSession,
  parseContext,
  parseSession,
  type Session,
} from "../../protocol/tokens.ts";
import type { Versions } from "../../versions/resolve.ts";
import { type Stamp, wallMsOf } from "../../versions/stamp.ts";
import { contextOf, covers, type Vector, type Version } from "../../versions/version.ts";

/** The parsed tokens of a request. */
export interface CausalTokens {
  readonly session?: Session;
  readonly context?: Vector;
}

/** Adds versions that a client has written or read to the vector of its session. */
export type AddSeen = (vector: Vector, versions: Versions) => Vector;

/** The tokens of an answer. */
export type CausalAnswer = Pick<Receipt, "session" | "context">;

/** The parsed form of a request without tokens, whose answer has no tokens either. */
export const WITHOUT_TOKENS: CausalTokens = {};

/**
 * The parsed form of a request without tokens in a keyspace with siblings. The answer still includes a
 * context token for the next write.
 */
export const BLIND: CausalTokens = {};
const NO_TOKENS: CausalAnswer = {};

/** Parses the tokens of a request. `stampMax` is the greatest allowed stamp. */
export function parseTokens(
  tokens: { readonly session?: string; readonly context?: string; readonly key: WireKey },
  keyspace: string,
  stampMax: Stamp,
): Result<CausalTokens, Failure> {
  const session = tokens.session === undefined ? undefined : parseSession(tokens.session);
  if (tokens.session !== undefined && session === undefined) {
    return fail(strange("session", "a session", 'or "" to start a session'));
  }
  const context = tokens.context === undefined
    ? undefined
    : parseContext(tokens.context, keyspace, tokens.key);
  if (tokens.context !== undefined && context === undefined) {
    return fail(strange("context", "a context of this key", "or leave it out"));
  }
  const causal = { ...(session && { session }), ...(context && { context }) };
  if (greatestOf(causal) <= stampMax) return ok(withExpiryUntil(causal, wallMsOf(stampMax)));
  return fail({
    code: "malformed_request",
    message: `a token has stamp ${greatestOf(causal)}; at most ${stampMax} is allowed now; ` +
      "send the token of an answer unchanged",
  });
}

/**
 * Caps the session's `expiredMs` at `latestMs`. A token contains a later time only if the clock of a replica
 * was wrong or a client has modified the token.
 */
function withExpiryUntil(causal: CausalTokens, latestMs: number): CausalTokens {
  const { session } = causal;
  if (session?.expiredMs === undefined || session.expiredMs <= latestMs) return causal;
  return { ...causal, session: { ...session, expiredMs: latestMs } };
}

/** The greatest stamp in the tokens; a new write must get a greater stamp. */
export function greatestOf({ session, context }: CausalTokens): Stamp {
  return Math.max(session?.stamp ?? 0, ...Object.values(context ?? {}));
}

/**
 * The field `deps` of a new version: the vector of the writer's session. The field is never used to
 * resolve conflicts (HAZARD H11).
 */
export function depsOf({ session }: CausalTokens): Pick<Version, "deps"> {
  return session === undefined || Object.keys(session.vector).length === 0 ? {} : { deps: session.vector };
}

/**
 * The tokens for the answer to a put or delete. `beside` lists the siblings of the new version on the
 * coordinator's disk.
 */
export function afterWrite(
  causal: CausalTokens,
  keyspace: string,
  key: WireKey,
  { version, beside, addSeen }: {
    readonly version: Version;
    readonly beside: Versions;
    readonly addSeen: AddSeen;
  },
): CausalAnswer {
  if (causal === WITHOUT_TOKENS) return NO_TOKENS;
  // Add the new version to the context only if that is safe. A context entry covers all versions of an origin
  // up to its stamp, so it could also cover versions that the client has not seen, and the client's next
  // write would replace them. Such a version is either a sibling with the same origin, or a version of that
  // origin that the writer of a sibling had seen but this client had not.
  const isAlone = beside.every(({ origin, seen }) =>
    origin !== version.origin && isSeenBy(version, seen?.[version.origin])
  );
  if (!isAlone) mark("causality: written version left out of the context");
  const named = isAlone ? contextOf([version]) : version.seen ?? {};
  return answerOf(causal, keyspace, key, { versions: [version], named, stamp: version.stamp, addSeen });
}

/** Whether the writer of a version had seen all versions of the same origin up to this stamp. */
function isSeenBy({ origin, seen }: Version, stamp: Stamp | undefined): boolean {
  return stamp === undefined || covers(seen, origin, stamp);
}

/**
 * The tokens for the answer to a get. The session's stamp increases even if nothing new was read, so that later tokens
 * of a session are greater as strings (`protocol/tokens.ts`).
 */
export function afterRead(
  causal: CausalTokens,
  keyspace: string,
  key: WireKey,
  versions: Versions,
  addSeen: AddSeen,
): CausalAnswer {
  if (causal === WITHOUT_TOKENS) return NO_TOKENS;
  const stamp = Math.max(greatestOf(causal), ...versions.map((version) => version.stamp)) + 1;
  return answerOf(causal, keyspace, key, { versions, named: contextOf(versions), stamp, addSeen });
}

function answerOf(
  { session }: CausalTokens,
  keyspace: string,
  key: WireKey,
  { versions, named, stamp, addSeen }: {
    readonly versions: Versions;
    readonly named: Vector;
    readonly stamp: Stamp;
    readonly addSeen: AddSeen;
  },
): CausalAnswer {
  const context = encodeContext(keyspace, key, cut(named, cutContext));
  if (session === undefined) return { context };
  const vector = addSeen(session.vector, versions);
  const expired = expiredMsOf(session, versions);
  return {
    context,
    session: encodeSession({ ...session, stamp, vector: cut(vector, cutSession), ...expired }),
  };
}

/** The latest expiry time among all expired values that the session has read, including `versions`. */
function expiredMsOf({ expiredMs = 0 }: Session, versions: Versions): Pick<Session, "expiredMs"> {
  let latestMs = expiredMs;
  for (const { value, expires } of versions) {
    if (value === undefined && expires !== undefined && expires > latestMs) latestMs = expires;
  }
  return latestMs === 0 ? {} : { expiredMs: latestMs };
}

/** Shortens a vector to fit into a token. */
function cut(vector: Vector, shorten: (vector: Vector) => Vector): Vector {
  const kept = shorten(vector);
  if (kept !== vector) mark("causality: token cut to the latest entries");
  return kept;
}

function strange(field: string, expected: string, otherwise: string): Failure {
  const message = `"${field}" is not ${expected}; send the "${field}" of an answer unchanged, ${otherwise}`;
  return { code: "malformed_request", message };
}
