/**
 * The real timers and clocks, for the code that applications load. Their tests may replace the globals of these names,
 * and even the exports of `node:timers`. A client or a test cluster would then wait forever.
 * @module
 */
import { performance as loadedPerformance } from "node:perf_hooks";
import process from "node:process";
import timers from "node:timers";

/** If fake timers are on already, those of jest, vitest and sinon keep what they have replaced in their clock. */
function real<T>(name: string, loaded: T): T {
  return (loaded as { clock?: Record<string, T> }).clock?.[`_${name}`] ?? loaded;
}

export const setTimeout = real("setTimeout", timers.setTimeout);
export const clearTimeout = real("clearTimeout", timers.clearTimeout);
export const setInterval = real("setInterval", timers.setInterval);
export const clearInterval = real("clearInterval", timers.clearInterval);
export const setImmediate = real("setImmediate", timers.setImmediate);
export const nextTick = real("nextTick", process.nextTick);
export const Date = real("Date", globalThis.Date);
export const performance = loadedPerformance;
