/**
 * The routes for locks. They run the client library against the local replica. Between two requests, the only state
 * of a lock is its key in the keyspace, so any replica can renew or release it.
 * @module
 */
import { parseSpan } from "../../base/span_text.ts";
import { Caller, type CallerLink } from "../../client/caller.ts";
import { Calls } from "../../client/library/calls.ts";
import { type LeasePlace, leaseTtlMs, RenewedKey } from "../../client/library/lease.ts";
import { acquire, MAY_BE_IN_LINE, termsOf, waitOrTry } from "../../client/library/lock.ts";
import { LockLine } from "../../client/library/lock_line.ts";
import { orThrow, QuartetError } from "../../client/library/quartet_error.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { wrongField } from "../../protocol/fields.ts";
import { parseTtl } from "../../transport/codec/ttl.ts";
import { STOPPING } from "../../transport/connection/refusals.ts";
import { parametersOf, TTL, TTL_MS } from "../pages/openapi_fields.ts";
import { transactionResponses } from "../pages/openapi_responses.ts";
import { errorResponse, jsonResponse } from "../server/exchange.ts";
import { type Field, readFields } from "../server/fields.ts";
import { conditionProblem } from "./condition.ts";
import { integerOf } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";

const PATH = "/v1/keyspaces/{keyspace}/locks/{name}";

/** The longest wait for a lock, because proxies commonly end a request that gets no response for longer. */
const WAIT_MS_MAX = 60_000;

/**
 * The longest time to live of a waiter's place in the line. The replica renews the place, so after a crash of the
 * replica it stays until it expires, and blocks everyone behind it, including the same client when it asks again.
 */
const PLACE_TTL_MS_MAX = 10_000;

/**
 * The client library waits this much longer than `request_timeout_ms` for an answer, so that it gets the replica's own
 * timeout error before it gives up.
 */
const GRACE_MS = 500;

const ACQUIRING = [
  {
    ...TTL,
    description: "the lock is lost unless it is renewed within this time: 100ms to 1d; default: 10s",
  },
  TTL_MS,
  {
    ...TTL,
    name: "wait",
    description: "how long to wait for a lock that is held, up to `60s`; default: not at all",
  },
];

const HOLDER = {
  name: "holder",
  description: "`holder` of the answer that has granted the lock",
  isRequired: true,
  schema: { type: "string" },
} as const;

const LOST = "the lock has expired, or was released";

/** Resolves to the body of the response. Throws `QuartetError`. */
type Action = (
  place: LeasePlace,
  name: string,
  fields: Record<string, unknown>,
  gone?: AbortSignal,
) => Promise<object>;

/** The routes that acquire, renew and release a lock. */
export function lockRoutes(backend: Backend): Route[] {
  let calls: Calls | undefined;
  const answer =
    (fields: readonly Field[], action: Action): Route["answer"] =>
    async (
      request,
      { keyspace, name = "" },
    ) => {
      const problem = conditionProblem(request, "is not allowed with a lock");
      if (problem !== undefined) return problem;
      const read = readFields(request, { fields, body: ["json"] });
      if (!read.ok) return read.failure;
      if (name === "") return errorResponse(wrongField("name", name, "text"));
      calls ??= localClient(backend);
      try {
        return jsonResponse(
          200,
          await action({ calls, keyspace }, name, Object.fromEntries(read.value), request.gone),
        );
      } catch (error) {
        if (!(error instanceof QuartetError)) throw error;
        return errorResponse(error.held ? { code: "conflict", message: error.message } : error.failure);
      }
    };
  return [{
    method: "POST",
    path: `${PATH}/acquire`,
    described: {
      summary: "Acquire a lock",
      description:
        "Only in strong keyspaces with text keys. The library and `quartet client lock` share these locks.",
      parameters: parametersOf(...ACQUIRING),
      responses: transactionResponses("Lock", "others hold the lock, or wait for it"),
    },
    answer: answer(ACQUIRING, grant),
  }, {
    method: "POST",
    path: `${PATH}/renew`,
    described: {
      summary: "Keep a lock for another time to live",
      parameters: parametersOf(HOLDER),
      responses: transactionResponses("Renewed", LOST),
    },
    answer: answer([HOLDER], renew),
  }, {
    method: "POST",
    path: `${PATH}/release`,
    described: {
      summary: "Release a lock",
      parameters: parametersOf(HOLDER),
      responses: transactionResponses("Released", LOST),
    },
    answer: answer([HOLDER], release),
  }];
}

const grant: Action = async (place, name, { ttl, ttl_ms, wait = "0s" }, signal) => {
  const ttlMs = leaseTtlMs(orThrow(parseTtl({ ttl, ttl_ms: integerOf(ttl_ms) })));
  const waitMs = String(wait) === "0" ? 0 : parseSpan(String(wait));
  if (waitMs === undefined || waitMs > WAIT_MS_MAX) {
    throw new QuartetError(wrongField("wait", wait, "a time up to 60s, such as 500ms or 10s"));
  }
  const options = { ttlMs, placeTtlMs: Math.min(ttlMs, PLACE_TTL_MS_MAX), signal };
  const lock = await waitOrTry(
    waitMs,
    () => acquire(place, name, { ...options, isTry: false, timeout_ms: waitMs }),
    () => acquire(place, name, { ...options, isTry: true }),
  ).catch((error) => {
    if (!(error instanceof QuartetError) || signal?.reason !== STOPPING) throw error;
    throw new QuartetError({ ...STOPPING, definite: error.cause !== MAY_BE_IN_LINE });
  });
  lock.stopRenewing();
  return { holder: `${lock.terms.value}-${ttlMs}`, key: lock.key, fencing: lock.fencing, ttl_ms: ttlMs };
};

const renew: Action = async (place, name, { holder }) => {
  const lease = leaseOf(place, name, holder);
  await lease.begin({ purpose: "renew" }, { if: [lease.condition] });
  lease.stopRenewing();
  return { ttl_ms: lease.terms.ttlMs };
};

const release: Action = async (place, name, { holder }) => {
  orThrow(await leaseOf(place, name, holder).delete());
  return { released: true };
};

/**
 * Rebuilds the lease of a lock from `holder`, the text `TICKET-TTL` that `acquire` has returned. The ticket is the
 * number that gives a contender its place in the lock's queue. The library can add `@HOST:PID` to a contender's key,
 * but these routes do not, because every replica must be able to compute the key from the ticket alone.
 */
function leaseOf(place: LeasePlace, name: string, holder: unknown): RenewedKey {
  const [, ticket, ttlMs] = /^(\d{1,16})-(\d{1,8})$/.exec(String(holder))?.map(Number) ?? [];
  if (ticket === undefined) {
    throw new QuartetError(wrongField("holder", holder, "the holder that acquire has returned"));
  }
  return new RenewedKey(place, termsOf(new LockLine(name), ticket, leaseTtlMs(ttlMs)));
}

/**
 * A client of the library that sends its requests to `ask` in this process, so that they have the same rights as the
 * HTTP request.
 */
function localClient({ ask, config, selfId, ended }: Backend): Calls {
  const link: CallerLink = {
    attempt: ({ request }, done) =>
      void ask(request).then((result) => done(REAL_CLOCK.nowMs(), { kind: "answered", result })),
    another: () => link,
    onLost: () => {},
    learn: () => {},
    close: () => {},
  };
  const attemptMs = config.settings.requestTimeoutMs + GRACE_MS;
  const replicas = [{ id: selfId, host: "", port: 0 }];
  const caller = new Caller({ link, replicas, areAllMembers: true, timeoutMs: attemptMs });
  return new Calls(caller, { attemptMs, timeoutMs: 2 * attemptMs }, ended);
}
