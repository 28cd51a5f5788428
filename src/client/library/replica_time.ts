/** The wall clock of the replicas, for a client whose own clock may be wrong. @module */
import { ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { wallMsOf } from "../../versions/stamp.ts";
import { answerTo } from "../ask.ts";
import type { Calls } from "./calls.ts";
import { STATUS } from "./coordinator.ts";
import { type ClockReading, elapsedMs, readClocks } from "./lease_time.ts";
import { orThrow } from "./quartet_error.ts";

/** An older reading is renewed, because either clock may have been set, or stood still. */
const READING_MS_MAX = 10_000;

/** If the time has gone back by less than this, `nextMicros` still counts upwards. */
const STEP_MICROS_MAX = 1_000_000;

const TIMES = new WeakMap<Calls, ReplicaTime>();

/** Asks a replica for its wall clock minus the client's monotonic clock. */
export async function readClockOffset(calls: Calls): Promise<Result<number, Failure>> {
  const answer = answerTo("status", (await calls.send(STATUS)).result);
  if (!answer.ok) return answer;
  const { clock_stamp, stamps_ahead_ms = 0 } = answer.value.status;
  const wallMs = clock_stamp === undefined ? calls.clock.wallMs() : wallMsOf(clock_stamp) - stamps_ahead_ms;
  return ok(wallMs - calls.clock.nowMs());
}

export class ReplicaTime {
  readonly #calls: Calls;
  #offsetMs: Promise<number> | undefined;
  #asked: ClockReading | undefined;
  #lastMicros = 0;

  static of(calls: Calls): ReplicaTime {
    if (!TIMES.has(calls)) TIMES.set(calls, new ReplicaTime(calls));
    return TIMES.get(calls)!;
  }

  private constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** The microseconds since 1970. Throws `QuartetError`. */
  async nowMicros(): Promise<number> {
    const { clock } = this.#calls;
    if (this.#asked === undefined || elapsedMs(clock, this.#asked) > READING_MS_MAX) {
      this.#asked = readClocks(clock);
      this.#offsetMs = readClockOffset(this.#calls).then((offset) => {
        if (!offset.ok) this.#asked = undefined;
        return orThrow(offset);
      });
    }
    return Math.floor(1000 * (await this.#offsetMs! + clock.nowMs()));
  }

  /** Like `nowMicros`, but greater than the last result, so that these times keep the order of the calls. */
  async nextMicros(): Promise<number> {
    const now = await this.nowMicros();
    const isBehind = now <= this.#lastMicros && now > this.#lastMicros - STEP_MICROS_MAX;
    this.#lastMicros = isBehind ? this.#lastMicros + 1 : now;
    return this.#lastMicros;
  }
}
