/** Lets web pages of the origins in `http_origins` use the API (Fetch standard, CORS protocol). @module */
import type { ClusterConfig } from "../config/cluster.ts";
import type { HttpRequest, HttpResponse } from "./server/exchange.ts";

type Origins = Pick<ClusterConfig, "httpOrigins">;

/** Whether a request comes from a page of an origin that the configuration names. */
export function isNamedOrigin({ httpOrigins = [] }: Origins, headers: HttpRequest["headers"]): boolean {
  return httpOrigins.includes(headers.get("origin") ?? "");
}

/** The headers that let a page read a response, if its origin is named. Cookies are never allowed. */
export function corsHeaders(config: Origins, headers: HttpRequest["headers"]): HttpResponse["headers"] {
  if (!isNamedOrigin(config, headers)) return undefined;
  return {
    "Access-Control-Allow-Origin": headers.get("origin")!,
    "Access-Control-Expose-Headers": "*",
    Vary: "Origin",
  };
}

/** Whether a request is a CORS preflight, in which a browser asks for permission. A preflight carries no token. */
export function isPreflight({ method, headers }: HttpRequest): boolean {
  return method === "OPTIONS" && headers.has("origin") && headers.has("access-control-request-method");
}

/**
 * The response to an allowed preflight. It is the same for all paths, so that a page can read the error for a wrong
 * path. It has no `Access-Control-Max-Age`, because a cached preflight would let a page go on writing after
 * `http_origins` has been removed.
 */
export const PREFLIGHT_RESPONSE: HttpResponse = {
  status: 200,
  type: "text/plain",
  body: "",
  headers: {
    "Access-Control-Allow-Methods": "GET, HEAD, PUT, POST, DELETE",
    // Name Authorization explicitly, because the wildcard does not cover that header.
    "Access-Control-Allow-Headers": "Authorization, *",
  },
};
