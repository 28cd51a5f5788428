/** All that the page knows. The page is a function of this state, and `update` draws it again. */
/** @import { ClusterState } from "../cluster_view.ts" */
/** @import { CopiesPage, KeyCopies } from "../compare_copies.ts" */
/** @import { Table } from "../../../view/table.ts" */
/** @import { TraceStep } from "../../../protocol/trace.ts" */
/** @import { Draft } from "./draft.js" */

/** @typedef {TraceStep & { text: string, isStale?: boolean }} Step */
/**
 * A put or a delete, with the form as it was at the click. `seen` has the versions that the write may replace: those
 * of the form, or what an earlier write of this page has stored since. `isInsisted` is set if the user has sent the
 * write in spite of a refusal.
 * @typedef {object} Write
 * @property {"PUT" | "DELETE"} method
 * @property {string} keyspace
 * @property {string} key
 * @property {Draft} draft
 * @property {Pick<Draft, "base" | "context" | "refusal" | "unanswered">} seen
 * @property {boolean} isInsisted
 * @property {Promise<void>} ended
 */

export const state = {
  view: /** @type {ClusterState | undefined} */ (undefined),
  /** Why `view` is out of date; empty if it is not. */
  silence: "",
  /** Set while the page asks for the secret. `isRefused` is set if the replica has refused the last one. */
  login: /** @type {{ text: string, isRefused: boolean } | undefined} */ (undefined),
  /** The replica that the buttons for faults apply to. */
  replica: "",
  faultMs: 60_000,
  keyspace: "",
  /** The search text: a prefix or, for numeric keys, the first key to list. */
  search: "",
  /** The last key of each earlier page. */
  cursors: /** @type {string[]} */ ([]),
  page: /** @type {CopiesPage | undefined} */ (undefined),
  /** Whether `page` belongs to an earlier search or cursor. */
  isTurning: false,
  pageProblem: "",
  showsDeleted: false,
  /** How far the clock of the replica is ahead of that of the browser. */
  clockLeadMs: 0,
  count: "",
  key: "",
  draft: /** @type {Draft} */ ({ ttl: "" }),
  /** Whether a key was chosen whose whole value has not arrived yet. */
  isLoading: false,
  /** The unfinished edits of other keys. */
  unsaved: /** @type {{ keyspace: string, key: string, draft: Draft }[]} */ ([]),
  level: "",
  /** The copies of `key`, or the reason why they cannot be shown. */
  copies: /** @type {KeyCopies | string} */ (""),
  /** The puts and deletes that have not ended, in the order of their clicks. */
  writes: /** @type {Write[]} */ ([]),
  tab: "Replicas",
  /** The tables of `/v1/show` for the tab. */
  tables: /** @type {readonly Table[]} */ ([]),
  /** Requests per second by keyspace, the oldest first. */
  rates: /** @type {Map<string, number[]>} */ (new Map()),
};

/** @param {Partial<typeof state>} changes */
export function update(changes) {
  Object.assign(state, changes);
  document.dispatchEvent(new Event("update"));
}

export function clusterNowMs() {
  return Date.now() + state.clockLeadMs;
}

/** @type {(right: "read" | "write", keyspace?: string) => boolean} */
export const may = (right, keyspace = state.keyspace) =>
  state.view?.shown.rights[right].includes(keyspace) ?? false;

export function hasSiblings() {
  return state.view?.shown.with_siblings.includes(state.keyspace) ?? false;
}

export function chosenKeyspace() {
  return state.view?.keyspaces.find(({ name }) => name === state.keyspace);
}
