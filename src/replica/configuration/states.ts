/** The states in which a process adopts a configuration, and their transitions. README.md has the reasons. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";

export type State =
  /** Nothing is under way: the replica has dealt with the configuration on its disk, or cannot use it yet. */
  | { readonly kind: "steady" }
  /** The replica is recording in the store the kinds of the keyspaces that a newer configuration adds. */
  | { readonly kind: "preparing" }
  /** The store is ready for `chosen`. If a newer configuration has arrived meanwhile, the store is prepared again. */
  | { readonly kind: "prepared"; readonly chosen: Known }
  /** The newer configuration needs a restart. The `earlier` members go first, but are awaited only until `endMs`. */
  | { readonly kind: "awaiting turn"; readonly earlier: readonly ReplicaId[]; readonly endMs: number }
  /**
   * The replica has asked its host for a restart: as its turn in a rolling restart (`isInTurn`), or without waiting.
   */
  | { readonly kind: "restarting"; readonly isInTurn: boolean }
  /** The replica was removed, a member knows of the removal, and the replica has asked its host to stop it. */
  | { readonly kind: "leaving" };

type Kind = State["kind"];

const NEXT: Readonly<Record<Kind, readonly Kind[]>> = {
  steady: ["preparing", "awaiting turn", "restarting", "leaving"],
  preparing: ["prepared", "steady", "leaving"],
  prepared: ["steady", "preparing", "awaiting turn", "restarting", "leaving"],
  "awaiting turn": ["restarting", "leaving"],
  restarting: [],
  leaving: [],
};

export function mayFollow(from: State, to: State): boolean {
  return NEXT[from.kind].includes(to.kind);
}

export function isFinal({ kind }: State): boolean {
  return NEXT[kind].length === 0;
}
