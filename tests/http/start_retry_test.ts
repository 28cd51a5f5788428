/** Tests of `src/http/start_retry.ts`. @module */
import { assertEquals } from "@std/assert";
import {
  errorResponse,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
} from "../../src/http/server/exchange.ts";
import { retryRefused } from "../../src/http/start_retry.ts";

const STARTING = { code: "unavailable", message: "r1 is starting" } as const;

/** The status that the client gets if the first answer is `first`, and the second a success. */
async function statusAfter(first: HttpResponse, gone?: AbortSignal): Promise<number> {
  const answers = [first, jsonResponse(200, {})];
  return (await retryRefused({ gone } as HttpRequest, () => answers.shift()!, () => true)).status;
}

Deno.test("H15 a starting replica repeats a refused request, but none that may have happened", async () => {
  assertEquals(await statusAfter(errorResponse(STARTING)), 200);
  assertEquals(await statusAfter(errorResponse({ ...STARTING, definite: false })), 503);
  assertEquals(await statusAfter(jsonResponse(503, { ready: false })), 503);
});

Deno.test("H35 a starting replica does not repeat a write whose client has left", async () => {
  assertEquals(await statusAfter(errorResponse(STARTING), AbortSignal.abort()), 503);
});
