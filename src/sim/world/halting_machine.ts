/** Halts a simulated process if one of its steps reads from a damaged or failing disk. @module */
import type { Effect } from "../../replica/core/event.ts";
import type { Machine } from "../../replica/runner.ts";
import { CorruptionError } from "../../storage/corruption.ts";
import { SimDiskError } from "./sim_disk.ts";

/** A machine that calls `halt` for disk errors in a step. A real host halts on all errors in a step. */
export function haltingMachine(machine: Machine, halt: (cause: unknown) => void): Machine {
  return {
    step(now, event): readonly Effect[] {
      try {
        return machine.step(now, event);
      } catch (cause) {
        if (!(cause instanceof CorruptionError || cause instanceof SimDiskError)) throw cause;
        halt(cause);
        return [];
      }
    },
  };
}
