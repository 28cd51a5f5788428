/**
 * Tracks the causal contexts of clients. A context tells a write which versions its client has seen.
 * @module
 */
import type { Result } from "../../base/failure.ts";
import { type HistoryVersion, type Operation, touchedVersions } from "../../checker/history/history.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import { parseContext } from "../../protocol/tokens.ts";
import { covers } from "../../versions/version.ts";
import type { KeyRequest } from "./record.ts";
import { receiptOf } from "./session.ts";

/** The context of an answer, as a token and as the versions that the token covers. */
interface Known {
  readonly token: string;
  readonly versions: readonly HistoryVersion[];
}

/** A request, and the versions that its context covers. */
export interface Named {
  readonly request: KeyRequest;
  readonly context: readonly HistoryVersion[];
}

/** The contexts of one client, by key. */
export class ClientContexts {
  readonly #known = new Map<string, Known>();

  /** Adds the known context to a put or delete, unless `isBlind` is set. */
  name(request: KeyRequest, { isBlind }: { readonly isBlind: boolean }): Named {
    const known = isBlind || request.op === "get" ? undefined : this.#known.get(placeOf(request));
    if (known === undefined) return { request, context: [] };
    return { request: { ...request, context: known.token }, context: known.versions };
  }

  /** Remembers the context of a successful answer. */
  onAnswer({ request, context }: Named, operation: Operation, result: Result<Reply, Failure>): void {
    const token = receiptOf(result).context;
    if (operation.outcome !== "ok" || token === undefined) return;
    const versions = request.op === "get"
      ? touchedVersions(operation)
      : afterWrite(context, operation, request, token);
    this.#known.set(placeOf(request), {
      token,
      versions: versions.map(({ stamp, origin }) => ({ stamp, origin })),
    });
  }
}

/**
 * The versions that the context token in the answer to a write covers: those that the write's own context named, and
 * the written version. The replica leaves the written version out of the token if the token would then also cover
 * versions that the client has not seen.
 */
function afterWrite(
  named: readonly HistoryVersion[],
  { version }: Operation,
  { keyspace, key }: KeyRequest,
  token: string,
): readonly HistoryVersion[] {
  const vector = parseContext(token, keyspace, key);
  return version && covers(vector, version.origin, version.stamp) ? [...named, version] : named;
}

function placeOf({ keyspace, key }: KeyRequest): string {
  return `${keyspace} ${key}`;
}
