/**
 * Changes the cluster configuration: asks for confirmation, proposes the change, and waits until the change
 * takes effect.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Agreed, type ClusterTable, configOf, isSameContent } from "../../config/agreed.ts";
import { segmentProblem } from "../../config/stored_data.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { ConfigStatus } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { Flags } from "../text/arguments.ts";
import { reportFailure } from "../text/receipt.ts";
import type { Call } from "../text/verb.ts";
import { copyProgress, plannedCopies } from "../../placement/copies.ts";
import { presentCluster } from "./present.ts";
import { copyLines, type MoveView, plannedCopyLines, planOf } from "../view/change_plan.ts";
import { askStatuses, statusesIn, type StatusView, unexpectedAnswer } from "../view/cluster.ts";
import { missingForUp } from "../verbs/wait.ts";

/** Default for `--timeout`: the time that a change has to take effect. Copying much data may take longer. */
const TIMEOUT_DEFAULT_MS = 600_000;
const POLL_INTERVAL_MS = 100;
/** Time between two progress reports while keys are being copied. */
const PROGRESS_INTERVAL_MS = 5000;
const ANSWER_MS = 2000;

/** The flags of most verbs that change the configuration. */
export const CHANGE_FLAGS: Flags = {
  "dry-run": { help: "print the changes without applying them" },
  yes: { help: "do not ask for confirmation" },
};

/** How to make a change. */
export interface ChangeOptions {
  readonly isDryRun: boolean;
  /** Whether to make the change without asking the user. */
  readonly isAgreed: boolean;
  /** Replicas that are permanently lost. */
  readonly gone?: readonly string[];
}

/** Reads `CHANGE_FLAGS`. */
export function changeOptions(flags: ReadonlyMap<string, string>): ChangeOptions {
  return { isDryRun: flags.has("dry-run"), isAgreed: flags.has("yes") };
}

/** Changes the content of the configuration with `edit`. Returns the exit code. */
export async function changeConfiguration(
  call: Call,
  edit: (current: Agreed) => Result<ClusterTable, string>,
  { isDryRun, isAgreed, gone = [] }: ChangeOptions,
): Promise<number> {
  const { output } = call;
  const refuse = (message: string): number => reportFailure({ code: "malformed_request", message }, output);
  const [current, views] = await Promise.all([newestConfiguration(call), askAllStatuses(call)]);
  if (!current.ok) return reportFailure(current.failure, output);
  const content = edit(current.value);
  if (!content.ok) return refuse(content.failure);
  const [before, after] = [current.value.content, content.value].map((table) => configOf({ content: table }));
  if (!before!.ok || !after!.ok) return refuse(problemsOf(after!));
  const { step, former } = current.value;
  const running = step === "copy" ? configOf({ content: former! }) : before!;
  if (!running.ok) return refuse(problemsOf(running));
  const { changes, refusal } = planOf(before!.value, after!.value, gone, running.value);
  if (changes.length === 0) {
    if (output.isJson) output.json({ ok: true, number: current.value.number, changes, replicas: [] });
    else output.note(`${output.paintErr.green("ok")}  nothing to change`);
    return 0;
  }
  const change = { before: before!.value, after: after!.value, running: running.value };
  const copies = plannedCopies(change, statusesIn(views)) ?? [];
  const plan = { changes, ...(copies.length > 0 && { copies }) };
  if (!output.isJson) { for (const line of [...changes, ...plannedCopyLines(copies)]) output.line(line); }
  if (refusal !== undefined) return refuse(refusal);
  const problem = segmentProblem(before!.value.settings, after!.value.settings, statusesIn(views));
  if (problem !== undefined) return refuse(`nothing has changed: ${problem}`);
  const replicas = after!.value.members.map(({ id }) => id);
  if (isDryRun) {
    if (output.isJson) output.json({ ok: true, number: current.value.number, ...plan, replicas });
    return 0;
  }
  if (!isAgreed) {
    if (call.isStdinTaken === true || !Deno.stdin.isTerminal()) {
      return refuse("nothing has changed: there is no terminal to confirm the change; add --yes");
    }
    if (!/^y(es)?$/i.test(prompt("make this change? [y/N]") ?? "")) {
      output.note("nothing has changed");
      return ERRORS.malformed_request.exit;
    }
  }
  const beganMs = performance.now();
  const down = views.filter(isDown).map(({ replica }) => replica.id).filter((id) => replicas.includes(id));
  const changed = await carryOut(call, current.value.number, { content: content.value, gone, down });
  if (!changed.ok) return reportFailure(changed.failure, output);
  const tookMs = Math.round(performance.now() - beganMs);
  const number = changed.value;
  if (output.isJson) output.json({ ok: true, number, ...plan, replicas, took_ms: tookMs });
  else {
    const later = down.map((id) => `; ${id} is down, and follows when it is back`).join("");
    output.note(
      `${output.paintErr.green("ok")}  configuration ${number} is in effect after ${tookMs} ms${later}`,
    );
  }
  return 0;
}

async function askAllStatuses(call: Call): Promise<StatusView[]> {
  const cluster = await presentCluster(call);
  return cluster.ok ? await askStatuses(call.caller, cluster.value.members, ANSWER_MS) : [];
}

/** Whether a replica cannot be reached. A slow replica times out instead, and does not count as down. */
function isDown({ result }: StatusView): boolean {
  return !result.ok && result.failure.code === "unavailable";
}

/**
 * Finds the move of keys that is in progress; undefined if no replica reports one. `views` holds the replica
 * statuses that the caller has already fetched.
 */
export async function findMove(
  call: Pick<Call, "caller">,
  views: readonly StatusView[] = [],
): Promise<MoveView | undefined> {
  // Skip the replicas whose status request failed. Why: asking them could cost another timeout.
  const silent = views.filter(({ result }) => !result.ok).map(({ replica }) => replica.id);
  const known = (await askConfigurations(call, silent)).flatMap((answer) => answer.ok ? [answer.value] : []);
  const newest = newestOf(known);
  const config = newest?.step && configOf(newest);
  if (!config || !config.ok) return undefined;
  // The client's cluster file may not list newly added members.
  const others = config.value.members.filter(({ id }) => !views.some(({ replica }) => replica.id === id));
  call.caller.learn(others);
  const statuses = statusesIn([...views, ...await askStatuses(call.caller, others, ANSWER_MS)]);
  const waitsFor = known.find((each) => each.number === newest!.number && each.waits_for)?.waits_for;
  const waiting = waitsFor === undefined ? {} : { waits_for: waitsFor };
  return { step: newest!.step!, ...waiting, copies: copyProgress(newest!, statuses) };
}

/** The newest configuration that any replica reports. */
export async function newestConfiguration(call: Call): Promise<Result<ConfigStatus, Failure>> {
  const all = await askConfigurations(call);
  const known = all.flatMap((answer) => answer.ok ? [answer.value] : []);
  if (known.length === 0) {
    const failure = all.find((answer) => !answer.ok);
    return fail(
      failure?.ok === false ? failure.failure : { code: "unavailable", message: "no replica answered" },
    );
  }
  return ok(newestOf(known)!);
}

function newestOf(known: readonly ConfigStatus[]): ConfigStatus | undefined {
  return known.reduce<ConfigStatus | undefined>(
    (newest, each) => newest === undefined || each.number > newest.number ? each : newest,
    undefined,
  );
}

/** Asks each replica, except those in `except`, for its newest known configuration. */
export async function askConfigurations(
  call: Pick<Call, "caller">,
  except: readonly string[] = [],
): Promise<Result<ConfigStatus, Failure>[]> {
  const members = await call.caller.members();
  if (!members.ok) return [members];
  return await Promise.all(
    members.value.filter(({ id }) => !except.includes(id)).map(async ({ id }) => {
      const { result } = await call.caller.ask(id, { op: "config" }, ANSWER_MS);
      if (!result.ok) return result;
      return result.value.kind === "config"
        ? ok(result.value.config)
        : fail(unexpectedAnswer(result.value.kind));
    }),
  );
}

/**
 * Proposes the change, waits until the change is in effect, and returns the new configuration number. `down`
 * lists the replicas that were down before the change. Only a change that moves keys waits for these
 * replicas.
 */
async function carryOut(
  call: Call,
  before: number,
  { content, gone, down }: {
    readonly content: ClusterTable;
    readonly gone: readonly string[];
    readonly down: readonly string[];
  },
): Promise<Result<number, Failure>> {
  const { timeoutMs = TIMEOUT_DEFAULT_MS, output } = call;
  const endMs = performance.now() + timeoutMs;
  const request = { op: "configure", number: before, content, ...(gone.length > 0 && { gone }) } as const;
  const proposed = await propose(call, request, endMs);
  if (!proposed.ok) return proposed;
  const number = proposed.value;
  let shown = "";
  let progressMs = performance.now() + PROGRESS_INTERVAL_MS;
  for (;;) {
    const known = (await askConfigurations(call)).flatMap((answer) => answer.ok ? [answer.value] : []);
    const newest = newestOf(known);
    const late = known.find(({ running }) => running < (newest?.number ?? number));
    const waiting = newest?.step !== undefined
      ? `${newest.step}: ${known.find(({ waits_for }) => waits_for !== undefined)?.waits_for ?? "begins"}`
      : late !== undefined
      ? `${late.replica} still runs with configuration ${late.running}`
      : newest && await missingAfter(call, newest, down);
    if (newest !== undefined && newest.number >= number && waiting === undefined) return ok(newest.number);
    if (performance.now() > endMs) {
      const message = `the change goes on, but is not in effect after ${timeoutMs} ms (${
        waiting ?? "no answer"
      })`;
      return fail({ code: "timeout", message });
    }
    if (waiting !== undefined && waiting !== shown && !output.isJson) output.note(shown = waiting);
    if (newest?.step === "copy" && !output.isJson && performance.now() > progressMs) {
      progressMs = performance.now() + PROGRESS_INTERVAL_MS;
      for (const line of copyLines((await findMove(call))?.copies ?? [])) output.note(line);
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

/**
 * Proposes a change, and retries until `endMs` while the outcome is unknown. Returns the new configuration
 * number.
 */
async function propose(
  call: Call,
  request: Extract<Request, { readonly op: "configure" }>,
  endMs: number,
): Promise<Result<number, Failure>> {
  for (let isRepeated = false;; isRepeated = true) {
    const { result } = await call.caller.request(request);
    if (result.ok) {
      return result.value.kind === "config"
        ? ok(result.value.config.number)
        : fail(unexpectedAnswer(result.value.kind));
    }
    if (isDefinite(result.failure) && !isRepeated) return result;
    const newest = await newestConfiguration(call);
    if (newest.ok && newest.value.number > request.number) {
      return isSameContent(newest.value.content, request.content) ? ok(newest.value.number) : result;
    }
    if (isDefinite(result.failure) || performance.now() > endMs) return result;
  }
}

/** The first reason why the replicas are not up after a change; undefined if no reason is known. */
async function missingAfter(
  call: Call,
  { content }: Agreed,
  down: readonly string[],
): Promise<string | undefined> {
  const config = configOf({ content });
  if (!config.ok) return undefined;
  const { members } = config.value;
  call.caller.learn(members);
  const needed = members.filter(({ id }) => !down.includes(id));
  const missing = await missingForUp(call, needed, { areAll: true });
  return missing.ok ? missing.value[0] : missing.failure.message;
}

function problemsOf(config: ReturnType<typeof configOf>): string {
  return config.ok ? "" : config.failure.map(({ path, message }) => `${path}: ${message}`).join("; ");
}
