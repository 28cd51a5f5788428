/** Reads what a process has used from /proc. @module */
import { statFields, TICK_US } from "../../src/cli/local/os_process.ts";

/** CPU time and memory of one process. */
export interface ProcessUsage {
  /** User and system time of all threads since the process started. */
  readonly cpuUs: number;
  readonly rssBytes: number;
}

/** The CPU time and memory of a process. Linux only. Throws if there is no such process. */
export function usageOf(pid: number): ProcessUsage {
  const fields = statFields(Deno.readTextFileSync(`/proc/${pid}/stat`));
  const [, kilobytes] = /^VmRSS:\s+(\d+) kB$/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`)) ?? [];
  return {
    cpuUs: (Number(fields[11]) + Number(fields[12])) * TICK_US,
    rssBytes: Number(kilobytes ?? 0) * 1024,
  };
}
