/**
 * Formats the outcome of a request as human-readable text, or as the JSON object that `--json` prints.
 * @module
 */
import { ERRORS } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import type { Output, Paint } from "./output.ts";
import { printable } from "../../base/printable.ts";
import { joinParts } from "./table.ts";
import { replicaOf, versionText } from "../../view/steps.ts";
import { ageText, expiryText, momentText } from "../../view/time.ts";
import { startLines, typedRemedy } from "./remedy_text.ts";

/** Options for formatting a receipt, the summary line that is printed after a request. */
export interface ReceiptOptions {
  /** Whether the request was a read: replicas answer a read, and acknowledge a write. */
  readonly isRead: boolean;
  readonly elapsedMs: number;
  /** The current wall-clock time on this machine. */
  readonly nowMs: number;
  readonly paint: Paint;
  /** Number of siblings that a get found, if there are several. */
  readonly siblingCount?: number;
  /**
   * Whether the request is known to be a get at `ONE` in a strong keyspace. One replica then answers with its
   * own copy, which may be stale.
   */
  readonly isOwnCopy?: boolean;
  /** Columns of the terminal; if absent, the receipt is one line. */
  readonly widthMax?: number | undefined;
}

/**
 * The receipt of a successful request, such as `ok  answered r1 r3 (TWO of 4)  written 12:03:04.123 (3 s ago)
 * by r1  version 3611882619131904  coordinator r1  1.3 ms`.
 */
export function receiptText(
  receipt: Receipt,
  { isRead, isOwnCopy = false, elapsedMs, nowMs, paint, siblingCount, widthMax }: ReceiptOptions,
): string {
  const parts = [
    paint.green("ok"),
    `${ackedText(receipt.acked, isRead)} (${levelText(receipt, { isRead, isOwnCopy })})`,
  ];
  if (siblingCount !== undefined) {
    parts.push(paint.yellow(`${siblingCount} siblings (get --siblings)`));
  }
  if (receipt.beside !== undefined && receipt.beside > 0) {
    parts.push(paint.yellow(`${receipt.beside} other ${receipt.beside === 1 ? "sibling" : "siblings"}`));
  }
  const owed = receipt.owed.map((id) => receipt.owed_down?.includes(id) ? `${id} (down)` : id);
  if (owed.length > 0) parts.push(paint.yellow(`owed ${namesText(owed)}`));
  if (receipt.repaired.length > 0) parts.push(`repaired ${namesText(receipt.repaired)}`);
  if (receipt.version !== undefined) {
    parts.push(...writtenParts("written", receipt.version, { isRead, nowMs }));
  }
  if (receipt.superseded_by !== undefined) {
    parts.push(paint.yellow(`superseded by ${versionText(receipt.superseded_by)}`));
  }
  parts.push(coordinatorText(receipt.coordinator), paint.dim(`${elapsedMs.toFixed(1)} ms`));
  return joinParts(parts, widthMax);
}

const BY_LEASE = "by lease";
const OWN_COPY = "ONE: its own copy, may be stale";

/** The level, such as `TWO of 4`, or `LINEARIZABLE, 2 of 3 needed` for a write to a strong keyspace. */
function levelText(
  { level, required, copies, lease }: Receipt,
  { isRead, isOwnCopy }: { readonly isRead: boolean; readonly isOwnCopy: boolean },
): string {
  if (lease) return `${level}, ${BY_LEASE}`;
  if (level === "LINEARIZABLE") return isRead ? level : `${level}, ${required} of ${copies} needed`;
  return isOwnCopy ? OWN_COPY : `${level} of ${copies}`;
}

/** The replicas that responded: `acked r1 r3` for a write, `answered r1 r3` for a read. */
function ackedText(ids: readonly string[], isRead: boolean): string {
  return `${isRead ? "answered" : "acked"} ${namesText(ids)}`;
}

function namesText(ids: readonly string[]): string {
  return ids.map(printable).join(" ");
}

function coordinatorText(id: string): string {
  return `coordinator ${printable(id)}`;
}

/**
 * Parts of a receipt: `written 12:03:04.123 (3 s ago) by r1`, `version …`, and `expires …` or `expired …` if
 * the value has an expiry time. Only reads show the age.
 */
function writtenParts(
  verb: "written" | "deleted",
  { stamp, origin, wall_ms, expires_ms }: VersionName,
  { isRead, nowMs }: Pick<ReceiptOptions, "isRead" | "nowMs">,
): string[] {
  const age = isRead ? ` (${ageText(wall_ms, nowMs)})` : "";
  const expiry = expires_ms === undefined ? [] : [expiryText(expires_ms, nowMs)];
  return [
    `${verb} ${momentText(wall_ms, nowMs)}${age} by ${replicaOf(origin)}`,
    `version ${stamp}`,
    ...expiry,
  ];
}

/**
 * Formats a failure, such as `unavailable: r2 is starting; try again in a moment`, and lists any replicas
 * that acknowledged or answered the request.
 */
export function failureText(
  failure: Failure,
  { isRead, isOwnCopy = false, nowMs, paint, widthMax }: Omit<ReceiptOptions, "elapsedMs">,
): string {
  const parts = [`${paint.red(failure.code)}: ${printable(failure.message)}`];
  if (failure.acked !== undefined && failure.acked.length > 0) {
    const how = failure.lease ? BY_LEASE : isOwnCopy && OWN_COPY;
    parts.push(`${ackedText(failure.acked, isRead)}${how ? ` (${how})` : ""}`);
  }
  if (failure.version !== undefined) {
    const isWritten = failure.code === "conflict" || failure.version.expires_ms !== undefined;
    const verb = isWritten ? "written" : "deleted";
    parts.push(...writtenParts(verb, failure.version, { isRead, nowMs }));
  }
  if (failure.coordinator !== undefined) parts.push(coordinatorText(failure.coordinator));
  return joinParts(parts, widthMax);
}

/** Converts a successful reply to a JSON object with the fields of the wire protocol. */
export function replyObject(reply: Reply): Record<string, unknown> {
  switch (reply.kind) {
    case "written":
      return { ok: true, ...reply.receipt };
    case "value":
      return {
        ok: true,
        value: reply.value,
        ...(reply.siblings === undefined ? {} : { siblings: reply.siblings }),
        ...reply.receipt,
      };
    case "deleted":
      return { ok: true, deleted: reply.deleted, ...reply.receipt };
    case "counted":
      return { ok: true, count: reply.count, ...reply.receipt };
    case "answers":
    case "values":
      throw new TypeError("the command line sends no batches");
    case "transacted":
      return { ok: true, succeeded: reply.succeeded, results: reply.results, ...reply.receipt };
    case "held":
      return { ok: true, replica: reply.replica, entries: reply.entries, more: reply.more };
    case "page":
      return { ok: true, ...reply.page };
    case "changes":
      return { ok: true, ...reply.changes };
    case "status":
      return { ok: true, status: reply.status };
    case "repaired":
      return { ok: true, replica: reply.replica, dry_run: reply.dry_run, peers: reply.peers };
    case "compacted":
      return {
        ok: true,
        replica: reply.replica,
        before_bytes: reply.before_bytes,
        after_bytes: reply.after_bytes,
      };
    case "registered":
      return { ok: true, registered: reply.client };
    case "led":
      return { ok: true, keyspace: reply.keyspace, leader: reply.leader, term: reply.term };
    case "config":
      return { ok: true, config: reply.config };
    case "faults":
      return { ok: true, replica: reply.replica, faults: reply.faults };
  }
}

/** Converts a failure to a JSON object with the fields of the wire protocol. */
export function failureObject(failure: Failure): Record<string, unknown> {
  const { code, message, definite: _, down: _down, ...counts } = failure;
  return { ok: false, error: code, message, definite: isDefinite(failure), ...counts };
}

/** Prints a failure as text or JSON, and returns its exit code. */
export function reportFailure(
  general: Failure,
  output: Output,
  { isRead = false }: { readonly isRead?: boolean } = {},
): number {
  const failure = withTypedRemedy(general, output);
  if (output.isJson) output.json(failureObject(failure));
  else {
    const { paintErr: paint, widthErr: widthMax } = output;
    output.note(failureText(failure, { isRead, nowMs: Date.now(), paint, widthMax }));
    for (const line of startLines(failure.remedy)) output.note(line, { isWrapped: false });
  }
  return ERRORS[failure.code].exit;
}

/**
 * Adapts the failure's remedy (a command that fixes the problem) to the user's command line; see `typedRemedy`. Also
 * replaces the remedy's command where the message or the advice quotes it.
 */
export function withTypedRemedy(failure: Failure, { invocation }: Output): Failure {
  const { message, advice, remedy: general } = failure;
  if (general === undefined) return failure;
  const remedy = typedRemedy(general, invocation);
  const typed = (text: string): string => text.replace(general.command, () => remedy.command);
  return { ...failure, message: typed(message), ...(advice && { advice: typed(advice) }), remedy };
}
