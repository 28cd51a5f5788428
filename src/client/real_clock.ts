/** The `Clock` of a client on a real machine. @module */
import { randomUUID } from "node:crypto";
import { clearTimeout, Date, performance, setTimeout } from "../base/real_time.ts";
import type { Clock } from "./clock.ts";

export const REAL_CLOCK: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(ms, run, options): () => void {
    const timer = setTimeout(run, ms);
    if (options?.isIdle) timer.unref();
    return () => clearTimeout(timer);
  },
  uniqueName: () => randomUUID(),
};
