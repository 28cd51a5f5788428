/** The chosen key: its copies, and the requests for it. */
/** @import { KeyCopies } from "../compare_copies.ts" */
/** @import { Base, Draft } from "./draft.js" */
/** @import { Receipt } from "./outcomes.js" */
/** @import { KeyAnswer, KeyReply } from "./receipt.js" */
/** @import { Write } from "./state.js" */
import { readable } from "./controls.js";
import { copiesIntervalMs, visible } from "./copies.js";
import {
  baseOf,
  baseOfCopies,
  hasForeignChange,
  isEdited,
  isOwnValue,
  shownField,
  storedText,
  ttlFields,
} from "./draft.js";
import { Outcomes } from "./outcomes.js";
import { receiptOf } from "./receipt.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, hasSiblings, state, update } from "./state.js";

export const keyOutcomes = new Outcomes(3);

export const VERBS = /** @type {const} */ ({ PUT: "Put", DELETE: "Delete" });

/** The errors with which a replica refuses a key. @type {readonly unknown[]} */
const KEY_ERRORS = ["key_out_of_range", "malformed_request", "too_large"];

/** Increases with each request and each choice of a key, so that a late answer can be recognized. */
let requestSerial = 0;

/** Identifies the newest versions at the last poll. A value from a get stays in the form until they change. */
let polledName = /** @type {string | undefined} */ (undefined);

/** @type {Poll<KeyCopies>} */
export const copiesPoll = new Poll({
  target: () => state.key === "" ? undefined : keyPath("copies"),
  show({ json, error }) {
    update({ copies: error ? error.message : json });
    const base = json && baseOfCopies(json);
    if (base) follow(base);
    return copiesIntervalMs(json ? [json] : []);
  },
});

/**
 * Updates the form with the stored value, unless the user has edited the form.
 * @param {Base} base
 */
function follow(base) {
  const { draft, isLoading } = state;
  const isNews = base.name !== polledName;
  polledName = base.name;
  if (draft.base !== undefined && (isEdited(draft) || !isNews)) return;
  const context = base.name === draft.base?.name ? draft.context : undefined;
  update({ draft: { ...draft, base, context }, isLoading: false });
  // Select the loaded value if the cursor is already in the empty value field. The user is about to type a whole
  // value, which should replace the loaded text.
  const field = document.activeElement;
  if (field instanceof HTMLTextAreaElement && !draft.base && !draft.edit && !isLoading) field.select();
}

export function keyspacePath() {
  return `/v1/keyspaces/${encodeURIComponent(state.keyspace)}`;
}

/**
 * The URL of the chosen key. The key is in the query, because browsers remove the segments `.` and `..` from a
 * path.
 * @param {string} collection
 */
function keyPath(collection) {
  return `${keyspacePath()}/${collection}?${new URLSearchParams({ key: state.key })}`;
}

/**
 * Opens a key in the form, and sets an unfinished edit aside.
 * @type {(keyspace: string, key: string, base?: Base) => void}
 */
export function chooseKey(keyspace, key, base) {
  const { unsaved } = state;
  const at = unsaved.findLastIndex((each) => each.keyspace === keyspace && each.key === key);
  const kept = at < 0 ? undefined : unsaved.splice(at, 1)[0]?.draft;
  if (isOpen({ keyspace, key }) && !kept) return;
  setEditAside();
  openKey({ keyspace, key, draft: kept ?? { base, ttl: "" }, isLoading: key !== "" && !kept && !base }, 0);
}

/** @type {(name: { keyspace: string, key: string }) => string} */
export const subjectOf = ({ keyspace, key }) => JSON.stringify([keyspace, key]);

/** @type {(name: { keyspace: string, key: string }) => boolean} */
export const isOpen = (name) => subjectOf(name) === subjectOf(state);

function setEditAside() {
  const { keyspace, key, draft } = state;
  if (isEdited(draft)) state.unsaved.push({ keyspace, key, draft });
}

/**
 * Switches to a key that the user has typed. Keeps the edits in the other fields, but drops the value that was
 * loaded for the previous key. An edit for which Put was pressed stays with its key, because the form would
 * otherwise offer to put it over the new one. It returns when that key is typed into a form without edits.
 * @param {string} key
 */
export function typeKey(key) {
  if (key === state.key) return;
  const { edit, ttl, isSent } = state.draft;
  if (isSent) setEditAside();
  const draft = isSent ? { ttl: "" } : { edit, ttl, isCarriedOver: true };
  const subject = subjectOf({ keyspace: state.keyspace, key });
  const at = state.unsaved.findLastIndex((each) => each.draft.isSent && subjectOf(each) === subject);
  const kept = at < 0 || isEdited(draft) ? undefined : state.unsaved.splice(at, 1)[0]?.draft;
  openKey({ key, draft: kept ? { ...kept, isCarriedOver: true } : draft, isLoading: false }, TYPING_MS);
}

/** @type {(changes: Partial<typeof state>, delayMs: number) => void} */
function openKey(changes, delayMs) {
  requestSerial++;
  polledName = undefined;
  update({ ...changes, copies: "" });
  copiesPoll.restart(delayMs);
}

export function discardEdit() {
  const { copies, draft } = state;
  const base = typeof copies === "string" ? undefined : baseOfCopies(copies);
  const { context, unanswered } = draft;
  update({ draft: { base: base ?? draft.base, ttl: "", context, unanswered } });
  keyOutcomes.forget(subjectOf(state));
}

/** @param {"Get" | "Put" | "Delete"} verb */
function beginRequest(verb) {
  const title = `${verb} of "${visible(state.key)}" in ${state.keyspace}`;
  const show = keyOutcomes.begin({ subject: subjectOf(state), title, isRead: verb === "Get" });
  document.getElementById("receipt")?.scrollIntoView({ block: "nearest" });
  const target = `${keyPath("keys")}&${new URLSearchParams({ level: state.level, trace: "true" })}`;
  return { serial: ++requestSerial, target, show };
}

/** @type {(reply: KeyReply) => Base | undefined} */
function baseOfAnswer({ version, value, siblings }) {
  return version && baseOf(siblings ?? [{ ...version, value }]);
}

export async function getKey() {
  const { serial, target, show } = beginRequest("Get");
  const { copies } = state;
  const begunMs = performance.now();
  /** @type {KeyAnswer} */
  const answer = await ask("GET", target);
  const before = typeof copies === "string" ? undefined : copies;
  const receipt = receiptOf("GET", answer, begunMs, before);
  if (serial !== requestSerial) return show(receipt);
  const { json, error } = answer;
  const draft = { ...state.draft, context: (error ?? json).context ?? state.draft.context };
  if (json?.version && !isEdited(draft)) {
    draft.base = baseOfAnswer(json);
    draft.refusal = undefined;
  }
  if (json && isEdited(draft)) {
    receipt.text += " · your edit is not stored";
    receipt.look = "notable";
  }
  update({ draft });
  show(receipt);
  copiesPoll.restart();
}

/**
 * Writes unless the key has changed since the form showed it. Only a strong keyspace makes the check and the
 * write one step. With `isInsisted`, the write may replace the change for which an earlier one was refused.
 * @param {"PUT" | "DELETE"} method
 * @param {boolean} isInsisted
 */
export async function writeKey(method, isInsisted) {
  if (isInsisted) state.draft = { ...state.draft, refusal: undefined };
  // Read the state before the first await, because the user may choose another key or keyspace meanwhile.
  const { keyspace, key, draft } = state;
  const isStrong = chosenKeyspace()?.mode === "strong";
  const keepsSiblings = hasSiblings();
  const copiesTarget = keyPath("copies");
  const earlier = state.writes.findLast(isOpen);
  const ended = /** @type {PromiseWithResolvers<void>} */ (Promise.withResolvers());
  /** @type {Write} */
  const write = { method, keyspace, key, draft, seen: draft, isInsisted, ended: ended.promise };
  state.writes.push(write);
  if (method === "PUT") state.draft = { ...draft, isSent: true };
  const { target, show } = beginRequest(VERBS[method]);
  // Wait for the earlier writes of the key. Otherwise one of them could arrive last, and undo this one.
  await earlier?.ended;
  const receipt = await checkAndWrite(write, { target, copiesTarget, isStrong, keepsSiblings });
  state.writes = state.writes.filter((each) => each !== write);
  if (isOpen(write)) {
    polledName = undefined;
    copiesPoll.restart();
  }
  show(receipt);
  ended.resolve();
}

/**
 * @param {Write} write
 * @param {{ target: string, copiesTarget: string, isStrong: boolean, keepsSiblings: boolean, isRetry?: true }} options
 * @returns {Promise<Receipt>}
 */
async function checkAndWrite(write, options) {
  const { target, copiesTarget, isStrong, keepsSiblings, isRetry } = options;
  const { method, draft, seen } = write;
  /** @type {import("./requests.js").Answer<KeyCopies>} */
  const { json: copies, error } = await ask("GET", copiesTarget);
  // Let the value move on to the next key that is typed if this one is invalid, because the user will correct it.
  if (KEY_ERRORS.includes(error?.code)) changeDrafts(write, () => ({ isSent: false }));
  const stored = copies && baseOfCopies(copies);
  // In an eventual keyspace, skip the check for changes if the user has typed or deleted before the stored value
  // was loaded. The write then simply replaces that value.
  const isBlind = !seen.base && !isStrong && (method === "DELETE" || draft.edit !== undefined);
  const hasChanged = stored && hasForeignChange(seen, stored);
  const addsSibling = method === "PUT" && keepsSiblings && seen.base?.live[0] && stored?.live[0];
  const isUnseen = hasChanged && !isBlind && !addsSibling;
  if (stored && (isUnseen || seen.refusal)) return refuse(write, stored, copies);
  // The versions that the user knows of. A put may add a sibling beside others, which a later delete must still notice.
  const base = hasChanged ? seen.base ?? stored : stored ?? seen.base;
  if (base === undefined || seen.refusal) {
    const reason = error?.message ?? "no replica of the key has answered.";
    return { text: `Nothing was written: ${visible(readable(reason))}`, look: "bad" };
  }
  const begunMs = performance.now();
  const context = keepsSiblings ? await siblingContext(write, target, base) : seen.context;
  const answer = await sendWrite(write, { target, base, context, isStrong });
  const isConflict = isStrong && answer.error?.code === "conflict";
  // The key has changed since the check, so check again. The change may be a late write of the user.
  if (isConflict && !isRetry) return checkAndWrite(write, { ...options, isRetry: true });
  const staysBeside = keepsSiblings && (context === undefined || answer.json?.beside !== undefined);
  const changesOf = (/** @type {Draft} */ now) =>
    isConflict ? { refusal: {} } : draftAfter(write, answer, { now, base, staysBeside });
  changeDrafts(write, changesOf);
  changeLaterWrites(write, changesOf);
  return receiptOf(method, answer, begunMs);
}

/**
 * Refuses a write because the key has changed, and shows the change in the form.
 * @type {(write: Write, stored: Base, copies: KeyCopies) => Receipt}
 */
function refuse(write, stored, copies) {
  const { method, isInsisted } = write;
  const isGone = stored.live.length === 0;
  const change = isGone ? "expired or was deleted" : "changed since the form showed it";
  const receipt = { text: `Nothing was written: the key has ${change}.`, look: "bad" };
  changeLaterWrites(write, () => ({ refusal: {} }));
  // Keep the old base if the user has moved on, because the form has not shown the change.
  if (!isOpen(write)) return receipt;
  const isMoot = isGone && method === "DELETE";
  // Do not offer the button again that was just pressed, because the second click of a double click would hit it.
  const refusal = isMoot ? undefined : { offer: isInsisted ? undefined : method };
  // If the key was deleted or has expired, keep the shown value as an edit. The form may have its last copy, and
  // Put anyway stores it again.
  const keepsValue = isGone && method === "PUT";
  changeDrafts(write, (now) => ({ base: stored, refusal, edit: keepsValue ? shownField(now) : now.edit }));
  update({ copies });
  if (isMoot) return receipt;
  const steps = isInsisted ? `${VERBS[method]}, and then ` : "";
  const advice = ` To go ahead, press ${steps}${VERBS[method]} anyway.`;
  return { ...receipt, advice: isGone ? advice : ` Its value is below.${advice}` };
}

/**
 * The context for a write in a keyspace with siblings. `base` has the versions that the user knows of.
 * @type {(write: Write, target: string, base: Base) => Promise<string | undefined>}
 */
async function siblingContext({ method, seen }, target, base) {
  // Let `deleteKey` fetch a fresh context, because the form's context may cover fewer siblings than the form shows.
  if (method === "DELETE") return undefined;
  const hasOnlyLatePuts = base.name !== seen.base?.name && base.live.length > 0 &&
    base.live.every(({ value }) => isOwnValue(seen, value));
  if (!hasOnlyLatePuts) return seen.context;
  // Fetch the context that the lost answer would have had. Otherwise this put would become a sibling of that one.
  /** @type {KeyAnswer} */
  const { json } = await ask("GET", target);
  return json && baseOfAnswer(json)?.name === base.name ? json.context : seen.context;
}

/** @type {(write: Write, options: { target: string, base: Base, context?: string, isStrong: boolean }) => Promise<KeyAnswer>} */
function sendWrite({ method, draft }, { target, base, context, isStrong }) {
  const stamp = base?.live[0]?.stamp;
  /** @type {Record<string, string>} */
  const condition = stamp === undefined ? { "If-None-Match": "*" } : { "If-Match": `"${stamp}"` };
  const headers = isStrong ? condition : {};
  if (method === "DELETE" && isStrong) return ask(method, target, { headers });
  if (method === "DELETE") return deleteKey(target, context);
  const body = { value: storedText(shownField(draft)), context, ...ttlFields(draft.ttl, draft.base ?? base) };
  return ask(method, target, { body, headers });
}

/**
 * Deletes a key. In a keyspace with siblings, a delete without a context removes nothing, so a get fetches the
 * context and a second delete follows, as in `client/delete.ts`. Such a keyspace is recognized by an answer that
 * has a context but no session.
 * @type {(target: string, context: string | undefined) => Promise<KeyAnswer>}
 */
async function deleteKey(target, context) {
  if (context !== undefined) return ask("DELETE", `${target}&${new URLSearchParams({ context })}`);
  /** @type {KeyAnswer} */
  const first = await ask("DELETE", target);
  if (first.json?.context === undefined || first.json.session !== undefined) return first;
  /** @type {KeyAnswer} */
  const read = await ask("GET", target);
  const seen = (read.error ?? read.json).context;
  return seen === undefined ? read : deleteKey(target, seen);
}

/**
 * The changes to the draft `now` after the answer to a write. What the user has typed meanwhile stays.
 * `staysBeside` is set if a put has left the versions of `base` as its siblings.
 * @type {(write: Write, answer: KeyAnswer, options: { now: Draft, base: Base, staysBeside: boolean }) => Partial<Draft>}
 */
function draftAfter({ method, draft: sent, seen }, { json, error }, { now, base, staysBeside }) {
  const context = json?.beside ? undefined : (error ?? json).context ?? seen.context;
  const value = method === "PUT" ? storedText(shownField(sent)) : undefined;
  if (error?.definite) return { context };
  if (error) {
    const baseName = (seen.base ?? base).name;
    return { context, unanswered: [...seen.unanswered ?? [], { baseName, value }] };
  }
  if (method === "DELETE" || json.version === undefined) return { context, base: baseOf([]), unanswered: [] };
  return {
    context,
    base: baseOf([{ ...json.version, value }, ...staysBeside ? base.live : []]),
    unanswered: [],
    edit: now.edit === sent.edit ? undefined : now.edit,
    ttl: now.ttl === sent.ttl ? "" : now.ttl,
  };
}

/**
 * Applies `changesOf` to the writes that wait behind `write`.
 * @type {(write: Write, changesOf: (now: Draft) => Partial<Draft>) => void}
 */
function changeLaterWrites(write, changesOf) {
  for (const later of state.writes.filter((each) => each !== write && subjectOf(each) === subjectOf(write))) {
    later.seen = { ...later.seen, ...changesOf(later.draft) };
  }
}

/**
 * Applies `changesOf` to the drafts of a write's key, in the form or set aside.
 * @type {(write: Write, changesOf: (now: Draft) => Partial<Draft>) => void}
 */
function changeDrafts(write, changesOf) {
  for (const each of [state, ...state.unsaved]) {
    if (subjectOf(each) === subjectOf(write)) each.draft = { ...each.draft, ...changesOf(each.draft) };
  }
  state.unsaved = state.unsaved.filter(({ draft }) => isEdited(draft));
}
