/** The table of keys: one page of a keyspace, with the copy of each member. */
/** @import { ClusterState } from "../cluster_view.ts" */
/** @import { CopiesPage, KeyCopies } from "../compare_copies.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { button, readable, select, VERBATIM } from "./controls.js";
import { copiesIntervalMs, copyCell, expiryText, timeText, valuesOf, visible } from "./copies.js";
import { baseOfCopies } from "./draft.js";
import { chooseKey, keyspacePath } from "./key.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, may, state, update } from "./state.js";

const PAGE_KEYS = 10;
const COUNTING = "Counting…";

/** Each deleted key that a page has skipped adds this much to the polling interval, because such pages are costly. */
const MS_PER_SKIPPED_KEY = 2;

/** @type {Poll<CopiesPage>} */
export const pagePoll = new Poll({
  target() {
    if (state.view === undefined) return undefined;
    const query = searchQuery();
    const cursor = state.cursors.at(-1);
    if (cursor !== undefined) query.set("after", cursor);
    return `${keyspacePath()}/copies?limit=${PAGE_KEYS}&deleted=${state.showsDeleted}&${query}`;
  },
  show({ json, error }) {
    update({ page: json, pageProblem: error?.message ?? "", isTurning: false });
    return copiesIntervalMs(json?.entries ?? []) + (json?.skipped ?? 0) * MS_PER_SKIPPED_KEY;
  },
});

let counting = new AbortController();

/**
 * The query for the current search. Numeric keys have no prefix, so their listing starts at the number that was
 * typed. Other text is passed on, for the replica to refuse.
 */
function searchQuery() {
  const { search } = state;
  if (search === "") return new URLSearchParams();
  if (chosenKeyspace()?.keys !== "byte") return new URLSearchParams({ prefix: search });
  if (!/^\d+$/.test(search) || Number(search) > 255) return new URLSearchParams({ after: search });
  return new URLSearchParams(Number(search) === 0 ? {} : { after: String(Number(search) - 1) });
}

/** @type {(cursors: string[], delayMs?: number) => void} */
function turnTo(cursors, delayMs = 0) {
  update({ cursors, isTurning: true });
  pagePoll.restart(delayMs);
}

/** @param {string} search */
function searchFor(search) {
  update({ search });
  forgetCount();
  turnTo([], search === "" ? 0 : TYPING_MS);
}

/** @param {string} keyspace */
export function chooseKeyspace(keyspace, key = "") {
  const level = state.view?.keyspaces.find(({ name }) => name === keyspace)?.default_level ?? "";
  chooseKey(keyspace, key);
  update({ level, page: undefined, pageProblem: "" });
  searchFor("");
}

/**
 * A hint that points to a keyspace with text keys, if the chosen keyspace takes only numbers and `text` is not a
 * number.
 * @type {(text: string, choose: (keyspace: string) => void) => ReturnType<typeof h> | undefined}
 */
export function textKeyAdvice(text, choose) {
  if (chosenKeyspace()?.keys !== "byte" || /^\d*$/.test(text)) return undefined;
  const others = state.view?.keyspaces.filter(({ keys }) => keys === "text") ?? [];
  if (others.length === 0) return h("p.note", {}, 'For text keys, add a keyspace with keys = "text".');
  const name = others.find(({ name }) => may("read", name))?.name;
  if (name === undefined) return undefined;
  const link = button(`use the keyspace ${name}`, () => choose(name), { class: "link" });
  return h("p.note", {}, "For text keys, ", link);
}

/** @param {string} keyspace */
function moveSearchTo(keyspace) {
  const { search } = state;
  chooseKeyspace(keyspace);
  searchFor(search);
}

function toggleDeleted() {
  update({ showsDeleted: !state.showsDeleted });
  turnTo([]);
}

/** Removes the figure after a write. A count that still runs begins again, because it may miss that write. */
export function outdateCount() {
  if (state.count === COUNTING) countKeys();
  else forgetCount();
}

function forgetCount() {
  counting.abort();
  update({ count: "" });
}

/** Counts the keys that match the search. Runs only on a click, because counting reads all those keys. */
async function countKeys() {
  counting.abort();
  counting = new AbortController();
  const { signal } = counting;
  update({ count: COUNTING });
  const target = `${keyspacePath()}/count?level=${state.level}&${searchQuery()}`;
  /** @type {import("./requests.js").Answer<{ count: number }>} */
  const { json, error } = await ask("GET", target, { signal, timeoutMs: 600_000 });
  if (signal.aborted) return;
  if (error) update({ count: error.message === state.pageProblem ? "" : readable(error.message) });
  else update({ count: `${json.count.toLocaleString("en")} key${json.count === 1 ? "" : "s"}` });
}

/** @param {KeyCopies} row */
function keyRow(row) {
  const { key, newest, copies } = row;
  const text = String(key);
  const live = newest.filter(({ value }) => value !== undefined);
  const expiresMs = Math.min(...live.map(({ expires_ms = Infinity }) => expires_ms));
  const expires = expiresMs < Infinity;
  const choose = () => chooseKey(state.keyspace, text, baseOfCopies(row));
  const pressed = { title: visible(text), "aria-pressed": String(text === state.key) };
  return h(
    "tr",
    { "data-key": text },
    h("th", { scope: "row" }, button(visible(text), choose, pressed)),
    h("td.newest", {}, newest.length === 0 ? h("i", {}, "none") : valuesOf(newest)),
    h("td.expiry", { title: expires && timeText(expiresMs) }, expires && expiryText(expiresMs)),
    copies.map(copyCell),
  );
}

/**
 * The keys of the page. The chosen key stays among them when it is deleted, to show its tombstones.
 * @type {(page: CopiesPage) => readonly KeyCopies[]}
 */
function rowsOf({ entries, last }) {
  const { copies, search, cursors } = state;
  if (typeof copies === "string" || copies.newest.length === 0) return entries;
  const { key } = copies;
  const after = cursors.at(-1) ?? searchQuery().get("after");
  const isInRange = (after === null || key > after) && (last === undefined || key <= last);
  const matchesSearch = typeof key === "number" || key.startsWith(search);
  if (!isInRange || !matchesSearch || entries.some((row) => row.key === key)) return entries;
  const at = entries.findIndex((row) => row.key > key);
  return entries.toSpliced(at < 0 ? entries.length : at, 0, copies);
}

function pageNote() {
  const { page, pageProblem, search, cursors } = state;
  if (page === undefined) return pageProblem || "Loading…";
  if (page.silent.length > 0) return `No answer from ${page.silent.join(", ")}, which may have other keys.`;
  if (page.more && page.entries.length < PAGE_KEYS) {
    return `Skipped ${page.skipped} deleted keys. Next goes on.`;
  }
  if (rowsOf(page).length > 0) return "What each replica stores. This table triggers no read repair.";
  if (cursors.length > 0) return "There are no more keys.";
  if (search !== "") return "No key matches.";
  return `This keyspace is empty.${may("write") ? " Put a key below." : ""}`;
}

/** @param {ClusterState} view */
export function keyTable({ keyspaces, replicas }) {
  const { page, cursors, isTurning, showsDeleted } = state;
  const entries = page ? rowsOf(page) : [];
  const ids = (entries[0]?.copies ?? replicas).map(({ id }) => readable(id));
  const head = h(
    "tr",
    {},
    ["Key", "Value", "Expires"].map((text) => h("th", { scope: "col" }, text)),
    // Let a long address wrap before its port.
    ids.map((id) => h("th.name", { scope: "col" }, id.split(/(?=:)/).flatMap((part) => [h("wbr"), part]))),
  );
  const label = chosenKeyspace()?.keys === "byte" ? "From key, 0 to 255" : "Search by prefix";
  // Use `aria-disabled`, because `disabled` would take the focus from the button on the last page.
  /** @type {(label: string, isPossible: boolean, cursors: string[]) => ReturnType<typeof h>} */
  const turner = (label, isPossible, to) =>
    button(label, () => isPossible && turnTo(to), { "aria-disabled": String(!isPossible) });
  return h(
    "section.keys",
    {},
    h(
      "div.row",
      {},
      h("h2", {}, "Keys of"),
      select(
        "Keyspace",
        state.keyspace,
        keyspaces.map(({ name }) => [name, may("read", name) ? name : `${name} (no access)`]),
        chooseKeyspace,
      ),
      h("input", {
        ...VERBATIM,
        type: "search",
        "aria-label": label,
        placeholder: label,
        value: state.search,
        oninput: ({ target }) => searchFor(target.value),
      }),
      h(
        "div.row.apart",
        {},
        turner("Previous", cursors.length > 0, cursors.slice(0, -1)),
        h("span.note", {}, `Page ${cursors.length + 1}`),
        turner("Next", !isTurning && page?.more === true, [...cursors, String(page?.last)]),
      ),
    ),
    h(
      "div.scroll",
      { "aria-busy": String(isTurning), tabindex: 0 },
      h("table", { "aria-label": "Keys" }, h("thead", {}, head), h("tbody", {}, entries.map(keyRow))),
    ),
    h(
      "div.row",
      {},
      h(state.pageProblem === "" ? "p.note" : "p.notable", {}, readable(pageNote())),
      textKeyAdvice(state.search, moveSearchTo),
      h("output.note.apart", {}, state.count),
      may("read") && button("Count", countKeys, { class: "link" }),
      may("read") &&
        button(showsDeleted ? "Hide tombstones" : "Show tombstones", toggleDeleted, { class: "link" }),
    ),
  );
}
