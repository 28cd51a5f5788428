/** The chosen key: its copies, and the requests for it. */
/** @import { KeyCopies } from "../compare_copies.ts" */
/** @import { Base, Draft } from "./draft.js" */
/** @import { Receipt } from "./outcomes.js" */
/** @import { KeyAnswer } from "./receipt.js" */
/** @import { Write } from "./state.js" */
import { readable } from "./controls.js";
import { copiesIntervalMs, visible } from "./copies.js";
import { baseOf, baseOfCopies, isEdited, shownField, storedText, ttlFields } from "./draft.js";
import { Outcomes } from "./outcomes.js";
import { receiptOf } from "./receipt.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, hasSiblings, state, update } from "./state.js";

export const keyOutcomes = new Outcomes(3);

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
const isOpen = (name) => subjectOf(name) === subjectOf(state);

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
  update({ draft: { base: base ?? draft.base, ttl: "", context: draft.context } });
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
    draft.base = baseOf(json.siblings ?? [{ ...json.version, value: json.value }]);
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
 * write one step.
 * @param {"PUT" | "DELETE"} method
 */
export async function writeKey(method) {
  // Read the state before the first await, because the user may choose another key or keyspace meanwhile.
  const { keyspace, key, draft } = state;
  const isStrong = chosenKeyspace()?.mode === "strong";
  const keepsSiblings = hasSiblings();
  const copiesTarget = keyPath("copies");
  const earlier = state.writes.findLast(isOpen);
  const ended = /** @type {PromiseWithResolvers<void>} */ (Promise.withResolvers());
  /** @type {Write} */
  const write = { method, keyspace, key, draft, seen: draft, ended: ended.promise };
  state.writes.push(write);
  if (method === "PUT") state.draft = { ...draft, isSent: true };
  const { target, show } = beginRequest(method === "PUT" ? "Put" : "Delete");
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
 * @param {{ target: string, copiesTarget: string, isStrong: boolean, keepsSiblings: boolean }} options
 * @returns {Promise<Receipt>}
 */
async function checkAndWrite(write, { target, copiesTarget, isStrong, keepsSiblings }) {
  const { method, draft, seen } = write;
  /** @type {import("./requests.js").Answer<KeyCopies>} */
  const { json: copies, error } = await ask("GET", copiesTarget);
  // Let the value move on to the next key that is typed if this one is invalid, because the user will correct it.
  if (KEY_ERRORS.includes(error?.code)) changeDrafts(write, () => ({ isSent: false }));
  const stored = copies && baseOfCopies(copies);
  // In an eventual keyspace, skip the check for changes if the user has typed or deleted before the stored value
  // was loaded. The write then simply replaces that value.
  const isBlind = !seen.base && !isStrong && (method === "DELETE" || draft.edit !== undefined);
  const hasChanged = stored && stored.name !== (seen.base?.name ?? "");
  const addsSibling = method === "PUT" && keepsSiblings && seen.base?.live[0] && stored?.live[0];
  const isUnseen = hasChanged && !isBlind && !addsSibling;
  const base = isUnseen ? stored : seen.base ?? stored;
  if (base === undefined || isUnseen) {
    const reason = base ? changeText(base) : error?.message ?? "no replica of the key has answered.";
    const receipt = { text: `Nothing was written: ${visible(readable(reason))}`, look: "bad" };
    // Keep the old base if the user has moved on, because the form has not shown the change.
    if (base === undefined || !isOpen(write)) return receipt;
    // If the key was deleted or has expired, keep the shown value as an edit. The form may have its last copy, and
    // the next Put stores it again.
    const isGone = method === "PUT" && base.live[0] === undefined;
    changeDrafts(write, (now) => ({ base, ...isGone && { edit: shownField(now) } }));
    update({ copies });
    return { ...receipt, advice: changeAdvice(base, method) };
  }
  const begunMs = performance.now();
  // With siblings, let `deleteKey` fetch a fresh context, because the form's context may cover fewer siblings than
  // the form shows.
  const context = method === "DELETE" && keepsSiblings ? undefined : seen.context;
  const answer = await sendWrite(write, { target, base, context, isStrong });
  changeDrafts(write, (now) => draftAfter(write, answer, now));
  for (const later of state.writes.filter((each) => each !== write && subjectOf(each) === subjectOf(write))) {
    later.seen = { ...later.seen, ...draftAfter(write, answer, later.draft) };
  }
  return receiptOf(method, answer, begunMs);
}

/** @type {(stored: Base) => string} */
function changeText({ live }) {
  return `the key has ${live[0] ? "changed since the form showed it" : "expired or was deleted"}.`;
}

/** @type {(stored: Base, method: string) => string} */
function changeAdvice({ live }, method) {
  if (live[0] === undefined) return method === "PUT" ? " Put again to create it anew." : "";
  const again = method === "PUT" ? "Put again to replace it" : "Delete again to remove it";
  return ` Its value is below. ${again}.`;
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
 * @type {(write: Write, answer: KeyAnswer, now: Draft) => Partial<Draft>}
 */
function draftAfter({ method, draft: sent, seen }, { json, error }, { edit, ttl }) {
  const context = json?.beside ? undefined : (error ?? json).context ?? seen.context;
  if (error) return { context };
  if (method === "DELETE" || json.version === undefined) return { context, base: baseOf([]) };
  return {
    context,
    base: baseOf([{ ...json.version, value: storedText(shownField(sent)) }]),
    edit: edit === sent.edit ? undefined : edit,
    ttl: ttl === sent.ttl ? "" : ttl,
  };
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
