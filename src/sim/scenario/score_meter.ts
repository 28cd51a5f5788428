/** Counts messages between replicas, duplicate writes, and the time without a leader. @module */
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import type { StoreView } from "../../ports.ts";
import type { Message } from "../../messages/envelope.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupMessage } from "../../messages/group.ts";
import { StateMachine } from "../../replica/strong/state/state_machine.ts";
import { Entries } from "../../storage/entries.ts";
import type { SimRun } from "../sim_run.ts";
import { SilentDials } from "./silent_dials.ts";

/** The categories in which messages between replicas are counted. */
export const CAUSES = [
  /** Log entries. */
  "append",
  /** An append without entries, such as a heartbeat or a leadership check for reads. */
  "confirm",
  /** The answers to appends, with or without entries. */
  "appended",
  "votes",
  "snapshots",
  /** Heartbeats of the failure detector, and their answers. These messages are not part of Raft. */
  "detector",
  /** Forwarded requests, and their answers. */
  "forwards",
  "other",
] as const;

/** The category of a message. */
export type Cause = typeof CAUSES[number];

const GROUP_CAUSES: Readonly<Record<GroupMessage["body"]["kind"], Cause>> = {
  append: "append",
  appended: "appended",
  request_vote: "votes",
  vote: "votes",
  timeout_now: "votes",
  snapshot: "snapshots",
  snapshot_taken: "snapshots",
  snapshot_wanted: "snapshots",
  found: "other",
  free: "other",
  restored: "other",
};

/** Interval between two checks of the leader. */
const LOOK_MS = 20;

/** Measures one run. Messages, dials and the time without a leader are counted until the fault phase ends. */
export class ScoreMeter {
  readonly messages = new Map<Cause, number>(CAUSES.map((cause) => [cause, 0]));
  /** The total time during which no leader could reach a majority. */
  leaderlessMs = 0;
  dials = 0;
  readonly #silentDials = new SilentDials();
  #isOver = false;
  /**
   * The leader changes. `leader` is undefined while no leader can reach a majority.
   * Invariant: the changes are in chronological order.
   */
  readonly #leaders: { readonly fromMs: number; readonly leader: string | undefined }[] = [];
  #keyspaces: ReadonlyMap<string, Keyspace> | undefined;
  /** The state of each keyspace, computed from its committed commands. */
  readonly #states = new Map<string, StateMachine>();
  readonly #written = new Map<string, number>();

  /**
   * The number of times that a put was applied again, even if no client noticed. Requires: each put has a
   * unique value.
   */
  get duplicates(): number {
    return [...this.#written.values()].reduce((sum, count) => sum + count - 1, 0);
  }

  /** Starts tracking the leader. Requires: the run has not begun. */
  watch(run: SimRun): void {
    this.#keyspaces = keyspacesOf(run.replicas[0]!.config);
    const { queue } = run.world;
    const look = (): void => {
      if (queue.nowMs >= run.scenario.phases.faultsMs) {
        this.#isOver = true;
        return;
      }
      this.#silentDials.poll(run);
      this.dials = run.network.handshakeCount + this.#silentDials.count;
      const leader = reachingLeader(run);
      if (leader === undefined) this.leaderlessMs += LOOK_MS;
      if (this.#leaders.at(-1)?.leader !== leader) this.#leaders.push({ fromMs: queue.nowMs, leader });
      queue.after(LOOK_MS, look);
    };
    look();
  }

  /** The leader at `atMs`; undefined if no leader could reach a majority. */
  leaderAt(atMs: number): string | undefined {
    return this.#leaders.findLast(({ fromMs }) => fromMs <= atMs)?.leader;
  }

  /** Called when a replica sends a message to a peer, even if the message is then lost. */
  onSent(message: Message): void {
    if (this.#isOver) return;
    const cause = causeOf(message);
    this.messages.set(cause, this.messages.get(cause)! + 1);
  }

  /** Called when the next command of a keyspace is committed. */
  onCommitted(keyspace: string, command: Command): void {
    const state = this.#states.getOrInsertComputed(
      keyspace,
      () => new StateMachine(this.#keyspaces!.get(keyspace)!, newStore()),
    );
    const outcome = state.apply(command);
    if (command.op !== "write" || command.value === undefined || outcome.kind !== "written") return;
    // Do not count a retry that the state machine has deduplicated. It returns the first outcome, with the old
    // stamp.
    if (outcome.stamp !== command.stamp) return;
    const name = `${keyspace} ${command.value}`;
    this.#written.set(name, (this.#written.get(name) ?? 0) + 1);
  }
}

/** An empty store in memory, for a state machine of the meter. */
function newStore(): StoreView {
  return new Entries({ merge: (_key, _held, incoming) => incoming, memoryBytes: 0 });
}

function causeOf(message: Message): Cause {
  switch (message.type) {
    case "group":
      if (message.body.kind === "append" && message.body.entries.length === 0) return "confirm";
      return GROUP_CAUSES[message.body.kind];
    case "beat":
      return "confirm";
    case "beat_ack":
      return "appended";
    case "heartbeat":
    case "heartbeat_ack":
      return "detector";
    case "forward":
    case "forwarded":
      return "forwards";
    default:
      return "other";
  }
}

function reachingLeader({ leader, network, replicas }: SimRun): string | undefined {
  if (leader === undefined || leader.isPaused) return undefined;
  const reached = replicas.filter(({ id }) => id === leader.id || network.isOpen(leader.id, id));
  return 2 * reached.length > replicas.length ? leader.id : undefined;
}
