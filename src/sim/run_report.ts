/** Decides what a finished run reports: violations, reasons why it proves nothing, and warnings. @module */
import { type Keyspace, keyspacesOf } from "../placement/keyspace.ts";
import type { StepLog } from "./clients/step_log.ts";
import type { SkippedFault } from "./faults/accidents.ts";
import type { Nemesis } from "./faults/nemesis.ts";
import { faultName, faultWarnings } from "./faults/warnings.ts";
import {
  counts,
  type Finding,
  type JudgedRun,
  PROVES_NOTHING,
  provesNothing,
  type RunResult,
  simulatorFinding,
} from "./run_judges.ts";
import type { SimWorld } from "./world/sim_world.ts";

/** The parts of a run that its report uses. */
export interface ReportedRun extends Pick<JudgedRun, "scenario" | "config"> {
  readonly world: Pick<SimWorld, "complaints">;
  readonly nemesis: Pick<Nemesis, "diskLosses" | "skipped" | "redundant">;
  readonly workload: { readonly stepLog: StepLog };
}

/** Collects the findings and warnings of a finished run. `judged` are the findings of the checkers. */
export function reportOf(
  run: ReportedRun,
  judged: readonly Finding[],
): Pick<RunResult, "findings" | "warnings"> {
  const { scenario, world, nemesis, workload: { stepLog } } = run;
  const own = world.complaints.map(({ kind, sentence, code }): Finding => ({
    ...simulatorFinding(kind, sentence),
    ...code !== undefined && { code },
  }));
  let findings = [...own, ...judged].filter((finding) => counts(scenario, finding));
  const cause = stepLog.whyAllInvalid(scenario);
  if (cause !== undefined) {
    findings = findings.filter(({ kind }) => kind !== PROVES_NOTHING);
    findings.push(provesNothing(`every request was invalid: ${cause}`));
  }
  // If a lost disk has cost a strong keyspace its majority, replace the resulting findings with "proves
  // nothing". The run still fails, but not with a violation, because no guarantee covers this case.
  for (const keyspace of withoutMajority(run)) {
    const others = findings.filter((finding) => !followsFromLoss(finding, keyspace));
    if (others.length === findings.length) continue;
    findings = [
      ...others,
      provesNothing(`a lost disk left the strong keyspace ${keyspace.name} without a majority`),
    ];
  }
  return {
    findings,
    warnings: [
      ...stepLog.warnings(scenario),
      ...faultWarnings(scenario),
      ...nemesis.skipped.map(skipWarning),
      ...nemesis.redundant.map(({ index = 0, kind, replicas }) =>
        `${faultName(index, kind)} found ${replicas.join(", ")} already down`
      ),
    ],
  };
}

/** The strong keyspaces that have lost a disk, and have too few copies to survive that. */
function withoutMajority({ config, nemesis }: ReportedRun): Keyspace[] {
  return [...keyspacesOf(config).values()].filter((keyspace) =>
    keyspace.config.mode === "strong" && keyspace.copies <= 2 &&
    nemesis.diskLosses.some(({ replica }) => keyspace.isHeldBy(replica))
  );
}

/**
 * Whether a finding is an expected result of a lost disk in a strong keyspace with one or two copies. With two
 * copies, the keyspace is unavailable until an operator acts. With one copy, it also loses its writes.
 */
function followsFromLoss({ judge, kind, keyspace }: Finding, { name, copies }: Keyspace): boolean {
  if (judge !== "simulator") return keyspace === name && (copies === 1 || judge === "convergence");
  if (kind === "agreement") return copies === 1;
  return ["not_ready", "calm_read", "calm_call"].includes(kind);
}

function skipWarning({ index = 0, kind, replicas, reason }: SkippedFault): string {
  const spared = replicas.length > 0 ? ` for ${replicas.join(", ")}` : "";
  return `${faultName(index, kind)} was skipped${spared}: ${reason}`;
}
