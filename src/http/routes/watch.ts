/** `/v1/keyspaces/{keyspace}/watch`: the changes of keys as an event stream, for `EventSource`. @module */
import { ok, type Result } from "../../base/failure.ts";
import { latestRevision, watchKeys, type WatchOptions } from "../../client/watch.ts";
import { FIRST_CURSOR } from "../../protocol/cursor.ts";
import type { Failure } from "../../protocol/failure.ts";
import { wrongField } from "../../protocol/fields.ts";
import type { Reply } from "../../protocol/reply.ts";
import { type JsonParts, withShared } from "../../transport/codec/shared_json.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { parametersOf, WATCH_FIELDS } from "../pages/openapi_fields.ts";
import { NO_KEYSPACE, readResponses, textResponse } from "../pages/openapi_responses.ts";
import { endEvent, EVENT_STREAM, RETRY_LINE } from "../server/event_stream.ts";
import { errorResponse, type HttpResponse } from "../server/exchange.ts";
import { readFields } from "../server/fields.ts";
import { replyResponse } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";
import { batchEvents } from "./watch_events.ts";

/**
 * A stream is fed by a series of watch requests to the replica. The timeout of each equals the age of the stream,
 * clamped to `WAIT_MS_MIN` and `WAIT_MS_MAX`. A young stream gets short timeouts because a watch request keeps waiting
 * after its client has disconnected. A client that reconnects repeatedly would otherwise leave so many pending watches
 * that the replica stops answering HTTP requests.
 */
const WAIT_MS_MIN = 1000;
/**
 * Each watch request ends with an event, so this limit keeps the stream from being silent for long. By default,
 * Python's httpx gives up after 5 s without a byte.
 */
const WAIT_MS_MAX = 4000;

/** The reasons for which the server ends a stream. */
const ENDS: Readonly<Record<"slow" | "stopping", Failure>> = {
  slow: {
    code: "overloaded",
    message: "the client does not read its event stream; connect again with Last-Event-ID, and read faster",
  },
  stopping: {
    code: "unavailable",
    message: "this replica is stopping; connect to another one",
    elsewhere: true,
  },
};

/** The route that streams the changes to the keys of a keyspace. */
export function watchRoutes({ ask }: Pick<Backend, "ask">): Route[] {
  return [{
    method: "GET",
    path: "/v1/keyspaces/{keyspace}/watch",
    described: {
      summary: "Watch keys: an event stream with each change",
      description:
        'The data of an event is `{"changes":[…],"next":…}`; with `"reset":true` the current values follow, ' +
        "because of `after=0` or because changes were missed. A `progress` event has no changes. An `end` event has the `error` that ended the stream. " +
        "`Last-Event-ID` continues after an event, as browsers do by themselves. " +
        "With `Accept: text/event-stream`, a failure that may pass is an `end` event instead of a status from 503 to 507.",
      parameters: parametersOf(...WATCH_FIELDS),
      responses: {
        ...readResponses("Error", NO_KEYSPACE),
        ...textResponse("the events, until the client or the replica ends the stream", "text/event-stream"),
      },
    },
    answer: async (request, { keyspace = "" }): Promise<HttpResponse> => {
      const fields = readFields(request, { fields: WATCH_FIELDS, body: ["json"] });
      if (!fields.ok) return fields.failure;
      const { level, ...given } = Object.fromEntries(fields.value);
      const after = request.headers.get("last-event-id") ?? given.after;
      const parsed = parseStrictRequest({ op: "watch", keyspace, ...given, after, wait_ms: 0 });
      if (!parsed.ok) return errorResponse(parsed.failure);
      if (parsed.value.op !== "watch") return replyResponse(await ask(parsed.value));
      const takesLevel = level === "LINEARIZABLE" && String(given.after) === FIRST_CURSOR;
      if (level !== undefined && !takesLevel) {
        return errorResponse(wrongField("level", level, "LINEARIZABLE, with after=0"));
      }
      const latest = takesLevel && parsed.value.after === FIRST_CURSOR
        ? await latestRevision(ask, keyspace)
        : ok(undefined);
      if (!latest.ok) return errorResponse(latest.failure);
      // The first watch request is sent before the stream begins. An invalid request then gets an HTTP
      // error, which stops an `EventSource` from repeating it.
      const { key, prefix } = parsed.value;
      const first = await ask(parsed.value);
      if (!first.ok && first.failure.code !== "compacted") return errorResponse(first.failure);
      const begin = parsed.value.after ??
        (first.ok && first.value.kind === "changes" ? first.value.changes.next : undefined);
      const options = { keyspace, key, prefix, after: begin, stateRevision: latest.value };
      return {
        ...EVENT_STREAM,
        body: "",
        stream: {
          parts: (signal) => eventsOf(ask, { ...options, signal }),
          last: (reason) => failureEvent(ENDS[reason]),
        },
      };
    },
  }];
}

/**
 * Yields the events of a watch. Failed requests are not retried. Why: a retry could only go to this replica,
 * whereas the client can connect to another replica.
 */
async function* eventsOf(
  ask: Backend["ask"],
  options: WatchOptions & { readonly signal: AbortSignal },
): AsyncGenerator<string | JsonParts, void, undefined> {
  const end = new AbortController();
  options.signal.addEventListener("abort", () => end.abort(), { once: true });
  let failure: Failure | undefined;
  yield `${RETRY_LINE}\n`;
  // The cursor is sent at once. Why: a client that loses the connection before the first change must know
  // where to continue.
  let { after } = options;
  if (after !== undefined) {
    for (const event of batchEvents({ changes: [], next: after, isReset: false, isStale: false }, after)) {
      yield event;
    }
  }
  const begunMs = performance.now();
  const batches = watchKeys(
    {
      ask: (request) => {
        if (request.op !== "watch") return ask(request).then(withSharedValues);
        const lastedMs = Math.round(performance.now() - begunMs);
        const waitMs = request.wait_ms ?? Math.min(WAIT_MS_MAX, Math.max(WAIT_MS_MIN, lastedMs));
        return ask({ ...request, wait_ms: waitMs, numbered: true }).then(withSharedValues);
      },
      pause: () => Promise.resolve(),
      onFailure: (why) => {
        failure = why;
        end.abort();
      },
    },
    { ...options, signal: end.signal },
  );
  for (;;) {
    const { done, value } = await batches.next();
    if (done) {
      const why = value ?? failure;
      if (why !== undefined) yield failureEvent(why);
      return;
    }
    for (const event of batchEvents(value, after)) yield event;
    after = value.next;
  }
}

/**
 * Replaces long values with their shared copies. A stream keeps its last answer until it has the next one, so each
 * stream would otherwise keep the copy that was read for it.
 */
function withSharedValues(result: Result<Reply, Failure>): Result<Reply, Failure> {
  if (!result.ok) return result;
  const reply = result.value;
  if (reply.kind === "changes") {
    return ok({ ...reply, changes: { ...reply.changes, changes: reply.changes.changes.map(withShared) } });
  }
  if (reply.kind === "page") {
    return ok({ ...reply, page: { ...reply.page, entries: reply.page.entries.map(withShared) } });
  }
  return result;
}

function failureEvent(failure: Failure): string {
  return endEvent(errorResponse(failure).body);
}
