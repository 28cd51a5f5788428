/**
 * Checks whether a request is allowed, by its headers `Host` and `Origin` and by the secret of the cluster.
 * @module
 */
import { createHash, timingSafeEqual } from "node:crypto";
import { bytesOf, type ByteString, encodeText } from "../base/bytes.ts";
import { type ClusterConfig, isLoopback, type Place } from "../config/cluster.ts";
import { errorResponse, type HttpRequest, type HttpResponse, malformed } from "./server/exchange.ts";

/** The checks of one replica. */
export class Access {
  readonly #secretHash: Uint8Array | undefined;
  /** Host names that are allowed besides loopback and wildcard addresses; undefined if all are allowed. */
  readonly #hosts: ReadonlySet<string> | undefined;

  /** `place`: the address that the replica listens on for HTTP. */
  constructor({ secret, members }: ClusterConfig, selfId: string, place: Place) {
    this.#secretHash = secret === undefined ? undefined : hashOf(encodeText(secret));
    const named = members.find(({ id }) => id === selfId)?.httpHosts ?? [];
    this.#hosts = isLoopback(place.host) ? new Set([place.host.toLowerCase(), ...named]) : undefined;
  }

  /**
   * The error for a request with a foreign `Host`, if this replica listens on a loopback address.
   *
   * Why: with DNS rebinding, a web page points its own name at this address, and the browser would let the
   * page read the answers.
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
   * The error for a POST from a page of another site. Only POST is checked. Why: before a PUT or DELETE to
   * another site, a browser sends a preflight request (OPTIONS), which this API rejects.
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
   * The error for a request without the secret. With `isOpen` the request needs no secret, but must not have
   * a body. Always undefined if the cluster has no secret.
   */
  secretProblem({ headers }: Pick<HttpRequest, "headers">, isOpen: boolean): HttpResponse | undefined {
    if (this.#secretHash === undefined) return undefined;
    if (isOpen) {
      // Why: a client without the secret must not be able to fill the memory.
      const isEmpty = headers.get("transfer-encoding") === undefined &&
        Number(headers.get("content-length") ?? 0) === 0;
      return isEmpty ? undefined : malformed("this path takes no body", 413);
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
 * Whether a credential is the secret. HTTP does not define the encoding of a header: curl sends the bytes of
 * the terminal, usually UTF-8; Python and `fetch` send Latin-1. The credential is always compared in both
 * encodings, so that the time does not depend on the secret.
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
