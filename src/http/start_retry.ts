/**
 * Retries a request while its replica is starting, instead of answering with an error. A proxy in front of the cluster
 * does not repeat a write on another replica once it has got a response, so the error would reach the client.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import type { HttpRequest, HttpResponse } from "./server/exchange.ts";

const RETRY_MS = 25;

/**
 * Repeats a request while it is refused with a definite 503 and `mayRetry` holds. Stops once the client has
 * disconnected, because a late write could overwrite that client's next write.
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
