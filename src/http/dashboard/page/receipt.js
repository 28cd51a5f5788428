/** The answer to a request as one line, with its steps. */
/** @import { KeyCopies } from "../compare_copies.ts" */
/** @import { Receipt, Sibling } from "../../../protocol/reply.ts" */
/** @import { Step } from "./state.js" */
import { readable } from "./controls.js";
import { expiryText, timeText, visible } from "./copies.js";

/** @typedef {Omit<Receipt, "trace"> & { trace?: Step[], value?: string, siblings?: Sibling[] }} KeyReply */
/** @typedef {import("./requests.js").Answer<KeyReply>} KeyAnswer */

const RECEIPT_VALUE_CHARS = 40;

/**
 * Builds the receipt for an answer. `before` has the copies that the page showed before a get.
 * @type {(method: string, answer: KeyAnswer, begunMs: number, before?: KeyCopies) => { text: string, look: string, trace: Step[] }}
 */
export function receiptOf(method, { json, error }, begunMs, before) {
  const verb = method === "GET" ? "answered" : "acked";
  const { trace: steps = [], acked = [] } = error ?? json;
  const trace = withStaleAnswers(steps, before);
  const isStale = acked.length > 0 &&
    acked.every((id) => trace.some((step) => step.isStale && step.replica === id));
  const parts = error
    ? [`${error.code}: ${error.message}`, acked.length > 0 && `${verb} ${acked.join(" ")}`]
    : [...receiptParts(json, verb), `${(performance.now() - begunMs).toFixed(1)} ms`];
  const text = readable([...parts, isStale && "a stale answer"].filter(Boolean).join(" · "));
  const failureLook = error?.code === "not_found" ? "note" : "bad";
  const successLook = isStale || json?.superseded_by ? "notable" : "good";
  const look = error ? failureLook : successLook;
  return { text: visible(text), look, trace };
}

/** @type {(reply: KeyReply, verb: string) => (string | false | undefined)[]} */
function receiptParts(reply, verb) {
  const { acked, level, copies, owed, repaired, siblings, value, version, coordinator } = reply;
  const rest = (value?.length ?? 0) > RECEIPT_VALUE_CHARS ? "…" : "";
  return [
    "ok",
    `${verb} ${acked.join(" ")} (${level} of ${copies})`,
    reply.lease && "by lease",
    value !== undefined && `got ${JSON.stringify(value.slice(0, RECEIPT_VALUE_CHARS))}${rest}`,
    siblings && `${siblings.length} siblings`,
    reply.superseded_by && "a later write wins over this one",
    version?.expires_ms !== undefined && `expires ${expiryText(version.expires_ms)}`,
    owed.length > 0 &&
    `owed ${owed.map((id) => reply.owed_down?.includes(id) ? `${id} (down)` : id).join(" ")}`,
    repaired.length > 0 && `repaired ${repaired.join(" ")}`,
    verb === "answered" && version && `version of ${timeText(version.wall_ms)}`,
    `coordinator ${coordinator}`,
  ];
}

/**
 * Marks the answers that are older than another answer, or come from a copy that was known to be stale.
 * @type {(trace: Step[], before: KeyCopies | undefined) => Step[]}
 */
function withStaleAnswers(trace, before) {
  const stamps = trace.map(({ what, version }) => what === "answered" && version ? version.stamp : 0);
  return trace.map((step) => {
    const copy = before?.copies.find(({ id }) => id === step.replica);
    const wasBehind = copy?.state === "stale" || copy?.state === "missing";
    const greatest = Math.max(...stamps, wasBehind ? before?.newest[0]?.stamp ?? 0 : 0);
    return { ...step, isStale: step.what === "answered" && (step.version?.stamp ?? 0) < greatest };
  });
}
