/** Logs each repeated warning at most once a minute. @module */
import type { TransportLog } from "./transport_options.ts";

/** Minimum time before the same warning is logged again. */
const REPEAT_MS = 60_000;
/**
 * Limit on the number of different warnings within `REPEAT_MS`. Why: warnings contain text from clients, and
 * a client must not be able to fill the disk.
 */
const WARNINGS_MAX = 64;

/** A rate-limited log for the warnings of one transport. */
export class WarningLog {
  readonly #log: TransportLog;
  readonly #nowMs: () => number;
  /** The time at which each warning was last logged, by its text and reason. */
  readonly #loggedMs = new Map<string, number>();

  constructor(log: TransportLog, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  /** Logs the warning, unless the same warning or `WARNINGS_MAX` others were logged recently. */
  warn(text: string, fields: Readonly<Record<string, string>>): void {
    const nowMs = this.#nowMs();
    const warning = `${text} ${fields.reason}`;
    for (const [old, ms] of this.#loggedMs) if (nowMs - ms >= REPEAT_MS) this.#loggedMs.delete(old);
    if (this.#loggedMs.has(warning) || this.#loggedMs.size >= WARNINGS_MAX) return;
    this.#loggedMs.set(warning, nowMs);
    this.#log.write("warn", text, fields);
  }
}
