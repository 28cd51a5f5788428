/** Measures work for tests of complexity. @module */
import { cpuUsage } from "node:process";

/** The CPU time of this process. Unlike the clock, it stands still while other programs run. */
export function cpuMs(): number {
  const { user, system } = cpuUsage();
  return (user + system) / 1000;
}
