/** Measures the CPU time of this process and of its children. @module */
import process from "node:process";

export interface CpuTime {
  readonly cpuSeconds: number;
  /**
   * The time of the children that have ended, and of the processes that they have waited for. A replica that outlives the
   * command that started it is not counted. Always 0 on other systems than Linux.
   */
  readonly childSeconds: number;
}

/** The unit of `/proc`, whatever the kernel's own clock is. */
const TICKS_PER_SECOND = 100;

/** The time since `before`, or since the start of the process. */
export function cpuTime(before: CpuTime = { cpuSeconds: 0, childSeconds: 0 }): CpuTime {
  const { user, system } = process.cpuUsage();
  return {
    cpuSeconds: (user + system) / 1e6 - before.cpuSeconds,
    childSeconds: childTicks() / TICKS_PER_SECOND - before.childSeconds,
  };
}

function childTicks(): number {
  try {
    // The fields 16 and 17 of proc(5), `cutime` and `cstime`. Field 2 is a name in parentheses, which may have spaces.
    const fields = Deno.readTextFileSync("/proc/self/stat").split(") ").at(-1)!.split(" ");
    return Number(fields[13]) + Number(fields[14]);
  } catch {
    return 0;
  }
}
