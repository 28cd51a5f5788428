/**
 * Reads the fields of an HTTP request from its query, headers and body. A field may appear more than once if
 * its text is the same each time.
 * @module
 */
import { decodeText } from "../../base/bytes.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { jsonProblemText, parseJsonInput } from "../../base/json_input.ts";
import { parseTextInput } from "../../base/text_input.ts";
import { HTTP_JSON_DEPTH_MAX } from "../../protocol/limits.ts";
import { type Fields, isFields, isTooDeep, parseJson, show } from "../../protocol/fields.ts";
import { type HttpRequest, type HttpResponse, malformed } from "./exchange.ts";

/** Fields by name. Values from the query, a header or a form are text; values from JSON have any type. */
export type RequestFields = Map<string, unknown>;

/** A field that a request may have. */
export interface Field {
  /** The name of the field in the query and in the body. */
  readonly name: string;
  readonly header?: string;
}

/** The format of a body. */
type BodyFormat = "json" | "form" | "text" | "bytes";

/** The fields and body formats that a request may have. */
export interface FieldRules {
  readonly fields: readonly Field[];
  /**
   * The allowed body formats. The first format applies if `Content-Type` is missing. With `text` and `bytes`,
   * the whole body becomes the field `value`; bytes are encoded as base64. If one of them is the only format,
   * any media type but that of a form upload is accepted.
   */
  readonly body: readonly BodyFormat[];
  /** The field that receives a JSON array body. Absent if the body must be an object. */
  readonly list?: string;
}

const TYPES = {
  json: "application/json",
  form: "application/x-www-form-urlencoded",
  text: "text/plain",
  bytes: "application/octet-stream",
} as const;

/** Content-Encoding values that mean no compression. Some clients put the charset in this header. */
const PLAIN_CODINGS: ReadonlySet<string> = new Set(["", "identity", "utf-8", "utf8"]);

/** Charsets in which ASCII has the same bytes as in UTF-8. Some Java clients label every string with one. */
const ASCII_CHARSET = /^"?((us-)?ascii|iso[-_]?8859[-_]\d+|latin-?1|(windows-|cp)125\d)"?$/;

const OWN_HEADERS = ["X-Quartet-Level", "X-Quartet-Session", "X-Quartet-Context"];

/** All fields of a request, or the error response. */
export function readFields(request: HttpRequest, rules: FieldRules): Result<RequestFields, HttpResponse> {
  const problem = wholenessProblem(request) ?? unknownHeader(request);
  if (problem !== undefined) return fail(problem);
  const fields: RequestFields = new Map();
  for (const { name, header } of rules.fields) {
    const value = header && request.headers.get(header.toLowerCase());
    if (value !== undefined) fields.set(name, value);
  }
  const query = request.query === "" ? undefined : addPairs(fields, request.query, "the query", rules);
  if (query !== undefined) return fail(query);
  if (request.body.length === 0) {
    if (isEmptyValue(request, rules) && !fields.has("value")) fields.set("value", "");
    return ok(fields);
  }
  const body = addBody(fields, request, rules);
  return body === undefined ? ok(fields) : fail(body);
}

/** Decodes the percent-escapes in a part of a path or a query once; undefined if an escape is invalid. */
export function decodeEscapes(text: string): string | undefined {
  if (!text.includes("%")) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    // `decodeURIComponent` fails only for invalid escapes.
    return undefined;
  }
}

/** The text of a JSON body without its byte-order mark. Requires: `readFields` has accepted the body. */
export function jsonTextOf({ body }: HttpRequest): string {
  const text = parseTextInput(body);
  return text.ok ? text.value : "";
}

/** Returns an error if the body is compressed or contains only part of the value. */
function wholenessProblem({ method, headers, body }: HttpRequest): HttpResponse | undefined {
  const range = headers.get("content-range");
  if (range !== undefined && method === "PUT") {
    return malformed(
      `Content-Range is ${
        show(range)
      }, but a put replaces the whole value; send all of it, without this header`,
    );
  }
  const coding = headers.get("content-encoding") ?? "";
  if (body.length === 0 || PLAIN_CODINGS.has(coding.toLowerCase())) return undefined;
  const answer = malformed(`Content-Encoding is ${show(coding)}; send the body uncompressed`, 415);
  return { ...answer, headers: { "Accept-Encoding": "identity" } };
}

/** Returns an error for a header that looks like one of ours, such as `X-Quartet-TTL`, but that no route reads. */
function unknownHeader({ headers }: HttpRequest): HttpResponse | undefined {
  for (const name of headers.keys()) {
    if (!name.startsWith("x-quartet-") || OWN_HEADERS.some((own) => own.toLowerCase() === name)) continue;
    return malformed(`the header ${show(name)} is unknown; known: ${OWN_HEADERS.join(", ")}`);
  }
  return undefined;
}

function addBody(fields: RequestFields, request: HttpRequest, rules: FieldRules): HttpResponse | undefined {
  const type = request.headers.get("content-type");
  const kind = formatOf(request, rules);
  if (typeof kind !== "string") return kind;
  if (kind === "bytes") return addField(fields, "value", request.body.toBase64());
  const text = bodyText(request.body, kind);
  if (text === undefined) {
    const isGzip = request.body[0] === 0x1f && request.body[1] === 0x8b;
    if (isGzip) return malformed("the body is gzip; send it uncompressed");
    const hint = rules.body.includes("bytes") ? "; send bytes with ?as=binary" : "";
    return malformed(`the body is not UTF-8${hint}`);
  }
  if (kind === "text") {
    return !isBare(rules) && isMislabelled(text, type, rules)
      ? malformed(
        "the body is a JSON object sent as text/plain; send Content-Type: application/json, " +
          "or text/plain without a charset to store the text itself",
      )
      : addField(fields, "value", text);
  }
  if (kind === "form") return addPairs(fields, text, "the form", rules);
  return addJson(fields, text, { rules, isTyped: type !== undefined });
}

function addJson(
  fields: RequestFields,
  text: string,
  { rules, isTyped }: { readonly rules: FieldRules; readonly isTyped: boolean },
): HttpResponse | undefined {
  const envelope = envelopeOf(text, rules);
  const input = parseJsonInput(text, { depthMax: HTTP_JSON_DEPTH_MAX, envelope });
  // Without a media type, the body may be meant as text, because `curl -T` sends a file that way.
  const mayBeText = !isTyped && rules.body.includes("text");
  if (!input.ok) {
    const isJson = input.failure.kind !== "syntax";
    const hint = mayBeText ? "; to store text, send Content-Type: text/plain" : "";
    return malformed(`the body${isJson ? "," : " is not JSON:"} ${jsonProblemText(input.failure)}${hint}`);
  }
  if (rules.list !== undefined && Array.isArray(input.value)) {
    return addField(fields, rules.list, input.value);
  }
  if (isFields(input.value)) return addObject(fields, input.value, rules);
  const allowed = rules.list === undefined ? "one JSON object" : "a JSON array or object";
  const hint = mayBeText ? ", or text with Content-Type: text/plain" : "";
  return malformed(`the body is ${show(text)}; allowed: ${allowed}${hint}`);
}

/**
 * The number of levels of JSON around a stored value, which do not count towards the depth limit: 1 for `{"value":…}`,
 * 2 for an array of such requests, and 3 for such an array inside an object.
 */
function envelopeOf(text: string, { list }: FieldRules): number {
  if (list === undefined) return 1;
  return text.trimStart().startsWith("[") ? 2 : 3;
}

/**
 * Decodes a body as text; undefined if the body is invalid. The format `text` uses a different decoder. Why:
 * a byte-order mark in a value must be preserved.
 */
function bodyText(body: Uint8Array, kind: "json" | "form" | "text"): string | undefined {
  if (kind !== "text") {
    const text = parseTextInput(body);
    return text.ok ? text.value : undefined;
  }
  try {
    return decodeText(body);
  } catch {
    // `decodeText` fails only for bytes that are not UTF-8.
    return undefined;
  }
}

/**
 * Whether a text body looks like the JSON object of a put, sent with the wrong media type. Only media types
 * with a charset are checked. Why: `fetch`, C# and others send strings as `text/plain; charset=utf-8` by
 * default, whereas a bare `text/plain` is a deliberate choice.
 */
function isMislabelled(text: string, type: string | undefined, rules: FieldRules): boolean {
  if (!/;\s*charset=/i.test(type ?? "") || !/^[\uFEFF\s]*\{/.test(text)) return false;
  const input = isTooDeep(text) ? undefined : parseJson(text);
  return isFields(input) && Object.hasOwn(input, "value") &&
    Object.keys(input).every((name) => isKnown(name, rules));
}

/** Whether the body is the value, whatever its media type. */
function isBare({ body }: Pick<FieldRules, "body">): boolean {
  return body[0] === "bytes" || body[0] === "text";
}

/**
 * Whether an empty body means an empty value. True if the route takes any body as the value (`isBare`), or if the media
 * type selects the format `text` or `bytes`.
 */
function isEmptyValue({ headers }: HttpRequest, { body }: FieldRules): boolean {
  const type = (headers.get("content-type") ?? "").split(";")[0]!.trim().toLowerCase();
  return isBare({ body }) || body.some((kind) => /text|bytes/.test(kind) && TYPES[kind] === type);
}

/** The format of the body, or the error if the format is not supported. */
function formatOf(request: HttpRequest, { body }: FieldRules): BodyFormat | HttpResponse {
  const type = request.headers.get("content-type");
  const [name = "", ...parameters] = (type ?? "").split(";").map((part) => part.trim().toLowerCase());
  if (name === "multipart/form-data" && (body.includes("bytes") || isBare({ body }))) {
    const message = "the body is a form upload (multipart/form-data); send the file itself as the body, " +
      "as curl -T FILE does, with ?as=binary";
    return malformed(message, 415);
  }
  // Any other media type is accepted for bytes, because curl labels the body from `--data-binary` as a form.
  if (body[0] === "bytes") return "bytes";
  const charset = parameters.find((parameter) => parameter.startsWith("charset="))?.slice("charset=".length);
  const allowed = body.map((kind) => TYPES[kind]).join(", ");
  if (charset !== undefined && !readsAsUtf8(request.body, charset)) {
    return malformed(`the body is in ${charset.slice(0, 40)}; allowed: UTF-8`, 415);
  }
  const kind = name === "" || isBare({ body })
    ? body[0]
    : body.find((candidate) => TYPES[candidate] === name);
  if (kind !== undefined) return kind;
  const came = body.length === 0
    ? "this path takes no body"
    : `Content-Type is ${show(name)}; allowed: ${allowed}`;
  return malformed(came, 415);
}

/** Whether bytes in this charset mean the same in UTF-8. */
function readsAsUtf8(bytes: Uint8Array, charset: string): boolean {
  return /^"?utf-?8"?$/.test(charset) || (ASCII_CHARSET.test(charset) && bytes.every((byte) => byte < 0x80));
}

function addObject(fields: RequestFields, input: Fields, rules: FieldRules): HttpResponse | undefined {
  for (const [name, value] of Object.entries(input)) {
    if (!isKnown(name, rules)) return unknownField(name, "the body", rules);
    const problem = addField(fields, name, value);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Adds the pairs of a query or a form: `a=1&b=two+words`. */
function addPairs(
  fields: RequestFields,
  text: string,
  where: string,
  rules: FieldRules,
): HttpResponse | undefined {
  for (const pair of text.split("&")) {
    if (pair === "") continue;
    const at = pair.indexOf("=");
    const name = decodeEscapes(escapePart(at < 0 ? pair : pair.slice(0, at)));
    const value = at < 0 ? "" : decodeEscapes(escapePart(pair.slice(at + 1)));
    if (name === undefined || value === undefined) {
      return malformed(`${where} has ${show(pair)}; allowed: percent-escapes of UTF-8`);
    }
    if (!isKnown(name, rules)) return unknownField(name, where, rules);
    const problem = addField(fields, name, value);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/**
 * Converts a name or value from a query or form to the percent-encoding of a path segment. A percent sign
 * that is not followed by two hexadecimal digits is literal (WHATWG URL, 5.1).
 */
export function escapePart(text: string): string {
  return text.replaceAll(/%(?![0-9A-Fa-f]{2})/g, "%25").replaceAll("+", "%20").replaceAll("/", "%2F");
}

/** Adds a field. Returns an error if the field already has another value. */
function addField(fields: RequestFields, name: string, value: unknown): HttpResponse | undefined {
  const held = fields.get(name);
  if (held !== undefined && held !== value) {
    return malformed(`"${name}" has two values, ${show(held)} and ${show(value)}; send only one`);
  }
  fields.set(name, value);
  return undefined;
}

function isKnown(name: string, { fields }: FieldRules): boolean {
  return fields.some((field) => field.name === name);
}

function unknownField(name: string, where: string, { fields }: FieldRules): HttpResponse {
  const known = fields.map((field) => field.name).join(", ") || "none";
  return malformed(`${where} has the unknown field ${show(name)}; known here: ${known}`);
}
