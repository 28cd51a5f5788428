/** The `Clock` of a client on a real machine. @module */
import { randomUUID } from "node:crypto";
import { hostname, uptime } from "node:os";
import process from "node:process";
import { ifPermitted } from "../base/permission.ts";
import { clearTimeout, Date, performance, setTimeout } from "../base/real_time.ts";
import type { Clock } from "./clock.ts";

export const REAL_CLOCK: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  uptimeMs: () => ifPermitted({ name: "sys", kind: "osUptime" }, () => 1000 * uptime()),
  after(ms, run, options): () => void {
    const timer = setTimeout(run, ms);
    if (options?.isIdle) timer.unref();
    return () => clearTimeout(timer);
  },
  uniqueName: () => randomUUID(),
  processName: () => ({
    host: ifPermitted({ name: "sys", kind: "hostname" }, hostname) || "unknown",
    pid: process.pid,
  }),
};
