/**
 * The real timers and clocks, for code that runs inside applications. An application's tests may install fake
 * timers, which replace the globals and even the exports of `node:timers`. A client or a test cluster that used
 * the fake timers would wait forever.
 * @module
 */
import { performance as loadedPerformance } from "node:perf_hooks";
import process from "node:process";
import timers from "node:timers";

/**
 * Returns the original of `loaded`, which may already be a fake when this module is loaded. The fakes of jest,
 * vitest and sinon have a `clock` property, which keeps each original under `_name`.
 */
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
