/** The chosen key: its copies, and the requests for it. */
/** @import { KeyCopies } from "../compare_copies.ts" */
/** @import { Base, Draft } from "./draft.js" */
/** @import { KeyAnswer } from "./receipt.js" */
import { readable } from "./controls.js";
import { copiesIntervalMs, visible } from "./copies.js";
import { baseOf, baseOfCopies, isEdited, shownField, storedText, ttlFields } from "./draft.js";
import { receiptOf } from "./receipt.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, hasSiblings, state, update } from "./state.js";

/** Increases with each request and each choice of a key, so that a late receipt is dropped. */
let requestSerial = 0;

/** The serial of the last write, until it has ended. */
let writeSerial = -1;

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
  if (keyspace === state.keyspace && key === state.key) return;
  const { draft, unsaved } = state;
  if (isEdited(draft)) unsaved.push({ keyspace: state.keyspace, key: state.key, draft });
  const at = unsaved.findLastIndex((each) => each.keyspace === keyspace && each.key === key);
  const kept = at < 0 ? undefined : unsaved.splice(at, 1)[0]?.draft;
  openKey({ keyspace, key, draft: kept ?? { base, ttl: "" }, isLoading: key !== "" && !kept && !base }, 0);
}

/**
 * Switches to a key that the user has typed. Keeps the edits in the other fields, but drops the value that was
 * loaded for the previous key.
 * @param {string} key
 */
export function typeKey(key) {
  const { edit, ttl } = state.draft;
  if (key !== state.key) {
    openKey({ key, draft: { edit, ttl, isCarriedOver: true }, isLoading: false }, TYPING_MS);
  }
}

/** @type {(changes: Partial<typeof state>, delayMs: number) => void} */
function openKey(changes, delayMs) {
  requestSerial++;
  polledName = undefined;
  update({ ...changes, receipt: undefined, copies: "" });
  copiesPoll.restart(delayMs);
}

export function discardEdit() {
  const { copies, draft } = state;
  const base = typeof copies === "string" ? undefined : baseOfCopies(copies);
  update({ draft: { base: base ?? draft.base, ttl: "", context: draft.context }, receipt: undefined });
}

function beginRequest() {
  update({ receipt: { text: "waiting…", look: "note", trace: [] } });
  const target = `${keyPath("keys")}&${new URLSearchParams({ level: state.level, trace: "true" })}`;
  return { serial: ++requestSerial, target };
}

export async function getKey() {
  const { serial, target } = beginRequest();
  const { copies } = state;
  const begunMs = performance.now();
  /** @type {KeyAnswer} */
  const answer = await ask("GET", target);
  if (serial !== requestSerial) return;
  const { json, error } = answer;
  const draft = { ...state.draft, context: (error ?? json).context ?? state.draft.context };
  if (json?.version && !isEdited(draft)) {
    draft.base = baseOf(json.siblings ?? [{ ...json.version, value: json.value }]);
  }
  const before = typeof copies === "string" ? undefined : copies;
  const receipt = receiptOf("GET", answer, begunMs, before);
  if (json && isEdited(draft)) {
    receipt.text += " · your edit is not stored";
    receipt.look = "notable";
  }
  update({ draft, receipt });
  copiesPoll.restart();
}

/**
 * Writes unless the key has changed since the form showed it. Only a strong keyspace makes the check and the
 * write one step.
 * @param {"PUT" | "DELETE"} method
 */
export async function writeKey(method) {
  if (writeSerial === requestSerial) return;
  const { draft } = state;
  const isStrong = chosenKeyspace()?.mode === "strong";
  const losesNothing = method === "PUT" && hasSiblings();
  const { serial, target } = beginRequest();
  writeSerial = serial;
  /** @type {import("./requests.js").Answer<KeyCopies>} */
  const { json: copies, error } = await ask("GET", keyPath("copies"));
  const stored = copies && baseOfCopies(copies);
  // In an eventual keyspace, skip the check for changes if the user has typed or deleted before the stored value
  // was loaded. The write then simply replaces that value.
  const isBlind = !draft.base && !isStrong && (method === "DELETE" || draft.edit !== undefined);
  const hasChanged = stored && stored.name !== (draft.base?.name ?? "");
  const addsSibling = losesNothing && draft.base?.live[0] && stored?.live[0];
  const isUnseen = hasChanged && !isBlind && !addsSibling;
  const base = isUnseen ? stored : draft.base ?? stored;
  if (base === undefined || isUnseen) {
    const reason = base ? changeText(base, method) : error?.message ?? "no replica of the key has answered.";
    const receipt = { text: `Nothing was written: ${visible(readable(reason))}`, look: "bad", trace: [] };
    // If the key was deleted or has expired, keep the shown value as an edit. The form may have its last copy, and
    // the next Put stores it again.
    const isGone = method === "PUT" && isUnseen && stored.live[0] === undefined;
    return endWrite(serial, receipt, { base, ...isGone && { edit: shownField(state.draft) } }, copies);
  }
  const begunMs = performance.now();
  const answer = await sendWrite(method, target, { ...draft, base }, isStrong);
  if (answer.json) state.unsaved = state.unsaved.filter((each) => each.draft !== draft);
  endWrite(serial, receiptOf(method, answer, begunMs), draftAfter(method, answer, draft));
}

/** @type {(stored: Base, method: string) => string} */
function changeText(stored, method) {
  if (stored.live[0] === undefined) {
    return `the key has expired or was deleted.${method === "PUT" ? " Put again to create it anew." : ""}`;
  }
  const again = method === "PUT" ? "Put again to replace it" : "Delete again to remove it";
  return `the key has changed since the form showed it. Its value is below. ${again}.`;
}

/** @type {(method: "PUT" | "DELETE", target: string, draft: Draft, isStrong: boolean) => Promise<KeyAnswer>} */
function sendWrite(method, target, draft, isStrong) {
  const { base, ttl, context } = draft;
  const stamp = base?.live[0]?.stamp;
  /** @type {Record<string, string>} */
  const condition = stamp === undefined ? { "If-None-Match": "*" } : { "If-Match": `"${stamp}"` };
  const headers = isStrong ? condition : {};
  if (method === "DELETE" && isStrong) return ask(method, target, { headers });
  // With siblings, let `deleteKey` fetch a fresh context, because the form's context may cover fewer siblings than
  // the form shows.
  if (method === "DELETE") return deleteKey(target, hasSiblings() ? undefined : context);
  const body = { value: storedText(shownField(draft)), context, ...ttlFields(ttl, base) };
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
 * The changes to the form after the answer to a write of `sent`. What the user has typed meanwhile stays.
 * @type {(method: "PUT" | "DELETE", answer: KeyAnswer, sent: Draft) => Partial<Draft>}
 */
function draftAfter(method, { json, error }, sent) {
  const context = json?.beside ? undefined : (error ?? json).context ?? sent.context;
  if (error) return { context };
  if (method === "DELETE" || json.version === undefined) return { context, base: baseOf([]) };
  const { edit, ttl } = state.draft;
  return {
    context,
    base: baseOf([{ ...json.version, value: storedText(shownField(sent)) }]),
    edit: edit === sent.edit ? undefined : edit,
    ttl: ttl === sent.ttl ? "" : ttl,
  };
}

/** @type {(serial: number, receipt: typeof state.receipt, changes: Partial<Draft>, copies?: KeyCopies) => void} */
function endWrite(serial, receipt, changes, copies) {
  if (serial !== requestSerial) return;
  writeSerial = -1;
  polledName = undefined;
  update({ receipt, draft: { ...state.draft, ...changes }, copies: copies ?? state.copies });
  copiesPoll.restart();
}
