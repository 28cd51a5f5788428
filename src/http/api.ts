/**
 * The HTTP API of one replica: checks whether a request is allowed, and dispatches the request to the
 * matching route. The API does not know about sockets.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import type { HostAndPort } from "../config/cluster.ts";
import { type Bearer, rightProblem, routeRight } from "../protocol/rights.ts";
import { Access } from "./access.ts";
import { dashboardRoutes } from "./dashboard/routes.ts";
import { docsRoutes } from "./routes/docs.ts";
import { batchRoutes } from "./routes/batch.ts";
import { itemRoutes } from "./routes/items.ts";
import { keyRoutes } from "./routes/keys.ts";
import { kvError, kvStoreRoutes } from "./routes/kv_store.ts";
import { lockRoutes } from "./routes/locks.ts";
import { manualRoutes } from "./routes/manual.ts";
import { memberRoutes, VIEW_PATH } from "./routes/members.ts";
import { deleteRangeRoutes } from "./routes/delete_range.ts";
import { listingRoutes } from "./routes/listing.ts";
import { playgroundRoutes } from "./routes/playground.ts";
import type { Backend, Route } from "./routes/route.ts";
import { type Match, Router, type SplitPath } from "./routes/router.ts";
import { statusRoutes } from "./routes/status.ts";
import { watchRoutes } from "./routes/watch.ts";
import { transactionRoutes } from "./routes/transactions.ts";
import {
  errorResponse,
  type HttpHead,
  type HttpRequest,
  type HttpResponse,
  malformed,
} from "./server/exchange.ts";
import { decodeEscapes, escapePart, readFields } from "./server/fields.ts";

/** The standard methods. Any other method gets status 501 instead of 405. */
const METHODS: ReadonlySet<string> = new Set([
  "GET",
  "HEAD",
  "POST",
  "PUT",
  "DELETE",
  "CONNECT",
  "OPTIONS",
  "TRACE",
  "PATCH",
]);

const PATH_CHARS_SHOWN = 100;

/** Answers HTTP requests to one replica. */
export class HttpApi {
  readonly routes: readonly Route[];
  readonly #router: Router;
  readonly #access: Access;
  readonly #backend: Backend;
  /** The routes for each token, by its hash. */
  readonly #limited = new Map<string, readonly Route[]>();

  /** `place`: the address that the replica listens on for HTTP. */
  constructor(backend: Backend, place: HostAndPort) {
    const routes = routesOf(backend);
    this.#backend = backend;
    this.routes = [...routes, ...docsRoutes(routes, { hasSecret: backend.config.secret !== undefined })];
    this.#router = new Router(this.routes);
    this.#access = new Access(backend, place);
  }

  /** Answers one request. The promise rejects only if there is a bug. */
  async answer(given: HttpRequest): Promise<HttpResponse> {
    const preflight = this.#access.preflight(given);
    if (preflight !== undefined) return preflight;
    const request = this.#withKeyInPath(given);
    const matches = this.#find(request);
    const sender = this.#admit(request, matches);
    if (!sender.ok) return sender.failure;
    const foreign = this.#access.originProblem(request);
    if (foreign !== undefined) return errorInFormatOf(request, foreign);
    const method = request.method === "HEAD" ? "GET" : request.method;
    const match = matches.find(({ route }) => route.method === method);
    if (match !== undefined) {
      const fields = takesNoFields(match.route)
        ? readFields(request, { fields: [], body: ["json"] })
        : undefined;
      if (fields?.ok === false) return errorInFormatOf(request, fields.failure);
      if (sender.value !== undefined) {
        return await this.#answerLimited(sender.value, match, { ...request, method });
      }
      return await match.route.answer({ ...request, method }, match.parameters);
    }
    const allowed = new Set(matches.map(({ route }) => route.method));
    const split = this.#router.splitAtSlashes(method, request.path);
    const advice = split && slashAdvice(split);
    const error = allowed.size === 0 ? noPath(request, advice) : noMethod(request, allowed, advice);
    return errorInFormatOf(request, error);
  }

  /** Checks the path and the headers of a request. Returns the error, or undefined if the checks pass. */
  refusal(head: HttpHead): HttpResponse | undefined {
    const sender = this.#admit(head, this.#find(head));
    return sender.ok ? undefined : sender.failure;
  }

  /** The routes that match the path and `Accept` header of a request, regardless of its method. */
  #find({ path, headers }: Pick<HttpRequest, "path" | "headers">): Match[] {
    const accepted = headers.get("accept") ?? "";
    return this.#router.find(path).filter(({ route: { onlyFor } }) =>
      onlyFor === undefined || accepted.includes(onlyFor)
    );
  }

  /** Who has sent a request, or the reason to refuse it. */
  #admit(head: HttpHead, matches: readonly Match[]): Result<Bearer | undefined, HttpResponse> {
    const hasBadEscapes = head.path.includes("%") &&
      head.path.split("/").some((segment) => decodeEscapes(segment) === undefined);
    const error = this.#access.hostProblem(head) ?? this.#access.plainProblem(head) ??
      (hasBadEscapes ? malformed("the path has percent-escapes that are not UTF-8") : undefined);
    const sender = error
      ? fail(error)
      : this.#access.identify(head, matches.some(({ route }) => route.isOpen));
    return sender.ok ? sender : fail(errorInFormatOf(head, sender.failure));
  }

  /** Answers for the holder of a token, using a copy of the route whose backend has only the token's rights. */
  #answerLimited(
    bearer: Bearer,
    { route, parameters }: Match,
    request: HttpRequest,
  ): HttpResponse | Promise<HttpResponse> {
    const need = { right: routeRight(route.method, route.path), what: `${route.method} ${route.path}` };
    const problem = rightProblem(bearer, this.#backend.config, { ...need, keyspace: parameters.keyspace });
    if (problem !== undefined) return errorInFormatOf(request, errorResponse(problem));
    const routes = this.#limited.get(bearer.hash) ?? routesOf(this.#backend.limitedTo!(bearer));
    this.#limited.set(bearer.hash, routes);
    return routes[this.routes.indexOf(route)]!.answer(request, parameters);
  }

  /**
   * Moves the key from the query into the path: `/items?key=..` becomes `/items/..`.
   *
   * Why: browsers remove `.` and `..` from a path, even when the dots are escaped.
   */
  #withKeyInPath(request: HttpRequest): HttpRequest {
    const pairs = request.query.split("&");
    const keys = pairs.filter((pair) => pair.startsWith("key="));
    const [key] = keys;
    if (key === undefined || keys.length > 1) return request;
    // A leading lower-case letter is escaped. Why: a PUT to /kv-store/update_view may change the members, but
    // a PUT to /kv-store/%75pdate_view always writes the key.
    const text = escapePart(key.slice("key=".length))
      .replace(/^[a-z]/, (letter) => `%${letter.charCodeAt(0).toString(16)}`);
    const path = `${request.path}/${text}`;
    if (!this.#router.find(path).some(({ parameters }) => "key" in parameters)) return request;
    return { ...request, path, query: pairs.filter((pair) => pair !== key).join("&") };
  }
}

function routesOf(backend: Backend): Route[] {
  return [
    keyRoutes,
    listingRoutes,
    deleteRangeRoutes,
    watchRoutes,
    transactionRoutes,
    lockRoutes,
    batchRoutes,
    itemRoutes,
    kvStoreRoutes,
    statusRoutes,
    memberRoutes,
    dashboardRoutes,
    manualRoutes,
    playgroundRoutes,
  ].flatMap((routes) => routes(backend));
}

/**
 * Whether a route reads no fields, so that any field in a request is a mistake. Pages, probes and metrics are exempt,
 * because browsers and monitors add query parameters of their own. `VIEW_PATH` is exempt because its requests may
 * have a body that the route's description omits.
 */
function takesNoFields({ path, isOpen, described: { parameters = [], requestBody } }: Route): boolean {
  const isExempt = isOpen || ["/metrics", "/peers/healthcheck", VIEW_PATH].includes(path);
  return !isExempt && parameters.length === 0 && requestBody === undefined;
}

/**
 * The advice for a path whose key has unescaped slashes, which a proxy may have decoded. The server does not guess
 * the key from such a path, because nginx also merges `//` and resolves `..`, so the path may name another key.
 */
function slashAdvice({ before, parameter, text, after }: SplitPath): string {
  const escaped = text.replaceAll("/", "%2F");
  const isShort = escaped.length <= PATH_CHARS_SHOWN;
  const shown = isShort ? escaped : parameter.toUpperCase();
  const advice =
    `a slash within a ${parameter} is written %2F: ${before.slice(0, PATH_CHARS_SHOWN)}${shown}${after}. ` +
    "If you wrote that, a proxy has decoded it: in nginx, let proxy_pass end with the host or port, without a slash";
  // Suggest `?key=` only if the key is the last segment of the path, because it works only there.
  if (after !== "") return advice;
  const inQuery = shown.replaceAll(/[&+]/g, encodeURIComponent);
  return `${advice}, or send the key in the query: ${
    before.slice(0, -1).slice(0, PATH_CHARS_SHOWN)
  }?key=${inQuery}`;
}

function noPath({ path }: HttpRequest, advice = "/docs lists all paths"): HttpResponse {
  return malformed(`there is no path ${JSON.stringify(path.slice(0, PATH_CHARS_SHOWN))}; ${advice}`, 404);
}

function noMethod({ method }: HttpRequest, known: ReadonlySet<string>, advice?: string): HttpResponse {
  const allowed = [...(known.has("GET") ? ["HEAD"] : []), ...known].join(", ");
  if (!METHODS.has(method)) {
    return malformed(`${method.slice(0, 40)} is not a standard HTTP method; allowed here: ${allowed}`, 501);
  }
  const problem = `${method} is not allowed at this path; allowed: ${allowed}`;
  const response = malformed(advice === undefined ? problem : `${problem}; ${advice}`, 405);
  return { ...response, headers: { Allow: allowed } };
}

/** Converts an error to the format that the request's path uses. `/kv-store` has its own error format. */
export function errorInFormatOf({ path }: Pick<HttpRequest, "path">, error: HttpResponse): HttpResponse {
  return path === "/kv-store" || path.startsWith("/kv-store/") ? kvError(error) : error;
}
