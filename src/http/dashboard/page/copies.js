/** The copies of a key on the members. */
/** @import { Copy, KeyCopies, ListedVersion } from "../compare_copies.ts" */
/** @import { Child, Markup } from "../../../view/pictures/markup.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { readable } from "./controls.js";
import { POLL_MS } from "./requests.js";
import { clusterNowMs } from "./state.js";

const VALUE_CHARS_SHOWN = 2000;

/** The polling interval is at least 1 ms per this many characters of values, so large copies are read less often. */
const CHARS_PER_MS = 1000;

const STATE_WORDS = {
  current: "",
  stale: "stale",
  missing: "missing",
  no_answer: "no answer",
  not_a_replica: "not an owner",
};

/** @type {(rows: readonly KeyCopies[]) => number} */
export function copiesIntervalMs(rows) {
  const versions = rows.flatMap(({ copies }) => copies.flatMap(({ versions = [] }) => versions));
  const chars = versions.reduce((sum, { value = "", value_length = value.length }) => sum + value_length, 0);
  return Math.max(POLL_MS, chars / CHARS_PER_MS);
}

/**
 * Escapes control characters, and those that change the direction of text.
 * @type {(text: string) => string}
 */
export const visible = (text) =>
  text.replaceAll(
    /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/** @type {(wallMs: number) => string} */
export const timeText = (wallMs) => new Date(wallMs).toLocaleString();

/** @param {number} expiresMs */
export function expiryText(expiresMs) {
  const seconds = Math.max(0, Math.ceil((expiresMs - clusterNowMs()) / 1000));
  if (seconds < 120) return `in ${seconds} s`;
  if (seconds < 7200) return `in ${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `in ${Math.floor(seconds / 3600)} h` : `in ${Math.floor(seconds / 86_400)} d`;
}

/**
 * Shows a value, or the word "deleted", "expired" or "empty" in its place.
 * @type {(version: ListedVersion) => Markup}
 */
function valueOf({ value, expires_ms, value_length = value?.length ?? 0 }) {
  if (value === undefined) return h("i", {}, expires_ms === undefined ? "deleted" : "expired");
  if (value === "") return h("i", {}, "empty");
  const shown = value.slice(0, VALUE_CHARS_SHOWN);
  const rest = value_length - shown.length;
  return h("span", {}, h("bdi", {}, visible(shown)), rest > 0 && h("i", {}, `… and ${rest} more characters`));
}

/**
 * The values of a key on one line.
 * @type {(versions: readonly ListedVersion[]) => Child[]}
 */
export const valuesOf = (versions) =>
  versions.flatMap((each, at) => [at > 0 && h("i", {}, " | "), valueOf(each)]);

/** @type {(version: ListedVersion) => string} */
function versionText({ stamp, origin, wall_ms, expires_ms }) {
  const expiry = expires_ms === undefined ? "" : `, expiry ${timeText(expires_ms)}`;
  return `version ${stamp} ${readable(origin.split(".")[0] ?? "")}, written ${timeText(wall_ms)}${expiry}`;
}

/** @type {(copy: Copy) => Markup} */
export function copyCell({ id, state, versions = [], error }) {
  const word = STATE_WORDS[state] || (versions.length > 1 && `${versions.length} siblings`);
  const isLive = versions.some(({ value }) => value !== undefined);
  const lines = versions.map((each) =>
    `${visible(each.value ?? "no value").slice(0, 200)}\n${versionText(each)}`
  );
  const title = error ? readable(error.message) : lines.join("\n");
  return h(
    "td",
    { "data-replica": readable(id), title },
    h(
      `div.copy.${state}${isLive ? "" : ".void"}`,
      {},
      word && h("b", {}, word, versions.length > 0 && " "),
      valuesOf(versions),
      !word && versions.length === 0 && h("i", {}, "deleted"),
    ),
  );
}

/** @type {(row: KeyCopies) => Markup} */
export function copyList({ copies }) {
  const items = copies.map(({ id, state, versions = [], error }) =>
    h(
      "li",
      {},
      h("b", {}, readable(id)),
      h(
        "div",
        {},
        STATE_WORDS[state] && h(`span.copy.${state}`, {}, h("b", {}, STATE_WORDS[state])),
        error && h("span.note", {}, ` ${readable(error.message)}`),
        state === "current" && versions.length === 0 && h("i", {}, "no such key"),
        versions.map((each) =>
          h(
            "div",
            {},
            h("p.value", { tabindex: /[^]{200}|\n/.test(each.value ?? "") && 0 }, valueOf(each)),
            h("p.note", {}, versionText(each)),
          )
        ),
      ),
    )
  );
  return h("ul.copies", {}, items);
}
