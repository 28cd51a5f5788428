/** What the simulator observes of a member. A real replica has no observer. @module */
import type { MemberName } from "../../consensus/messages.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { RaftObserver } from "../../consensus/raft_options.ts";
import type { Command, CommandResult } from "../../messages/command.ts";
import type { GroupBody } from "../../messages/group.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { MemberIdentity } from "./identity.ts";
import type { AppliedState } from "./state/applied_state.ts";

/** The parts of a member that an observer may read. */
export interface ObservedMember {
  readonly keyspace: Keyspace;
  readonly identity: MemberIdentity;
  readonly applied: AppliedState;
  readonly isReplacing: boolean;
}

/** Observes all that goes into and comes out of one `Raft`. */
export interface MemberObserver {
  /** Called before Raft handles a message. */
  onReceive(from: MemberName, body: GroupBody): void;
  /** Called after each event that Raft has handled, before its effects are carried out. */
  onHandled(): void;
  /** Called after an entry has changed the state, before anything learns its outcome. */
  onApplied(index: number, outcome: CommandResult | undefined): void;
  onSend(to: readonly MemberName[], body: GroupBody): void;
  /** Called when a linearizable read arrives. The result is called just before the read is answered from the state. */
  onRead(): (proof: "lease" | "round") => void;
}

export interface GroupObserver extends RaftObserver<Command> {
  /** Called for each new `Raft`. */
  onMember?(member: ObservedMember, raft: Raft<Command>): MemberObserver;
}
