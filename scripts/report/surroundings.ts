/** Records when, on which machine and at which commit a report was generated. @module */
import { cpus } from "node:os";
import { QUARTET_VERSION } from "../../src/base/quartet_version.ts";
import { commitName } from "../repository.ts";

/** The information at the top of a report. */
export interface Surroundings {
  /** The time of the report, such as `2026-11-20 10:31 UTC`. */
  readonly madeAt: string;
  /** The commit, as formatted by `commitName`. Changes to the report file itself do not add a `+`. */
  readonly commit: string;
  readonly quartet: string;
  readonly deno: string;
  readonly v8: string;
  readonly typescript: string;
  /** Each kind of machine that has run a part, such as `linux 6.1 x86_64, 2 × AMD EPYC`. */
  readonly systems: readonly string[];
}

/** Collects the information at the top of a report. `output` is the path of the report file. */
export function lookAround(output: string): Surroundings {
  const { os, arch } = Deno.build;
  return {
    madeAt: `${new Date().toISOString().slice(0, 16).replace("T", " ")} UTC`,
    commit: commitName([output]),
    quartet: QUARTET_VERSION,
    ...Deno.version,
    systems: [
      `${os} ${Deno.osRelease()} ${arch}, ${navigator.hardwareConcurrency} × ${cpus()[0]?.model || arch}`,
    ],
  };
}
