/** Sends requests to the replica that served the page, with the secret of the cluster if it has one. */
import { state, update } from "./state.js";

/** @typedef {import("./state.js").Step} Step */
/** @typedef {{ code: string, message: string, definite?: boolean, context?: string, acked?: string[], trace?: Step[] }} Problem */
/**
 * @template T
 * @typedef {{ json: T, error?: undefined } | { json?: undefined, error: Problem }} Answer
 */

/** The key of the secret in `sessionStorage`, which the browser clears when the tab is closed. */
export const SECRET = "quartet secret";
export const POLL_MS = 1000;

/** The page sends its request once the user has stopped typing for this long. */
export const TYPING_MS = 200;

/**
 * Sends a request. Never rejects.
 * @template T
 * @param {string} method
 * @param {string} target
 * @param {{ body?: unknown, headers?: Record<string, string>, timeoutMs?: number, signal?: AbortSignal }} options
 * @returns {Promise<Answer<T>>}
 */
export async function ask(method, target, { body, headers: more, timeoutMs = 10_000, signal } = {}) {
  const secret = sessionStorage.getItem(SECRET);
  try {
    const headers = new Headers(body === undefined ? more : { ...more, "Content-Type": "application/json" });
    // A header has one byte for each character, so the secret is sent as UTF-8 bytes.
    const bytes = new TextEncoder().encode(`Bearer ${secret}`);
    if (secret !== null) headers.set("Authorization", String.fromCharCode(...bytes));
    const response = await fetch(target, {
      method,
      headers,
      body: JSON.stringify(body),
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...signal ? [signal] : []]),
    });
    const json = await response.json();
    if (json.now_ms !== undefined) state.clockLeadMs = json.now_ms - Date.now();
    const isLocked = response.status === 401 || (response.status === 403 && target === "/v1/cluster");
    if (isLocked && state.login === undefined && secret === sessionStorage.getItem(SECRET)) {
      const login = { text: "", isRefused: secret !== null };
      update({ login, view: undefined, page: undefined, copies: "", tables: [] });
      document.getElementById("secret")?.focus();
    }
    return response.ok ? { json } : { error: json.error ?? { code: response.status, message: "no reason" } };
  } catch {
    // Use our own message, because the browser's, such as "Failed to fetch", names neither the replica nor a
    // reason.
    const outcome = method === "GET" ? "" : " The request may have taken effect.";
    return {
      error: { code: "no answer", message: `The replica at ${location.host} does not answer.${outcome}` },
    };
  }
}

/**
 * Keeps one part of the state up to date while the page is visible.
 * @template T
 */
export class Poll {
  #running = new AbortController();
  #options;

  /**
   * `target` is undefined if there is nothing to ask. `show` returns the time from one request to the next.
   * @param {{ target(): string | undefined, show(answer: Answer<T>): number, timeoutMs?: number }} options
   */
  constructor(options) {
    this.#options = options;
  }

  /** Polls again after `delayMs`. Aborts the earlier request, so that a late answer never replaces a newer one. */
  restart(delayMs = 0) {
    this.#running.abort();
    this.#running = new AbortController();
    const { signal } = this.#running;
    setTimeout(() => this.#ask(signal), delayMs);
  }

  /** @param {AbortSignal} signal */
  async #ask(signal) {
    const target = this.#options.target();
    if (signal.aborted || target === undefined || document.hidden || state.login !== undefined) return;
    const begunMs = performance.now();
    /** @type {Answer<T>} */
    const answer = await ask("GET", target, { signal, timeoutMs: this.#options.timeoutMs });
    if (signal.aborted || state.login !== undefined) return;
    const intervalMs = this.#options.show(answer);
    if (intervalMs < Infinity) this.restart(intervalMs - (performance.now() - begunMs));
  }
}
