/** Loads the help of all commands into a running replica, which must go on answering meanwhile. @module */
import type { CommandHelp, LoadHelp } from "../../manual/command_help.ts";

/** An import cannot be interrupted. These divide the modules of the commands into parts of similar size. */
const PARTS: readonly (() => Promise<unknown>)[] = [
  () => import("../workload/verb.ts"),
  () => import("../verb_table.ts"),
  () => import("../../sim/world/sim_replica.ts"),
  () => import("../../sim/sim_run.ts"),
];

export const loadHelp: LoadHelp = async (pause) => {
  for (const load of PARTS) {
    await load();
    await pause();
  }
  const pages: CommandHelp[] = [];
  for (const page of (await import("../command_help.ts")).commandHelp()) {
    pages.push(page);
    await pause();
  }
  return pages;
};
