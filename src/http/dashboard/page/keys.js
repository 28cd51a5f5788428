/** The table of keys: one page of a keyspace, with the copy of each member. */
/** @import { ClusterState } from "../cluster_view.ts" */
/** @import { CopiesPage, KeyCopies } from "../copies.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { button, select, VERBATIM } from "./controls.js";
import { copiesIntervalMs, copyCell, timeText, valuesOf, visible } from "./copies.js";
import { chooseKey, keyspacePath } from "./key.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, state, update } from "./state.js";

const PAGE_KEYS = 10;

/** @type {Poll<CopiesPage>} */
export const pagePoll = new Poll({
  target() {
    if (state.view === undefined) return undefined;
    const query = searchQuery();
    const cursor = state.cursors.at(-1);
    if (cursor !== undefined) query.set("after", cursor);
    return `${keyspacePath()}/copies?limit=${PAGE_KEYS}&${query}`;
  },
  show({ json, error }) {
    update({ page: json, pageProblem: error?.message ?? "", isTurning: false });
    return copiesIntervalMs(json?.entries ?? []);
  },
});

let counting = new AbortController();

/** Numeric keys have no prefix, so their search begins at a number. The replica refuses other text. */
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
  counting.abort();
  update({ search, count: "" });
  turnTo([], search === "" ? 0 : TYPING_MS);
}

/** @param {string} keyspace */
export function chooseKeyspace(keyspace) {
  const level = state.view?.keyspaces.find(({ name }) => name === keyspace)?.default_level ?? "";
  update({ keyspace, level, page: undefined, pageProblem: "" });
  chooseKey("");
  searchFor("");
}

/** Counting reads all keys, so only a click starts it. */
async function countKeys() {
  counting.abort();
  const { signal } = counting = new AbortController();
  update({ count: "Counting…" });
  const target = `${keyspacePath()}/count?level=${state.level}&${searchQuery()}`;
  /** @type {import("./requests.js").Answer<{ count: number }>} */
  const { json, error } = await ask("GET", target, { signal, timeoutMs: 600_000 });
  if (signal.aborted) return;
  update({
    count: error ? error.message : `${json.count.toLocaleString("en")} key${json.count === 1 ? "" : "s"}`,
  });
}

/** @param {number} expiresMs */
function expiryText(expiresMs) {
  const seconds = Math.max(0, Math.ceil((expiresMs - Date.now()) / 1000));
  if (seconds < 120) return `in ${seconds} s`;
  if (seconds < 7200) return `in ${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `in ${Math.floor(seconds / 3600)} h` : `in ${Math.floor(seconds / 86_400)} d`;
}

/** @param {KeyCopies} row */
function keyRow({ key, newest, copies }) {
  const text = String(key);
  const live = newest.filter(({ value }) => value !== undefined);
  const expiresMs = Math.min(...live.map(({ expires_ms = Infinity }) => expires_ms));
  const expires = expiresMs < Infinity;
  // A put must write neither the value of the key that was chosen before, nor a truncated one.
  const { value = "", value_length } = live[0] ?? {};
  const choose = () => {
    chooseKey(text);
    update({ value: value_length === undefined ? value : "" });
  };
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

function pageNote() {
  const { page, pageProblem, search, cursors } = state;
  if (page === undefined) return pageProblem || "Loading…";
  if (page.silent.length > 0) return `No answer from ${page.silent.join(", ")}, which may have other keys.`;
  if (page.entries.length > 0) return "Each replica's own copy. Looking repairs nothing.";
  if (cursors.length > 0) return "There are no more keys.";
  return search === "" ? "This keyspace is empty. Put a key below." : "No key matches.";
}

/** @param {ClusterState} view */
export function keyTable({ keyspaces, replicas }) {
  const { page, cursors, isTurning } = state;
  const entries = page?.entries ?? [];
  const ids = (entries[0]?.copies ?? replicas).map(({ id }) => id);
  const head = h(
    "tr",
    {},
    ["Key", "Value", "Expires", ...ids].map((text) => h("th", { scope: "col" }, text)),
  );
  const label = chosenKeyspace()?.keys === "byte" ? "From key, 0 to 255" : "Search by prefix";
  // `disabled` would take the focus from the button on the last page.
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
      select("Keyspace", state.keyspace, keyspaces.map(({ name }) => [name]), chooseKeyspace),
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
        turner("Next", !isTurning && page?.more === true, [...cursors, String(entries.at(-1)?.key)]),
      ),
    ),
    h(
      "div.scroll",
      { "aria-busy": String(isTurning) },
      h("table", { "aria-label": "Keys" }, h("thead", {}, head), h("tbody", {}, entries.map(keyRow))),
    ),
    h(
      "div.row",
      {},
      h(state.pageProblem === "" ? "p.note" : "p.notable", {}, pageNote()),
      h("output.note.apart", {}, state.count),
      button("Count", countKeys, { class: "link" }),
    ),
  );
}
