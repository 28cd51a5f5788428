/** A group on an unreliable network, with slow disks. A seed decides everything. @module */
import { Random } from "../../src/base/random.ts";
import type { RaftEffect } from "../../src/consensus/effect.ts";
import type { LogEntry, MemberName, Membership, RaftMessage } from "../../src/consensus/messages.ts";
import { Raft } from "../../src/consensus/raft.ts";
import { type LogBegin, RaftLog } from "../../src/consensus/raft_log.ts";
import type { HardState } from "../../src/consensus/saves.ts";
import { GroupWatch } from "../../src/sim/group_watch.ts";
import { EventQueue } from "../../src/sim/world/event_queue.ts";

/** What survives a crash. */
interface Disk {
  state: HardState;
  begin: LogBegin;
  entries: LogEntry<string>[];
  isFull: boolean;
}

/** One member. `raft` is undefined while it is down. */
export interface StageMember {
  readonly name: MemberName;
  readonly disk: Disk;
  raft: Raft<string> | undefined;
  life: number;
}

/** The faults of one run. */
export interface StageWorld {
  readonly seed: number;
  readonly memberCount: number;
  readonly lossPerMille?: number;
  readonly duplicatePerMille?: number;
  readonly delayMsMax?: number;
  /** Chance of a message that takes up to a second. */
  readonly latePerMille?: number;
  /** Chance that a member crashes right after its vote, and a leader soon after its election. */
  readonly worstPerMille?: number;
}

const TICK_MS = 10;
const TIMEOUT_MS = 300;
const LATE_MS_MAX = 1000;

/** One simulated group. */
export class RaftStage {
  readonly queue = new EventQueue();
  readonly random: Random;
  readonly members: StageMember[];
  readonly violations: string[] = [];
  readonly watch = new GroupWatch<string>((sentence) => this.violations.push(sentence));
  readonly #world: StageWorld;
  readonly #cut = new Set<string>();
  /** Pending reads: the commit index of the group when each one arrived. */
  readonly #reads = new Map<number, number>();
  #readCount = 0;
  #isCalm = false;
  readableCount = 0;
  messageCount = 0;

  constructor(world: StageWorld) {
    this.#world = world;
    this.random = Random.of(world.seed, "raft stage");
    const voters = Array.from({ length: world.memberCount }, (_, index) => `r${index + 1}`);
    const membership: Membership = { voters, learners: [] };
    this.members = voters.map((name) => ({
      name,
      disk: {
        state: { term: 0, vote: undefined },
        begin: { index: 0, term: 0, membership },
        entries: [],
        isFull: false,
      },
      raft: undefined,
      life: 0,
    }));
    for (const member of this.members) this.start(member);
  }

  /** Starts the process with what is on its disk. */
  start(member: StageMember): void {
    if (member.raft) return;
    const { disk } = member;
    const life = ++member.life;
    member.raft = new Raft<string>({
      self: member.name,
      state: disk.state,
      log: new RaftLog(disk.begin, disk.entries),
      random: this.random.fork(),
      electionTimeoutMs: TIMEOUT_MS,
      batch: { countMax: 8, bytesMax: 1000, sizeOf: () => 10 },
      lease: { isOn: () => false, now: () => ({ monotonicMs: this.queue.nowMs, wallMs: this.queue.nowMs }) },
      observer: this.watch,
    });
    const tick = (): void => {
      if (member.life !== life || !member.raft) return;
      this.act(member, (raft) => raft.tick(this.queue.nowMs));
      this.queue.after(TICK_MS, tick);
    };
    tick();
  }

  /** Stops the process. Unsaved state is lost. */
  kill(member: StageMember): void {
    member.raft = undefined;
    member.life++;
  }

  /** Calls a member that is up, and carries out its effects. */
  act(member: StageMember, fn: (raft: Raft<string>) => void): void {
    const { raft } = member;
    if (!raft) return;
    try {
      fn(raft);
      raft.flush();
    } catch (error) {
      this.violations.push(`${member.name}: ${(error as Error).message}`);
      this.kill(member);
      return;
    }
    for (const effect of raft.take()) this.#perform(member, effect);
    this.#crashAtWorstMoment(member, raft);
  }

  /** Crashes a member at moments that reveal most bugs and seldom happen by chance. */
  #crashAtWorstMoment(member: StageMember, raft: Raft<string>): void {
    const { term } = raft;
    const isLeader = raft.role === "leader";
    const moment = isLeader ? `${member.name} leads ${term}` : `${member.name} voted in ${term}`;
    if (this.#isCalm || !isLeader && raft.state.vote === undefined || this.#moments.has(moment)) return;
    this.#moments.add(moment);
    if (!this.random.chance(this.#world.worstPerMille ?? 0)) return;
    this.queue.after(1 + this.random.below(isLeader ? 40 : 12), () => {
      this.kill(member);
      this.start(member);
    });
  }

  readonly #moments = new Set<string>();

  /** Cuts all connections between these members and the others. */
  partition(names: ReadonlySet<MemberName>): void {
    this.heal();
    for (const { name: a } of this.members) {
      for (const { name: b } of this.members) if (names.has(a) !== names.has(b)) this.#cut.add(`${a}>${b}`);
    }
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Ends all faults: messages arrive once and in time, disks have room, and all members are up. */
  calm(): void {
    this.heal();
    this.#isCalm = true;
    for (const member of this.members) {
      member.disk.isFull = false;
      this.start(member);
    }
  }

  /** Starts a read, if this member is the leader. */
  read(member: StageMember): void {
    if (member.raft?.role !== "leader") return;
    const ticket = ++this.#readCount;
    this.#reads.set(ticket, this.watch.lastCommitted);
    this.act(member, (raft) => raft.read(ticket));
  }

  get leader(): StageMember | undefined {
    return this.members.find(({ raft }) => raft?.isServing);
  }

  runUntil(ms: number): void {
    while (this.queue.runNext(ms));
  }

  #perform(member: StageMember, effect: RaftEffect<string>): void {
    switch (effect.kind) {
      case "send":
        for (const to of effect.to) this.#send(member.name, to, effect.message);
        return;
      case "save":
        return this.#save(member, effect);
      case "readable":
        for (const ticket of effect.tickets) this.#onReadable(member, ticket);
        return;
      case "unreadable":
        for (const ticket of effect.tickets) this.#reads.delete(ticket);
        return;
      case "send_snapshot":
        return this.#sendSnapshot(member, effect.to);
      case "contradicted":
        // The observer has recorded it already.
        return;
    }
  }

  #onReadable(member: StageMember, ticket: number): void {
    const committed = this.#reads.get(ticket)!;
    this.#reads.delete(ticket);
    this.readableCount++;
    const commit = member.raft?.commit ?? Infinity;
    if (commit >= committed) return;
    this.violations.push(
      `${member.name} answers a read from entry ${commit}, but ${committed} was committed before it arrived`,
    );
  }

  #send(from: MemberName, to: MemberName, message: RaftMessage<string>): void {
    this.messageCount++;
    const { lossPerMille = 0, duplicatePerMille = 0, delayMsMax = 5, latePerMille = 20 } = this.#world;
    if (!this.#isCalm && this.random.chance(lossPerMille)) return;
    const text = JSON.stringify(message);
    const copies = !this.#isCalm && this.random.chance(duplicatePerMille) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const isLate = !this.#isCalm && this.random.chance(latePerMille);
      this.queue.after(this.random.below(isLate ? LATE_MS_MAX : delayMsMax) + 1, () => {
        if (this.#cut.has(`${from}>${to}`)) return;
        const target = this.members.find(({ name }) => name === to)!;
        this.act(target, (raft) => raft.receive(this.queue.nowMs, from, JSON.parse(text)));
      });
    }
  }

  /** Stores saves in order, because each one replaces the end of the one before. */
  #save(
    member: StageMember,
    { ticket, state, first, entries }: Extract<RaftEffect<string>, { kind: "save" }>,
  ): void {
    const { disk, life } = member;
    const doneMs = Math.max(this.queue.nowMs + 1 + this.random.below(6), this.#diskFreeMs.get(disk) ?? 0);
    this.#diskFreeMs.set(disk, doneMs);
    this.queue.after(doneMs - this.queue.nowMs, () => {
      if (member.life !== life) return;
      if (!disk.isFull) {
        if (state !== undefined) disk.state = state;
        const at = first - disk.begin.index - 1;
        // Entries after a gap that a full disk left are not part of the log.
        if (entries.length > 0 && at >= 0 && at <= disk.entries.length) {
          disk.entries = [...disk.entries.slice(0, at), ...entries];
        }
      }
      this.act(member, (raft) => raft.onSaved(ticket, { isStored: !disk.isFull }));
    });
  }

  readonly #diskFreeMs = new Map<Disk, number>();

  /** Sends a snapshot as a state machine would: in one piece, and after a delay. */
  #sendSnapshot(from: StageMember, to: MemberName): void {
    const { raft, life } = from;
    const index = raft!.commit;
    const begin = { index, term: raft!.log.termAt(index)!, membership: raft!.log.membershipAt(index) };
    const target = this.members.find(({ name }) => name === to)!;
    this.queue.after(20, () => {
      const isReached = target.raft?.leader === from.name && from.life === life &&
        !this.#cut.has(`${from.name}>${to}`);
      const isTaken = isReached && target.raft!.log.lacks(begin, target.raft!.commit);
      if (isTaken) {
        this.act(target, (member) => member.restore(begin));
        const { log } = target.raft!;
        target.disk.state = target.raft!.state;
        target.disk.begin = log.begin;
        target.disk.entries = Array.from(
          { length: log.lastIndex - log.begin.index },
          (_, at) => log.entryAt(log.begin.index + 1 + at),
        );
      }
      if (from.life !== life) return;
      this.act(
        from,
        (leader) => leader.leading?.onSnapshot(to, isReached ? index : undefined, { isStored: isTaken }),
      );
    });
  }

  /** Compacts the log up to three entries before the commit index. */
  compact(member: StageMember): void {
    const { raft, disk } = member;
    if (!raft) return;
    raft.compact(raft.commit - 3);
    const gone = raft.log.begin.index - disk.begin.index;
    if (gone <= 0) return;
    disk.begin = raft.log.begin;
    disk.entries = disk.entries.slice(gone);
  }
}
