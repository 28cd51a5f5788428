/**
 * Loads the help pages of all commands in small steps, so that a running replica keeps answering requests.
 *
 * @module
 */
import type { CommandHelp, LoadHelp } from "../../manual/command_help.ts";

/**
 * Modules to import one at a time, with a pause after each. An import cannot be interrupted, so importing all
 * commands at once would block the replica for too long. These imports split the work into parts of similar size.
 */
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
