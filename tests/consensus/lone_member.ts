/** One member of a group, whose peers, disk and clock a test plays. @module */
import { Random } from "../../src/base/random.ts";
import type { RaftEffect } from "../../src/consensus/effect.ts";
import type { Append, Appended, MemberName, Membership, RaftMessage } from "../../src/consensus/messages.ts";
import { Raft } from "../../src/consensus/raft.ts";
import { RaftLog } from "../../src/consensus/raft_log.ts";

export const TRIO: Membership = { voters: ["r1", "r2", "r3"], learners: [] };

/** r1 of `TRIO`, which starts in term 2. The election timeout is 300 ms, and a message holds 3 entries or 10 bytes. */
export class LoneMember {
  readonly raft: Raft<string>;
  /** The members that the failure detector takes for dead. */
  readonly down = new Set<MemberName>();
  /** While this is set, no save ends. */
  isDiskStalled = false;
  #nowMs = 0;
  readonly #saves: number[] = [];

  /** The log has entries of these terms. */
  constructor(...terms: number[]) {
    this.raft = new Raft<string>({
      self: "r1",
      state: { term: 2, vote: undefined },
      log: new RaftLog({ index: 0, term: 0, membership: TRIO }, terms.map((term) => ({ term }))),
      random: new Random(1),
      electionTimeoutMs: 300,
      batch: { countMax: 3, bytesMax: 10, sizeOf: ({ command }) => command?.length ?? 0 },
      isDown: (name) => this.down.has(name),
      lease: { isOn: () => false, now: () => ({ monotonicMs: this.#nowMs, wallMs: this.#nowMs }) },
    });
    this.tick(0);
  }

  /** The leader of term 3, whose first entry all members have. */
  static serving(): LoneMember {
    const member = new LoneMember().elect();
    for (const name of ["r2", "r3"]) member.appended(name, { match: 1 });
    return member;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Makes this member a candidate of the next term. */
  stand(): this {
    this.tick(600);
    this.receive("r2", { kind: "vote", term: this.raft.term + 1, granted: true, pre: true });
    return this;
  }

  elect(): this {
    this.stand().receive("r2", { kind: "vote", term: this.raft.term, granted: true });
    return this;
  }

  tick(afterMs: number): RaftEffect<string>[] {
    this.raft.tick(this.#nowMs += afterMs);
    return this.flush();
  }

  receive(from: MemberName, message: RaftMessage<string>): RaftEffect<string>[] {
    this.raft.receive(this.#nowMs, from, message);
    return this.flush();
  }

  /** Receives an append; by default a heartbeat of the present term. */
  append(from: MemberName, fields: Partial<Append<string>> = {}): RaftEffect<string>[] {
    const heartbeat = { previous_index: 0, previous_term: 0, entries: [], commit: 0, round: 0 };
    return this.receive(from, { kind: "append", term: this.raft.term, ...heartbeat, ...fields });
  }

  appended(from: MemberName, fields: Partial<Appended>): RaftEffect<string>[] {
    return this.receive(from, { kind: "appended", term: this.raft.term, match: 0, round: 0, ...fields });
  }

  propose(...commands: string[]): RaftEffect<string>[] {
    for (const command of commands) this.raft.propose(command);
    return this.flush();
  }

  /** Carries out the saves, and returns all other effects. */
  flush(): RaftEffect<string>[] {
    this.raft.flush();
    const effects: RaftEffect<string>[] = [];
    for (const effect of this.raft.take()) {
      if (effect.kind === "save") this.#saves.push(effect.ticket);
      else effects.push(effect);
    }
    if (this.isDiskStalled || this.#saves.length === 0) return effects;
    this.raft.onSaved(this.#saves.shift()!, { isStored: true });
    return [...effects, ...this.flush()];
  }
}

export function sentTo(name: MemberName, effects: readonly RaftEffect<string>[]): RaftMessage<string>[] {
  return effects.flatMap((effect) =>
    effect.kind === "send" && effect.to.includes(name) ? [effect.message] : []
  );
}
