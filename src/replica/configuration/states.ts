/** The states in which a process adopts a configuration, and the ways between them. README.md has the reasons. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";

export type State =
  /** Nothing is under way: the replica has dealt with the configuration on its disk, or cannot use it yet. */
  | { readonly kind: "steady" }
  /** It writes to the store what a newer configuration needs there. */
  | { readonly kind: "preparing" }
  /** The store is ready for `chosen`. If a still newer one has arrived meanwhile, it is prepared again. */
  | { readonly kind: "prepared"; readonly chosen: Known }
  /** The newer configuration needs a restart. The `earlier` members go first, but are awaited only until `endMs`. */
  | { readonly kind: "awaiting turn"; readonly earlier: readonly ReplicaId[]; readonly endMs: number }
  /** It has asked its host for a restart, in its turn or at once. */
  | { readonly kind: "restarting"; readonly isInTurn: boolean }
  /** It was removed, a member knows that, and it has asked its host to stop it. */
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
