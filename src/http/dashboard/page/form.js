/** The form that sends requests for one key, with their receipts and the copies of the key. */
import { h } from "../../../view/pictures/markup.ts";
import { button, form, readable, select, VERBATIM } from "./controls.js";
import { copyList, expiryText, timeText, visible } from "./copies.js";
import { baseOf, hasForeignChange, isEdited, shownField } from "./draft.js";
import {
  chooseKey,
  discardEdit,
  getKey,
  isOpen,
  keyOutcomes,
  subjectOf,
  typeKey,
  VERBS,
  writeKey,
} from "./key.js";
import { chooseKeyspace, outdateCount, textKeyAdvice } from "./keys.js";
import { chosenKeyspace, hasSiblings, may, state, update } from "./state.js";
import { traceDiagram } from "./trace.js";

const LEVELS = { eventual: ["ONE", "TWO", "THREE", "QUORUM", "ALL"], strong: ["LINEARIZABLE", "ONE"] };

const SPELLING_NOTES = {
  plain: "",
  crlf: "Lines end with CR LF, and Put keeps that.",
  escaped: "Control characters are written like \\u000d here, and a backslash as \\\\.",
};

/** @param {import("../cluster_view.ts").ClusterState} view */
export function requestForm({ asked }) {
  const { copies } = state;
  const { text = "", trace = [] } = keyOutcomes.latestOf(subjectOf(state))?.receipt ?? {};
  return h(
    "section.request",
    {},
    h("h2", {}, "Send a request through ", h("b", {}, readable(asked))),
    form("form.part", submit, ...fields(), requestButtons()),
    h("p.note", { id: "about-value" }, valueNotes().filter(Boolean).join(" ")),
    keyOutcomes.list(subjectOf(state)),
    editNote(),
    insistButton(),
    unsavedNote(),
    typeof copies === "string" ? copiesProblem(copies, text) : copyList(copies),
    textKeyAdvice(state.key, moveKeyTo),
    trace.length > 0 && traceDiagram(trace),
  );
}

/**
 * Why the copies cannot be shown, unless a request has failed for the same reason and its receipt says so.
 * @param {string} problem
 * @param {string} receiptText
 */
function copiesProblem(problem, receiptText) {
  const text = visible(readable(problem));
  return text !== "" && !receiptText.includes(text) && h("p.notable", {}, text);
}

/**
 * Opens the same key in another keyspace, with what the user has typed.
 * @param {string} keyspace
 */
function moveKeyTo(keyspace) {
  const { key, draft: { edit, ttl } } = state;
  discardEdit();
  chooseKeyspace(keyspace, key);
  if (!isEdited(state.draft)) update({ draft: { edit, ttl, isCarriedOver: true }, isLoading: false });
}

/**
 * Whether Enter sends a put instead of a get. It does after an edit, unless the key was typed after that edit: then
 * the user may only want to look that key up.
 */
function enterPuts() {
  return may("write") && isEdited(state.draft) && !state.draft.isCarriedOver;
}

/**
 * Sends a write. Even one that has failed may have changed the number of keys.
 * @param {"PUT" | "DELETE"} method
 */
async function write(method, { isInsisted = false } = {}) {
  await writeKey(method, isInsisted);
  outdateCount();
}

function submit() {
  if (state.key === "") return;
  if (enterPuts()) write("PUT");
  else getKey();
}

/**
 * Submits the form on Ctrl+Enter or Cmd+Enter, because Enter alone begins a new line in the value field.
 * @param {import("../../../view/pictures/markup.ts").PageEvent} event
 */
function submitOnCtrlEnter(event) {
  if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
  event.preventDefault();
  submit();
}

/** @param {Partial<typeof state.draft>} changes */
function editDraft(changes) {
  const { draft } = state;
  // A corrected expiry time still belongs to the put that has failed, but a new value does not.
  const isSent = draft.isSent && isEdited(draft) && changes.edit === undefined;
  // End a refusal if the edit begins now, because it begins from the new value.
  const refusal = isEdited(draft) ? draft.refusal : undefined;
  update({ draft: { ...draft, ...changes, isSent, isCarriedOver: false, refusal } });
}

function confirmDelete() {
  if (confirm(`Delete the key "${visible(state.key)}" from ${state.keyspace}?`)) write("DELETE");
}

function fields() {
  const { key, draft, isLoading } = state;
  const { text, spelling } = shownField(draft);
  const keyField = h("input", {
    ...VERBATIM,
    // Escape line breaks, because the input field would drop them and so show another key.
    value: key.replaceAll("\n", "\\u000a").replaceAll("\r", "\\u000d"),
    placeholder: chosenKeyspace()?.keys === "byte" && "0 to 255",
    oninput: ({ target }) => typeKey(target.value),
    onkeydown: submitOnCtrlEnter,
  });
  const awaitsValue = isLoading && !draft.base;
  const valueField = h("textarea", {
    ...VERBATIM,
    rows: 2,
    value: text,
    readonly: !may("write") || awaitsValue,
    placeholder: awaitsValue && "Loading…",
    "aria-describedby": "about-value",
    oninput: ({ target }) => editDraft({ edit: { text: target.value, spelling } }),
    onkeydown: submitOnCtrlEnter,
  });
  return [h("label", {}, h("span", {}, "Key"), keyField), h("label", {}, h("span", {}, "Value"), valueField)];
}

function requestButtons() {
  const { key, level, draft } = state;
  const { mode = "eventual", copies = 1 } = chosenKeyspace() ?? {};
  const levels = LEVELS[mode].filter((each) => ["ONE", "TWO", "THREE"].indexOf(each) < copies);
  const disabled = key === "";
  const expiresMs = draft.base?.live[0]?.expires_ms;
  const ttlField = h("input", {
    ...VERBATIM,
    value: draft.ttl,
    placeholder: expiresMs === undefined
      ? "never, or a time such as 1h"
      : `${expiryText(expiresMs)}, as before`,
    oninput: ({ target }) => editDraft({ ttl: target.value }),
    onkeydown: submitOnCtrlEnter,
  });
  return h(
    "div.row",
    {},
    may("write") && h("label", {}, h("span", {}, "Expires"), ttlField),
    h(
      "div.row",
      {},
      select("Level", level, levels.map((each) => [each]), (level) => update({ level })),
      may("write") && button("Put", () => write("PUT"), { class: enterPuts() && "primary", disabled }),
      button("Get", getKey, { class: !enterPuts() && "primary", disabled: disabled || !may("read") }),
      may("write") && button("Delete", confirmDelete, { disabled }),
      // Add a hidden submit button, because a form with several fields ignores Enter unless it has one.
      h("button", { hidden: true }),
    ),
  );
}

function valueNotes() {
  const { draft } = state;
  const { base, ttl, context } = draft;
  const expiresMs = base?.live[0]?.expires_ms;
  const count = base?.live.length ?? 0;
  const expiry = expiresMs !== undefined &&
    `The value expires ${expiryText(expiresMs)}, at ${timeText(expiresMs)}.`;
  const siblings = count > 1 && `This is the latest of ${count} siblings.`;
  if (!may("write")) return [expiry, siblings, may("read") && `The token may only read ${state.keyspace}.`];
  return [
    expiry,
    expiry && ttl === "" && "Put keeps this time, unless you enter another, or never.",
    SPELLING_NOTES[shownField(draft).spelling],
    siblings,
    hasSiblings() && count > 0 &&
    (context === undefined
      ? "Put adds a sibling. To replace what is stored, Get first."
      : "Put replaces all versions of the last answer."),
  ];
}

function editNote() {
  const { draft, copies } = state;
  if (!isEdited(draft)) return undefined;
  // Do not compare while a write waits for its answer, because the copies may already show that write.
  const isComparable = draft.base && typeof copies !== "string" && !state.writes.some(isOpen);
  const hasChanged = isComparable && hasForeignChange(draft, baseOf(copies.newest));
  const shortcut = enterPuts() ? " or Ctrl+Enter" : "";
  const advice = draft.refusal ? "" : ` Press Put${shortcut}.`;
  return h(
    "div.row",
    {},
    hasChanged
      ? h("p.notable", {}, "The key has changed since you began to edit.")
      : h("p.note", {}, `Your edit is not stored yet.${advice}`),
    button("Discard the edit", discardEdit, { class: "link" }),
  );
}

/**
 * The button that sends a refused write all the same. It belongs below the receipt: a click on Put scrolls the receipt
 * into view, which may move anything above it under the pointer.
 */
function insistButton() {
  const method = state.draft.refusal?.offer;
  if (method === undefined) return undefined;
  return h("div.row", {}, button(`${VERBS[method]} anyway`, () => write(method, { isInsisted: true })));
}

function unsavedNote() {
  const links = state.unsaved.map(({ keyspace, key }) => {
    const open = () => keyspace === state.keyspace ? chooseKey(keyspace, key) : chooseKeyspace(keyspace, key);
    return button(`${visible(key) || "no key"} in ${keyspace}`, open, { class: "link" });
  });
  return links.length > 0 && h("div.row", {}, h("p.note", {}, "Edits that are not stored yet:"), links);
}
