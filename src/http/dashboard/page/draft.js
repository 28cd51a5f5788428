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
 * Records that a write was refused because the key had changed. Put and Delete are then refused too, so that a
 * repeated click or key press cannot replace a value that the user has had no time to read. `offer` is the write that
 * a separate button sends all the same.
 * @typedef {{ offer?: "PUT" | "DELETE" }} Refusal
 */
/**
 * A write that may have taken effect, or still may. A delete has no `value`. `baseName` names the base from which
 * the write started.
 * @typedef {{ baseName: string, value?: string }} Unanswered
 */
/**
 * The state of the form. `edit` is set once the value is edited, and `ttl` is empty if the expiry time is to be
 * kept. A write with `context` replaces the versions of the last answer. `isCarriedOver` is set if the key was
 * typed after the last edit, and `isSent` if Put was pressed for this edit.
 * @typedef {object} Draft
 * @property {Base} [base]
 * @property {Field} [edit]
 * @property {string} ttl
 * @property {string} [context]
 * @property {boolean} [isCarriedOver]
 * @property {boolean} [isSent]
 * @property {Refusal} [refusal]
 * @property {readonly Unanswered[]} [unanswered]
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
const liveName = (versions) => liveOf(versions).map(({ stamp, origin }) => `${stamp} ${origin}`).join();

/** @type {(versions: readonly ListedVersion[]) => Base} */
export function baseOf(versions) {
  const live = liveOf(versions);
  return { field: fieldOf(live[0]?.value ?? ""), live, name: liveName(live) };
}

/**
 * Whether a write of this form without an answer would have stored `value`, or deleted the key if that is undefined.
 * The value has to identify the write, because only the answer names its version.
 * @type {(draft: Pick<Draft, "base" | "unanswered">, value: string | undefined) => boolean}
 */
export function isOwnValue({ base, unanswered = [] }, value) {
  return unanswered.some((each) => each.baseName === base?.name && each.value === value);
}

/**
 * Whether the key differs from the base of a draft by more than the user's own writes.
 * @type {(draft: Pick<Draft, "base" | "unanswered">, stored: Base) => boolean}
 */
export function hasForeignChange(draft, stored) {
  const known = draft.base?.live ?? [];
  if (stored.live.length === 0) return known.length > 0 && !isOwnValue(draft, undefined);
  return stored.live.some(({ stamp, origin, value }) => {
    const isKnown = known.some((each) => each.stamp === stamp && each.origin === origin);
    return !isKnown && !isOwnValue(draft, value);
  });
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
