/**
 * Checks whether a request is allowed, based on its `Host` and `Origin` headers and the cluster secret.
 * @module
 */
import { createHash, timingSafeEqual } from "node:crypto";
import { bytesOf, type ByteString, encodeText } from "../base/bytes.ts";
import { type ClusterConfig, isLoopback, type Place } from "../config/cluster.ts";
import { errorResponse, type HttpRequest, type HttpResponse, malformed } from "./server/exchange.ts";

/** The HTTP access checks of one replica. */
export class Access {
  readonly #secretHash: Uint8Array | undefined;
  /** Host names allowed besides loopback and wildcard addresses; undefined if any name is allowed. */
  readonly #hosts: ReadonlySet<string> | undefined;

  /** `place`: the address that the replica listens on for HTTP. */
  constructor({ secret, members }: ClusterConfig, selfId: string, place: Place) {
    this.#secretHash = secret === undefined ? undefined : hashOf(encodeText(secret));
    const named = members.find(({ id }) => id === selfId)?.httpHosts ?? [];
    this.#hosts = isLoopback(place.host) ? new Set([place.host.toLowerCase(), ...named]) : undefined;
  }

  /**
   * Returns an error if this replica listens on a loopback address and the request's `Host` is not allowed.
   *
   * Why: in a DNS rebinding attack, a web page points its own host name at the loopback address, and the
   * browser then lets the page read the responses.
   */
  hostProblem({ headers }: Pick<HttpRequest, "headers">): HttpResponse | undefined {
    const host = headers.get("host");
    if (this.#hosts === undefined || host === undefined || isOwnName(host, this.#hosts)) return undefined;
    return malformed(
      `the header Host is ${JSON.stringify(host.slice(0, 80))}; this replica listens on loopback; allowed: ` +
        "localhost, loopback addresses, and the names in its http_hosts",
    );
  }

  /**
   * Returns an error for a cross-origin POST. Only POST is checked. Why: before a cross-origin PUT or DELETE,
   * a browser sends a preflight request (OPTIONS), which this API rejects.
   */
  originProblem({ method, headers }: Pick<HttpRequest, "method" | "headers">): HttpResponse | undefined {
    const origin = headers.get("origin");
    if (method !== "POST" || origin === undefined) return undefined;
    if (URL.canParse(origin) && new URL(origin).host === headers.get("host")) return undefined;
    return malformed(
      `the request comes from a web page of ${JSON.stringify(origin.slice(0, 80))}; send it from a program`,
      403,
    );
  }

  /**
   * Returns an error if the request lacks the correct secret. If `isOpen` is true, the request needs no
   * secret, but must not have a body. Always returns undefined if the cluster has no secret.
   */
  secretProblem({ headers }: Pick<HttpRequest, "headers">, isOpen: boolean): HttpResponse | undefined {
    if (this.#secretHash === undefined) return undefined;
    if (isOpen) {
      // A body is refused. Why: an unauthenticated client must not be able to exhaust the replica's memory.
      const isEmpty = headers.get("transfer-encoding") === undefined &&
        Number(headers.get("content-length") ?? 0) === 0;
      return isEmpty ? undefined : malformed("this path does not accept a body", 413);
    }
    const [, token] = /^Bearer +(.+)$/i.exec(headers.get("authorization") ?? "") ?? [];
    if (token !== undefined && isSecret(token as ByteString, this.#secretHash)) return undefined;
    const what = token === undefined ? "is missing" : "is wrong";
    const answer = errorResponse({
      code: "unauthorized",
      message: `the cluster's secret ${what}; send Authorization: Bearer SECRET`,
    });
    return { ...answer, headers: { "WWW-Authenticate": 'Bearer realm="quartet"' } };
  }
}

/** Wildcard addresses. A client that connects to such an address reaches its own machine. */
const ANY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "[::]"]);

/** Whether a `Host` header, with or without a port, is a loopback or wildcard address, or one of `hosts`. */
function isOwnName(header: string, hosts: ReadonlySet<string>): boolean {
  const [, name = ""] = /^(\[[0-9A-Fa-f:.]+\]|[^:\[\]@/]+)(?::[0-9]{1,5})?$/.exec(header) ?? [];
  // A fully qualified name may end with a dot.
  const host = name.toLowerCase().replace(/\.$/, "");
  return isLoopback(host) || ANY_ADDRESS.has(host) || hosts.has(host);
}

/**
 * Whether a token equals the secret. HTTP does not define the encoding of a header: curl sends the bytes from
 * the terminal, usually UTF-8, while Python and `fetch` send Latin-1. The token is always compared in both
 * encodings, so that the duration of the check does not depend on the secret.
 */
function isSecret(token: ByteString, secretHash: Uint8Array): boolean {
  const isUtf8 = timingSafeEqual(hashOf(bytesOf(token)), secretHash);
  const isLatin1 = timingSafeEqual(hashOf(encodeText(token)), secretHash);
  return isUtf8 || isLatin1;
}

/** Hashes a secret. Why: `timingSafeEqual` needs inputs of the same length. */
function hashOf(secret: Uint8Array): Uint8Array {
  return createHash("sha256").update(secret).digest();
}
