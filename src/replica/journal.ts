/**
 * The log of a replica. It also keeps the latest events for `status`, and rate-limits the lines about slow requests.
 * @module
 */
import type { Log, LogLevel, Now } from "../ports.ts";
import type { Status } from "../protocol/status.ts";
import type { SlowRequest } from "./core/request_meter.ts";

/**
 * Matches the log lines that `status` shows as events: elections and configuration changes. These lines never contain
 * a key, so they are safe to show to a token that may only monitor.
 */
const EVENT = /a leader was elected$|^the configuration has changed$/;
const EVENTS_MAX = 20;

const SLOW_PAUSE_MS = 1000;

export class Journal implements Log {
  readonly events: NonNullable<Status["events"]>[number][] = [];
  readonly #log: Log;
  readonly #now: () => Now;
  readonly #live = new Set<string>();
  /**
   * The earliest times at which another slow request may be logged: index 0 for untraced requests, 1 for traced ones.
   */
  readonly #slowMs = [0, 0];

  constructor(log: Log, now: () => Now) {
    this.#log = log;
    this.#now = now;
  }

  write(level: LogLevel, text: string, fields?: Parameters<Log["write"]>[2]): void {
    this.#log.write(level, text, fields);
    if (!EVENT.test(text)) return;
    const details = Object.entries(fields ?? {}).filter(([, value]) => value !== undefined);
    this.#remember(`${text}: ${details.map((each) => each.join(" ")).join(", ")}`);
  }

  onPeer(peer: string, state: "up" | "down"): void {
    if (this.#live.has(peer) === (state === "up")) return;
    if (!this.#live.delete(peer)) this.#live.add(peer);
    this.#log.write("info", `a peer is ${state}`, { peer });
    this.#remember(`${peer} is ${state}`);
  }

  #remember(text: string): void {
    if (this.events.push({ wall_ms: this.#now().wallMs, text }) > EVENTS_MAX) this.events.shift();
  }

  onSlow({ steps, level, ...fields }: SlowRequest): void {
    const kind = Number(steps !== undefined);
    const nowMs = this.#now().monotonicMs;
    if (nowMs < this.#slowMs[kind]!) return;
    this.#slowMs[kind] = nowMs + SLOW_PAUSE_MS;
    const texts = steps?.map(({ at_ms, what, replica, replicas = replica ? [replica] : [] }) =>
      [Math.round(at_ms), "ms", what, ...replicas].join(" ")
    );
    this.#log.write("warn", "slow request", { ...fields, consistency: level, steps: texts?.join("; ") });
  }
}
