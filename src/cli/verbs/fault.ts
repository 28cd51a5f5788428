/** `fault`: injects faults into a running cluster, lists them, and ends them. @module */
import { causeOf } from "../../base/problem.ts";
import { ok, type Result } from "../../base/failure.ts";
import { ask } from "../../client/ask.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { ActiveFault } from "../../protocol/fault.ts";
import { FAULT_MS_DEFAULT, FAULT_MS_MAX } from "../../protocol/limits.ts";
import type { FaultRequest } from "../../protocol/request.ts";
import { presentCluster } from "../cluster/present.ts";
import { parseDurationMs, UsageError, wordCountError } from "../text/arguments.ts";
import { printable } from "../../base/printable.ts";
import { failureObject, reportFailure } from "../text/receipt.ts";
import { defineVerb, OPTIONAL_WORD, OTHER_WORDS } from "../text/syntax.ts";
import { formatTable } from "../text/table.ts";
import type { Action, Call, Verb } from "../text/verb.ts";
import { faultRows } from "../../view/faults.ts";
import { type FaultAction, type FaultPlanner, parseFaultAction, parseFaultPlan } from "./fault_words.ts";

/** `fault KIND [IDS…]` */
export const FAULT: Verb = defineVerb({
  name: "fault",
  words: "KIND [IDS…]",
  summary: "injects a fault into a running cluster for a limited time",
  details: `  partition IDS IDS…  the groups cannot reach each other; replicas in no group reach all
  isolate IDS         these replicas cannot reach any other, and no other reaches them
  one-way IDS IDS     messages from the first replicas to the second are lost
  delay IDS TIME      messages to and from these replicas are delayed: 1ms to 60s
  drop IDS PERCENT    this share of the messages to and from these replicas is lost, such as 20%
  pause IDS           these replicas stop: they process no message and no request
  skew IDS TIME       the clocks of these replicas are ahead or behind: +60s, -5m, up to 24h
  list                lists the faults of all replicas
  heal                ends all faults on all replicas

IDS is one replica or several, such as r1,r2. Needs faults = true in the cluster file (without one, QUARTET_FAULTS=true on
every member, also those that join later), and a secret if the replicas listen on more than the loopback address. A fault ends
after a minute, or after the time given with --for, at most 1h, or when the replica restarts. It outlasts changes of the
configuration, and status shows it.

Connections between replicas stay open, so peers notice a fault only by timeouts. Clients can still reach all replicas except
paused ones. Under load, messages travel in batches, and drop loses whole batches. Faults of different kinds combine; a new
delay, drop, pause or skew replaces the last one of its kind on the same replica. Faults do not touch disks. To crash a local
replica, use quartet replica --local kill r2.

Exits with 0 if all affected replicas have applied the fault. heal and list ignore replicas that are down.

EXAMPLES
  quartet client fault partition r1,r2 r3,r4 --for 20s
  quartet client fault isolate r3
  quartet client fault one-way r1 r2
  quartet client fault delay r3 50ms
  quartet client fault drop r3 20% --for 5m
  quartet client fault pause r2 --for 3s
  quartet client fault skew r2 +60s
  quartet client fault list
  quartet client fault heal`,
  operands: { word: OPTIONAL_WORD, words: OTHER_WORDS },
  flags: {
    for: { value: "TIME", help: "how long the fault lasts; default 1m, at most 1h", parse: parseForMs },
  },
  prepare({ word, words }, { for: forMs }): Action {
    const action = parseFaultAction(word);
    if (action !== "list" && action !== "heal") {
      const planner = parseFaultPlan(action, words);
      return (call) => breakCluster(call, planner, forMs ?? FAULT_MS_DEFAULT);
    }
    if (words.length > 0) {
      const hint = action === "heal" ? "; it ends all faults on all replicas" : "";
      throw wordCountError({ name: `fault ${action}`, words: "no arguments" }, words, hint);
    }
    if (forMs !== undefined) throw new UsageError(`fault ${action} takes no --for`);
    return (call) => healOrList(call, action);
  },
});

function parseForMs(text: string): number {
  const forMs = parseDurationMs(text, "for");
  if (forMs <= FAULT_MS_MAX) return forMs;
  throw new UsageError(`--for ${text}: too long; allowed: up to ${FAULT_MS_MAX / 3_600_000}h`);
}

/** The faults of one replica, or the failure of the request. */
export interface FaultAnswer {
  readonly id: string;
  readonly result: Result<readonly ActiveFault[], Failure>;
}

async function breakCluster(call: Call, planner: FaultPlanner, forMs: number): Promise<number> {
  const cluster = await presentCluster(call);
  if (!cluster.ok) return reportFailure(cluster.failure, call.output);
  const plan = planner(cluster.value.members.map(({ id }) => id));
  const answers = await Promise.all(
    [...plan].map(([id, fault]) =>
      askReplica(call, id, { op: "fault", action: "set", fault, for_ms: forMs })
    ),
  );
  return report(call, answers, { needsAll: true, none: "" });
}

async function healOrList(call: Call, action: Extract<FaultAction, "list" | "heal">): Promise<number> {
  const cluster = await presentCluster(call);
  if (!cluster.ok) return reportFailure(cluster.failure, call.output);
  const answers = await Promise.all(
    cluster.value.members.map(({ id }) => askReplica(call, id, { op: "fault", action })),
  );
  const none = action === "list" ? "no faults" : "healed: no faults";
  return report(call, answers, { needsAll: false, none });
}

async function askReplica({ caller }: Call, id: string, request: FaultRequest): Promise<FaultAnswer> {
  const result = await ask(caller, id, request);
  return { id, result: result.ok ? ok(result.value.faults) : result };
}

/** Prints the answers of the replicas, and returns the exit code. */
function report(
  { output }: Call,
  answers: readonly FaultAnswer[],
  { needsAll, none }: { readonly needsAll: boolean; readonly none: string },
): number {
  const isDown = ({ down }: Failure): boolean => !needsAll && down === true;
  const views = answers.flatMap(({ id, result }) => result.ok ? [{ id, faults: result.value }] : []);
  const failures = answers.flatMap(({ id, result }) => result.ok ? [] : [{ id, failure: result.failure }]);
  // For heal and list, an unreachable replica is not an error, unless no replica answers. Why: an unreachable
  // replica is probably down, and then has no faults.
  const isWrong = ({ failure }: { failure: Failure }): boolean =>
    needsAll || views.length === 0 || failure.code !== "unavailable";
  const wrong = failures.find(isWrong)?.failure;
  const isEverywhere = failures.length === answers.length &&
    new Set(failures.map(({ failure }) => failure.code)).size === 1;
  // If all replicas refuse the request as invalid with the same code, print the error once and not for each replica.
  if (wrong !== undefined && isEverywhere && ERRORS[wrong.code].exit === 2) {
    return reportFailure(wrong, output);
  }
  if (output.isJson) {
    output.json(faultsObject(answers, { isOk: wrong === undefined }));
  } else {
    const { paintOut, paintErr, widthOut } = output;
    const table = formatTable(faultRows(views), {
      widthMax: widthOut,
      paint: (text, row) => row === 0 ? paintOut.bold(text) : text,
    });
    for (const line of table) output.line(line);
    if (table.length === 0 && views.length > 0) output.note(`${paintErr.green("ok")}  ${none}`);
    for (const { id, failure } of failures) {
      const what = isDown(failure) ? `${id} is down and has no faults` : `${id} failed`;
      const why = isDown(failure) ? causeOf(failure) : `${failure.code}: ${failure.message}`;
      output.note(`${paintErr.yellow(what)}: ${printable(why)}`);
    }
  }
  return wrong === undefined ? 0 : ERRORS[wrong.code].exit;
}

/** The object that `fault --json` prints. */
export function faultsObject(
  answers: readonly FaultAnswer[],
  { isOk }: { readonly isOk: boolean },
): Record<string, unknown> {
  return {
    ok: isOk,
    replicas: answers.map(({ id, result }) => ({
      id,
      ...(result.ok ? { faults: result.value } : failureObject(result.failure)),
    })),
  };
}
