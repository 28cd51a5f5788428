/** Puts and gets keys of any store over HTTP, and tells what each answer proves. @module */
import { parseJsonInput } from "../../base/json_input.ts";
import { printable } from "../../base/printable.ts";
import type { Operation } from "../../checker/history/history.ts";
import { UsageError } from "../text/arguments.ts";
import { durationFlag, type FlagRules } from "../text/syntax.ts";

const ANSWER_CHARS_MAX = 65_536;

/** Maximum number of characters of a response body that are shown to the user. */
const SHOWN_CHARS_MAX = 200;

/** The form of a request, from `--put` or `--get`. `path` and `body` may contain `{key}` and `{value}`. */
interface RequestTemplate {
  readonly method: string;
  readonly path: string;
  readonly body: string;
}

export interface HttpStore {
  readonly servers: readonly URL[];
  readonly put?: RequestTemplate;
  readonly get?: RequestTemplate;
  readonly field?: string;
  readonly timeoutMs: number;
}

interface HttpResponse {
  readonly status: number;
  readonly text: string;
  /**
   * Whether the response marks the end of its body. If false, the body ended only because the connection closed,
   * and may be truncated.
   */
  readonly hasLength: boolean;
}

export type Completion = Pick<Operation, "outcome" | "value" | "code">;

/** A request and its answer, each as one printable line. */
export interface Exchange {
  readonly request: string;
  readonly answer: string;
  /** False if no HTTP response arrived. `answer` is then the error code, such as `ECONNREFUSED` or `timeout`. */
  readonly isAnswered: boolean;
  /** Whether the server itself has answered, and not a proxy that cannot reach it. */
  readonly isReached: boolean;
}

const TEMPLATES = {
  put: { method: "PUT", path: "/{key}", body: "{value}" },
  get: { method: "GET", path: "/{key}", body: "" },
};

/** The flags of `workload` that describe another store. */
export const HTTP_STORE_FLAGS = {
  servers: {
    value: "URLS",
    help: "use another store over HTTP; separate its servers with commas",
    parse: parseServers,
  },
  put: {
    value: "REQUEST",
    help: "method, path and body of a put; default 'PUT /{key} {value}'",
    needs: "servers",
    parse: parseTemplate,
  },
  get: {
    value: "REQUEST",
    help: "the same for a get; default 'GET /{key}'",
    needs: "servers",
    parse: parseTemplate,
  },
  field: {
    value: "NAME",
    help: "JSON field with the value, such as node.value; default the whole answer",
    needs: "servers",
  },
  converge: {
    ...durationFlag("the time after the last put in which all servers must agree, such as 5s"),
    needs: "servers",
    excludes: "no-final",
  },
} satisfies FlagRules;

/** The name of a server in the history. An address would be too long for the timeline. */
export function serverName({ servers }: HttpStore, server: URL): string {
  return `s${servers.indexOf(server) + 1}`;
}

function parseServers(text: string): URL[] {
  return text.split(",").map((word) => {
    const url = URL.parse(word);
    if (url !== null && url.href === `http://${url.host}/`) return url;
    throw new UsageError(
      `--servers: "${word}" is not of the form http://HOST:PORT; paths go into --put and --get`,
    );
  });
}

function parseTemplate(text: string, name: string): RequestTemplate {
  const [, method, path, body = ""] = /^([A-Z]+) +(\/[!-~]*)(?: +(.*))?$/.exec(text) ?? [];
  if (method === undefined || path === undefined) {
    throw new UsageError(`--${name} ${text}: not of the form 'METHOD /PATH' or 'METHOD /PATH BODY'`);
  }
  const missing = (name === "put" ? ["{key}", "{value}"] : ["{key}"]).find((part) => !text.includes(part));
  if (missing !== undefined) throw new UsageError(`--${name} ${text}: ${missing} is missing`);
  return { method, path, body };
}

/** Sends a put, or without `value` a get. Requires: the key and the value need no escaping. */
export async function askStore(
  store: HttpStore,
  server: URL,
  { key, value }: Pick<Operation, "key" | "value">,
): Promise<Completion & { readonly exchange: Exchange }> {
  const op = value === undefined ? "get" : "put";
  const { method, path, body } = store[op] ?? TEMPLATES[op];
  const fill = (text: string): string => text.replaceAll("{key}", key).replaceAll("{value}", value ?? "");
  const request = { method, path: fill(path), body: fill(body) };
  const answer = await send(server, request, store.timeoutMs);
  const exchange = {
    request: printable(`${method} ${server.origin}${request.path} ${request.body}`.trimEnd()),
    answer: typeof answer === "string" ? answer : answerText(answer),
    isAnswered: typeof answer !== "string",
    isReached: typeof answer !== "string" && answer.status !== 502 && answer.status !== 504,
  };
  return { ...completionOf(op, answer, store.field), exchange };
}

function completionOf(
  op: "get" | "put",
  answer: HttpResponse | string,
  field: string | undefined,
): Completion {
  // Only a refused connection proves that a put had no effect: a store may apply it and then report an error.
  if (typeof answer === "string") {
    return { outcome: answer === "ECONNREFUSED" ? "fail" : "info", code: answer };
  }
  if (op === "get" && answer.status === 404) return { outcome: "ok" };
  if (answer.status >= 300) return { outcome: "info", code: `HTTP ${answer.status}` };
  if (op === "put") return { outcome: "ok" };
  // Treat an empty body without a length as an unknown outcome, not as a missing key: a server that is killed
  // between its headers and its body sends the same response.
  if (answer.text === "" && !answer.hasLength) {
    return { outcome: "info", code: "no body and no Content-Length" };
  }
  return valueIn(answer.text, field);
}

function answerText({ status, text }: HttpResponse): string {
  const body = text.trim().replaceAll(/\s*\n\s*/g, " ");
  const shown = body.length > SHOWN_CHARS_MAX ? `${body.slice(0, SHOWN_CHARS_MAX)}…` : body;
  return printable(`${status} ${shown || "(no body)"}`);
}

function valueIn(text: string, field: string | undefined): Completion {
  const json = parseJsonInput(text);
  let found: unknown = json.ok ? json.value : undefined;
  for (const name of field?.split(".") ?? []) found = (found as Record<string, unknown> | undefined)?.[name];
  if (found === null || typeof found === "string") return { outcome: "ok", value: found || undefined };
  if (field === undefined) return { outcome: "ok", value: text.trim() || undefined };
  return { outcome: "info", code: "no text at --field" };
}

/**
 * Returns the answer, or the code of the error. Unlike `fetch`, it never reuses a connection or repeats a
 * request, so a refused request has not been sent before.
 */
async function send(
  server: URL,
  { method, path, body }: RequestTemplate,
  timeoutMs: number,
): Promise<HttpResponse | string> {
  const { request } = await import("node:http");
  const bytes = new TextEncoder().encode(body);
  const headers = body === "" ? {} : { "Content-Type": contentTypeOf(body), "Content-Length": bytes.length };
  const sent = request(server.origin + path, { method, headers, agent: false });
  const { promise, resolve } = Promise.withResolvers<HttpResponse | string>();
  const onError = ({ code = "broken answer" }: Error & { code?: string }): void => resolve(code);
  const timer = setTimeout(() => resolve("timeout"), timeoutMs);
  sent.on("error", onError).on("response", (response) => {
    const status = response.statusCode!;
    const hasLength = status === 204 ||
      ["content-length", "transfer-encoding"].some((name) => name in response.headers);
    let text = "";
    response.setEncoding("utf8").on("error", onError).on("data", (part) => {
      text += part;
      if (text.length > ANSWER_CHARS_MAX) resolve("answer too long");
    }).on("end", () => resolve({ status, text, hasLength }));
  }).end(bytes);
  const answer = await promise;
  clearTimeout(timer);
  sent.destroy();
  return answer;
}

function contentTypeOf(body: string): string {
  if (/^[{["]/.test(body)) return "application/json";
  return body.includes("=") ? "application/x-www-form-urlencoded" : "text/plain";
}
