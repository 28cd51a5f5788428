/** The content of the form: the stored value that it shows, and what the user has changed. */
/** @import { KeyCopies, ListedVersion } from "../compare_copies.ts" */
import { visible } from "./copies.js";
import { clusterNowMs } from "./state.js";

/**
 * A value as the text field shows it. A text field turns CR into LF and hides control characters, so `spelling`
 * says how the stored value was converted.
 * @typedef {{ text: string, spelling: "plain" | "crlf" | "escaped" }} Field
 */
/**
 * The value from which an edit starts. `live` has the versions with a value, and `name` identifies them.
 * @typedef {{ field: Field, live: readonly ListedVersion[], name: string }} Base
 */
/**
 * The state of the form. `edit` is set once the value is edited, and `ttl` is empty if the expiry time is to be
 * kept. A write with `context` replaces the versions of the last answer. `isCarriedOver` is set if the key was
 * typed after the last edit, and `isSent` if Put was pressed for this edit.
 * @typedef {{ base?: Base, edit?: Field, ttl: string, context?: string, isCarriedOver?: boolean, isSent?: boolean }} Draft
 */

/** @type {(value: string) => Field} */
function fieldOf(value) {
  if (visible(value) === value) return { text: value, spelling: "plain" };
  const text = value.replaceAll("\r\n", "\n");
  if (visible(text) === text && text.replaceAll("\n", "\r\n") === value) return { text, spelling: "crlf" };
  return { text: visible(value.replaceAll("\\", "\\\\")), spelling: "escaped" };
}

/** @type {(field: Field) => string} */
export function storedText({ text, spelling }) {
  if (spelling === "plain") return text;
  if (spelling === "crlf") return text.replaceAll("\n", "\r\n");
  return text.replaceAll(
    /\\(?:\\|u([\da-fA-F]{4}))/g,
    (_escape, code) => code === undefined ? "\\" : String.fromCharCode(parseInt(code, 16)),
  );
}

/** @type {(draft: Draft) => Field} */
export const shownField = ({ edit, base }) => edit ?? base?.field ?? fieldOf("");

/** @type {(draft: Draft) => boolean} */
export const isEdited = ({ edit, ttl }) => edit !== undefined || ttl !== "";

/** @type {(versions: readonly ListedVersion[]) => ListedVersion[]} */
const liveOf = (versions) =>
  versions.filter(({ value, expires_ms = Infinity }) => value !== undefined && expires_ms > clusterNowMs());

/** @type {(versions: readonly ListedVersion[]) => string} */
export const liveName = (versions) =>
  liveOf(versions).map(({ stamp, origin }) => `${stamp} ${origin}`).join();

/** @type {(versions: readonly ListedVersion[]) => Base} */
export function baseOf(versions) {
  const live = liveOf(versions);
  return { field: fieldOf(live[0]?.value ?? ""), live, name: liveName(live) };
}

/**
 * The base for editing a key. Undefined if the value is truncated, or if none of the key's replicas has answered.
 * @type {(row: KeyCopies) => Base | undefined}
 */
export function baseOfCopies({ newest, copies }) {
  const isKnown = copies.some(({ is_replica, versions }) => is_replica && versions !== undefined);
  return isKnown && newest.every(({ value_length }) => value_length === undefined)
    ? baseOf(newest)
    : undefined;
}

/**
 * The TTL fields of a put: the TTL that the user has typed, or else the remaining TTL of the stored value.
 * @type {(ttl: string, base: Base | undefined) => { ttl?: string, ttl_ms?: number }}
 */
export function ttlFields(ttl, base) {
  const typed = ttl.replaceAll(" ", "");
  if (typed !== "") return typed === "never" ? {} : { ttl: typed };
  const expiresMs = base?.live[0]?.expires_ms;
  return expiresMs === undefined ? {} : { ttl_ms: Math.max(1, Math.round(expiresMs - clusterNowMs())) };
}
