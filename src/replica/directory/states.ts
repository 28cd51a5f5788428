/** The states of a data directory, and the ways between them. README.md in this folder has the reasons. @module */
import type { DirectoryState } from "../../protocol/status.ts";

/** Only an operator ends these states, with `--rebuild`. */
const FINAL = ["left out", "astray"] as const;

const NEXT: Readonly<Record<DirectoryState, readonly DirectoryState[]>> = {
  /** The process has not read its store yet. */
  unread: ["new", "filling", "complete"],
  /** It has never been complete, and does not know whether the cluster has data that it lacks. */
  new: ["founding", "filling", ...FINAL],
  /** Most peers have confirmed that the cluster is new too. It stores that it lacks nothing. */
  founding: ["new", "filling", "complete", ...FINAL],
  /** It fetches keys. It may be complete at once if the keyspaces that it lacks are dropped. */
  filling: ["filled", "complete", ...FINAL],
  /** It has fetched its keys, and stores that. */
  filled: ["filling", "complete", ...FINAL],
  /** It has every write that it has acknowledged, and that an earlier directory of its replica has passed on. */
  complete: ["filling", ...FINAL],
  /** The others have removed tombstones that it has never seen, so its values may be deleted ones. */
  "left out": [],
  /** It replaces a lost directory, and has taken writes as a cluster of its own. */
  astray: [],
};

export function mayFollow(from: DirectoryState, to: DirectoryState): boolean {
  return from === to || NEXT[from].includes(to);
}

export function isFinal(state: DirectoryState): boolean {
  return NEXT[state].length === 0;
}
