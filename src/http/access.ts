/**
 * Checks whether a request is allowed, based on its `Host` and `Origin` headers, TLS, and the secret or a token.
 * @module
 */
import { createHash, timingSafeEqual } from "node:crypto";
import { bytesOf, type ByteString, encodeText } from "../base/bytes.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { type HostAndPort, isLoopback } from "../config/cluster.ts";
import { type Bearer, grantOf, revoked } from "../protocol/rights.ts";
import { bearerOf } from "../transport/secret_proof.ts";
import { isNamedOrigin, isPreflight, PREFLIGHT_RESPONSE } from "./cors.ts";
import type { Backend } from "./routes/route.ts";
import {
  errorResponse,
  type HttpHead,
  type HttpRequest,
  type HttpResponse,
  malformed,
} from "./server/exchange.ts";

/** The HTTP access checks of one replica. */
export class Access {
  readonly #backend: Backend;
  /** The hashes of the secret, the old secret and the port secret; undefined for those that are not set. */
  readonly #secretHashes: readonly (Uint8Array | undefined)[];
  /** Host names allowed besides loopback and wildcard addresses; undefined if any name is allowed. */
  readonly #hosts: ReadonlySet<string> | undefined;

  /** `place`: the address that the replica listens on for HTTP. */
  constructor(backend: Backend, place: HostAndPort) {
    const { config: { secret, oldSecret, members }, selfId } = backend;
    this.#backend = backend;
    this.#secretHashes = [secret, oldSecret, backend.portSecret].map((each) =>
      each === undefined ? undefined : hashOf(encodeText(each))
    );
    const { http = place, httpHosts: named = [] } = members.find(({ id }) => id === selfId) ?? {};
    this.#hosts = isLoopback(place.host) ? new Set([http.host.toLowerCase(), ...named]) : undefined;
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
   * Returns an error for a request from a page of another origin that `http_origins` does not name.
   *
   * Without that list only POST is checked, because behind a proxy that changes `Host`, the dashboard's own
   * requests seem to come from another origin. Checking POST is enough: a browser hides the response to a GET, and
   * sends a PUT or DELETE only after a successful preflight.
   */
  originProblem({ method, headers }: Pick<HttpRequest, "method" | "headers">): HttpResponse | undefined {
    const origin = headers.get("origin");
    const { config } = this.#backend;
    if (origin === undefined || isNamedOrigin(config, headers)) return undefined;
    if (method !== "POST" && config.httpOrigins === undefined) return undefined;
    if (URL.canParse(origin) && new URL(origin).host === headers.get("host")) return undefined;
    return malformed(
      `the request comes from a web page of ${JSON.stringify(origin.slice(0, 80))}; ` +
        "send it from a program, or add the origin to http_origins",
      403,
    );
  }

  /** Answers the preflight of a browser. Returns undefined for other requests, and without `http_origins`. */
  preflight(request: HttpRequest): HttpResponse | undefined {
    if (this.#backend.config.httpOrigins === undefined || !isPreflight(request)) return undefined;
    // Refuse a preflight without TLS if TLS is required, so that the browser does not go on to send its token
    // unencrypted.
    return this.hostProblem(request) ?? this.plainProblem(request) ?? this.originProblem(request) ??
      PREFLIGHT_RESPONSE;
  }

  /** Returns an error for a request without TLS, if the cluster requires TLS. Health probes are exempt. */
  plainProblem({ path, from }: HttpHead): HttpResponse | undefined {
    if (this.#backend.config.settings.tls !== "required" || from?.isSecure || PROBES.includes(path)) {
      return undefined;
    }
    const message =
      'this cluster has tls = "required"; use https, with the authority from quartet client certificate';
    return errorResponse({ code: "forbidden", message });
  }

  /**
   * Authenticates a request. Returns the holder of a token, or undefined if no token limits the request: it has the
   * secret, or needs none. If `isOpen` is true, the request needs no secret, but must not have a body.
   */
  identify({ headers, from }: HttpHead, isOpen: boolean): Result<Bearer | undefined, HttpResponse> {
    const [secretHash, oldHash, portHash] = this.#secretHashes;
    if (secretHash === undefined) return ok(undefined);
    if (isOpen) {
      // Refuse a body, so that an unauthenticated client cannot exhaust the replica's memory.
      const isEmpty = headers.get("transfer-encoding") === undefined &&
        Number(headers.get("content-length") ?? 0) === 0;
      return isEmpty ? ok(undefined) : fail(malformed("this path does not accept a body", 413));
    }
    const [, text] = /^Bearer +(.+)$/i.exec(headers.get("authorization") ?? "") as ByteString[] | null ?? [];
    if (text !== undefined && isSecret(text, secretHash)) return ok(undefined);
    if (text !== undefined && portHash !== undefined && isSecret(text, portHash)) return ok(undefined);
    if (text !== undefined && oldHash !== undefined && isSecret(text, oldHash)) {
      this.#backend.onOldSecret?.(from?.host ?? "");
      return ok(undefined);
    }
    const bearer = this.#backend.limitedTo && bearerOf(text ?? "");
    const isExposed = from !== undefined && !from.isSecure && !isLoopback(from.host);
    if (bearer !== undefined && !isExposed && grantOf(bearer, this.#backend.config)) return ok(bearer);
    const message = unauthorizedText(text, bearer, { isExposed });
    return fail({
      ...errorResponse({ code: "unauthorized", message }),
      headers: { "WWW-Authenticate": 'Bearer realm="quartet"' },
    });
  }
}

/** Why a client is refused. `text` is the secret or token that the client has sent, and `bearer` is set for a token. */
function unauthorizedText(
  text: string | undefined,
  bearer: Bearer | undefined,
  { isExposed }: { readonly isExposed: boolean },
): string {
  if (bearer === undefined) {
    const problem = text === undefined ? "is missing" : "is wrong";
    return `the cluster's secret ${problem}; send Authorization: Bearer SECRET`;
  }
  if (isExposed) {
    return `the token ${bearer.name} has crossed the network without TLS; revoke it, and use https`;
  }
  return revoked(bearer.name).message;
}

const PROBES = ["/healthz", "/readyz", "/readyz/majority", "/readyz/reachable"];

/** Wildcard addresses. A client that connects to such an address reaches its own machine. */
const ANY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "[::]"]);

/** Whether a `Host` header, with or without a port, is a loopback or wildcard address, or one of `hosts`. */
function isOwnName(header: string, hosts: ReadonlySet<string>): boolean {
  const [, name = ""] = /^(\[[0-9A-Fa-f:.]+\]|[^:\[\]@/]+)(?::[0-9]{1,5})?$/.exec(header) ?? [];
  // Ignore a trailing dot, which a fully qualified name may have.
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
