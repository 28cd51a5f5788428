/** The states of a data directory, and their transitions. README.md in this folder has the reasons. @module */
import type { DirectoryState } from "../../protocol/status.ts";

/**
 * The states that a directory cannot leave by itself. An operator must restart the replica with `--rebuild`. For
 * "left out", restarting all replicas with `--restore` works too.
 */
const FINAL = ["left out", "astray"] as const;

const NEXT: Readonly<Record<DirectoryState, readonly DirectoryState[]>> = {
  /** The process has not read its store yet. */
  unread: ["new", "filling", "complete"],
  /** The directory has never been complete, and does not know whether the cluster has data that it lacks. */
  new: ["founding", "filling", ...FINAL],
  /**
   * Most peers have confirmed that the cluster is new too, so there are no keys to fetch. The directory is storing that
   * it is complete.
   */
  founding: ["new", "filling", "complete", ...FINAL],
  /** The directory is fetching keys. It becomes complete at once if the keyspaces that it lacks are dropped. */
  filling: ["filled", "complete", ...FINAL],
  /** The directory has fetched its keys, and is storing that it is complete. */
  filled: ["filling", "complete", ...FINAL],
  /**
   * The directory has every write that it has acknowledged, and every write that an earlier directory of its replica
   * has passed on to a peer.
   */
  complete: ["filling", ...FINAL],
  /** The peers have removed tombstones that the directory has never seen, so it may have values that were deleted. */
  "left out": [],
  /**
   * The directory replaces a lost one, but has founded a second cluster of the same name, and accepted writes there.
   */
  astray: [],
};

export function mayFollow(from: DirectoryState, to: DirectoryState): boolean {
  return from === to || NEXT[from].includes(to);
}

export function isFinal(state: DirectoryState): boolean {
  return NEXT[state].length === 0;
}
