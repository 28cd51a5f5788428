/** Lets a request wait while its replica is starting, because a proxy does not repeat a write that got an answer. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { HttpRequest, HttpResponse } from "./server/exchange.ts";

const RETRY_MS = 25;

/**
 * Repeats a request while it is refused and `mayRetry` holds. A write whose client has left is not repeated, because it
 * could undo that client's next one.
 */
export async function retryRefused(
  request: HttpRequest,
  answer: (request: HttpRequest) => HttpResponse | Promise<HttpResponse>,
  mayRetry: () => boolean,
): Promise<HttpResponse> {
  for (;;) {
    const isRetried = mayRetry();
    const response = await answer(request);
    if (!isRetried || !isRefusal(response)) return response;
    await delay(RETRY_MS);
    if (request.gone?.aborted) return response;
  }
}

function isRefusal({ status, type, body }: HttpResponse): boolean {
  return status === 503 && type === "application/json" && JSON.parse(body).error?.definite === true;
}
