/** Logs the events of a group, and remembers the last election. @module */
import type { MemberName, Membership } from "../../consensus/messages.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { Log, LogLevel } from "../../ports.ts";
import type { Command } from "../../messages/command.ts";
import { replicaOf } from "./member_names.ts";
import type { MemberIdentity } from "./identity.ts";
import type { SeenElection } from "./status.ts";

/** The logger of one group on one replica. */
export class GroupLogger {
  election: SeenElection | undefined;
  readonly #log: Log;
  readonly #keyspace: string;
  readonly #identity: MemberIdentity;

  constructor(options: { readonly log: Log; readonly keyspace: string; readonly identity: MemberIdentity }) {
    this.#log = options.log;
    this.#keyspace = options.keyspace;
    this.#identity = options.identity;
  }

  /** Logs a new leader, once its first entry is committed. */
  onElected(raft: Raft<Command>, { leader, term, atMs }: Omit<SeenElection, "cause">): void {
    const cause = leader === this.#identity.self && raft.role === "leader" ? raft.cause : undefined;
    this.election = { atMs, term, leader, cause };
    // Log only the election of the current term, because a restart applies the entries of earlier terms
    // again.
    if (term !== raft.term) return;
    this.#write("info", "a leader was elected", { leader: replicaOf(leader), term, cause });
  }

  /** Logs the membership that this leader proposed. */
  onMembers({ voters, learners }: Membership): void {
    this.#write("info", "membership change proposed", {
      voters: voters.join(" "),
      learners: learners.join(" ") || undefined,
    });
  }

  /** Logs the start of a forced recovery. */
  onRecoveryForced(): void {
    this.#write(
      "warn",
      "recovered from this replica alone; its copy replaces those of the other replicas",
    );
  }

  /** Logs that a forced recovery is impossible. */
  onRecoveryRefused(): void {
    this.#write(
      "error",
      `--accept-loss ${this.#keyspace} recovers nothing, because the copy on this replica is missing or ` +
        "incomplete; use it on a replica with a complete copy. If no replica has one, the keyspace begins again, empty",
    );
  }

  onRecoveryNeedless(): void {
    this.#write("warn", `--accept-loss ${this.#keyspace} changes nothing, because the keyspace has a leader`);
  }

  /** Logs a message that breaks the rules of Raft. */
  onContradiction(member: MemberName, says: string): void {
    this.#write("error", "ignored a message that breaks the rules of Raft", { member, says });
  }

  /** Logs a copy that differs from the majority. */
  onWrongCopy(member: MemberName, index: number): void {
    this.#write("error", "a copy differs from the majority and is excluded", { member, index });
  }

  /** Logs that the disk lost or changed values. */
  onWrongHash(): void {
    this.#write("error", "the values on this disk do not match their stored hash");
  }

  /** Logs that the local log lacks an acknowledged entry. */
  onEntriesLost(entry: { readonly index: number; readonly last: number }): void {
    this.#write("error", "this disk has lost acknowledged entries, so this replica is excluded", {
      ...entry,
    });
  }

  /** Logs that the local copy was excluded and is being replaced. */
  onCopyReplaced(): void {
    this.#write(
      "error",
      "the copy on this disk was excluded; this replica copies the state again from the others",
    );
  }

  #write(
    level: LogLevel,
    text: string,
    fields: Readonly<Record<string, string | number | undefined>> = {},
  ): void {
    this.#log.write(level, `keyspace ${this.#keyspace}: ${text}`, fields);
  }
}
