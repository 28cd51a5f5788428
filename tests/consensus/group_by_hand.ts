/** A group whose time, network and disks are controlled by commands. It reports its state as text. @module */
import { Random } from "../../src/base/random.ts";
import type { RaftEffect } from "../../src/consensus/effect.ts";
import type { LogEntry, MemberName, RaftMessage } from "../../src/consensus/messages.ts";
import { NO_MEMBERS } from "../../src/consensus/quorum.ts";
import { Raft } from "../../src/consensus/raft.ts";
import { type LogBegin, RaftLog } from "../../src/consensus/raft_log.ts";
import type { HardState } from "../../src/consensus/saves.ts";
import { GroupWatch } from "../../src/sim/group_watch.ts";
import type { Command } from "../harness/transcript.ts";

type Save = Extract<RaftEffect<string>, { kind: "save" }>;

interface Member {
  readonly name: MemberName;
  /** Undefined while it is down. */
  raft: Raft<string> | undefined;
  /** What survives a crash. */
  disk: {
    readonly state: HardState;
    readonly begin: LogBegin;
    readonly entries: readonly LogEntry<string>[];
  };
  /** Whether its saves wait for the command `save`. */
  isSlow: boolean;
  saves: Save[];
  /** What its wall clock has gained on the monotonic one. */
  wallMs: number;
  /** Its latest reported state. */
  reported: string;
}

/** A message in flight. */
interface Parcel {
  readonly from: MemberName;
  readonly to: MemberName;
  readonly text: string;
  /** Whether it was lost when it was sent. */
  readonly isLost: boolean;
  readonly arrive: () => void;
}

const TIMEOUT_MS = 300;
const HEARTBEAT_MS = 100;

/**
 * One group at a time. All members share one clock, but notice the time only in their `tick`. Disks are
 * instant, unless `slow`.
 *
 * | command | effect |
 * | --- | --- |
 * | `group r1 r2 r3 batch=1` | starts a new group of these voters, with at most one entry per message |
 * | `wait 300`, `tick r1 300` | time passes; `tick` also runs the tick of r1 |
 * | `deliver` | the messages in flight arrive, and are printed; their answers are in flight then |
 * | `settle` | messages arrive until none is left; only the state changes are printed |
 * | `drop` | the messages in flight are lost |
 * | `deliver r1>r2`, `settle r1 r2 r3`, … | the same, only from r1 to r2, or between these members |
 * | `lead r1 600` | for 600 ms only r1 ticks, every 100 ms, and all messages arrive |
 * | `elect r1 r2 r3` | r1 starts an election, and r2 and r3 elect it; its first messages are in flight |
 * | `cut r1`, `join r1` | messages from and to r1 are lost, until `join` |
 * | `disconnect r2 r1` | r2 sees that its connection to r1 broke |
 * | `slow r1`, `save r1`, `refuse r1` | the disk of r1 is slow, stores the pending writes, or has no room |
 * | `crash r1`, `start r1` | the process stops, or starts from its disk; a new name has an empty one |
 * | `propose r1 a b`, `read r1 x`, `transfer r1 r2`, `compact r1` | calls this method of r1 |
 * | `leases on`, `lease r1` | switches the setting; reports whether r1 holds a lease |
 * | `wall r1 500` | the wall clock of r1 jumps, as after a sleep |
 * | `members r1 voters=r1,r2 learners=r3` | proposes a new membership |
 *
 * A log is printed as the terms of its entries: in `[2] 3 3a 4*` two entries are compacted, then come the
 * first entry of term 3, the command a, and a change of the membership.
 */
export class GroupByHand {
  readonly #seed: number;
  readonly #members = new Map<MemberName, Member>();
  #watch = new GroupWatch<string>((sentence) => this.#violation(sentence));
  #nowMs = 0;
  #startCount = 0;
  #batch = 8;
  #hasLeases = false;
  #inFlight: Parcel[] = [];
  readonly #cut = new Set<MemberName>();
  /** By ticket: the name of each read, and the commit index when it arrived. */
  readonly #reads: { readonly name: string; readonly committed: number }[] = [];
  #lines: string[] = [];

  /** All violations so far that a user of the group would notice sooner or later. */
  readonly violations: string[] = [];

  /** The seed decides the election timeouts. */
  constructor({ seed = 1 }: { readonly seed?: number } = {}) {
    this.#seed = seed;
  }

  /** Runs one command, and reports first the messages, then the members whose state changed. */
  run(command: Command): string {
    this.#lines = [];
    this.#carryOut(command);
    for (const member of this.#members.values()) {
      const text = describe(member);
      if (text !== member.reported) this.#lines.push(text);
      member.reported = text;
    }
    return this.#lines.join("\n");
  }

  #carryOut({ name, words, fields }: Command): void {
    const [first = "", second = ""] = words;
    switch (name) {
      case "group":
        return this.#begin(words, Number(fields.batch ?? 8));
      case "wait":
        this.#nowMs += Number(first);
        return;
      case "tick":
        this.#nowMs += Number(second);
        return this.#act(first, (raft) => raft.tick(this.#nowMs));
      case "deliver":
        return this.#deliver(words);
      case "settle":
        return this.#settle(words);
      case "lead":
        for (let leftMs = Number(second); leftMs > 0; leftMs -= HEARTBEAT_MS) {
          this.#nowMs += HEARTBEAT_MS;
          this.#act(first, (raft) => raft.tick(this.#nowMs));
          this.#settle([]);
        }
        return;
      case "elect":
        this.#nowMs += 2 * TIMEOUT_MS;
        this.#act(first, (raft) => raft.tick(this.#nowMs));
        this.#settle(words, () => this.#member(first).raft?.role === "leader");
        if (this.#member(first).raft?.role !== "leader") this.#lines.push(`${first} is not elected`);
        return;
      case "drop":
        this.#take(words);
        return;
      case "cut":
        this.#cut.add(first);
        return;
      case "join":
        this.#cut.delete(first);
        return;
      case "disconnect":
        return this.#act(first, (raft) => raft.onUnreachable(second));
      case "slow":
        this.#member(first).isSlow = true;
        return;
      case "save":
        return this.#endSaves(this.#member(first), { isStored: true });
      case "refuse":
        return this.#endSaves(this.#member(first), { isStored: false });
      case "crash":
        return this.#crash(this.#member(first));
      case "start":
        return this.#start(first);
      case "propose":
        return this.#act(first, (raft) => {
          for (const command of words.slice(1)) {
            if (raft.propose(command) === undefined) this.#lines.push(`${first} refuses ${command}`);
          }
        });
      case "read":
        this.#reads.push({ name: second, committed: this.#watch.lastCommitted });
        return this.#act(first, (raft) => raft.read(this.#reads.length - 1));
      case "transfer":
        return this.#act(first, (raft) => {
          if (!raft.transfer(second || undefined)) this.#lines.push(`${first} refuses the transfer`);
        });
      case "leases":
        this.#hasLeases = first === "on";
        return;
      case "lease":
        this.#lines.push(`${first} has ${this.#member(first).raft!.useLease() ? "a" : "no"} lease`);
        return;
      case "wall":
        this.#member(first).wallMs += Number(second);
        return;
      case "compact":
        return this.#compact(this.#member(first));
      case "members": {
        const [voters = [], learners = []] = [fields.voters, fields.learners].map((list) => list?.split(","));
        return this.#act(first, (raft) => {
          if (!raft.changeMembership({ voters, learners })) this.#lines.push(`${first} refuses the change`);
        });
      }
      default:
        throw new TypeError(`no command ${name}`);
    }
  }

  #begin(voters: readonly MemberName[], batch: number): void {
    this.#members.clear();
    this.#watch = new GroupWatch((sentence) => this.#violation(sentence));
    this.#batch = batch;
    this.#inFlight = [];
    this.#cut.clear();
    for (const name of voters) {
      this.#add(name, { index: 0, term: 0, membership: { voters, learners: [] } });
      this.#start(name);
      const member = this.#member(name);
      member.reported = describe(member);
    }
  }

  #add(name: MemberName, begin: LogBegin): void {
    const disk = { state: { term: 0, vote: undefined }, begin, entries: [] };
    this.#members.set(name, {
      name,
      raft: undefined,
      disk,
      isSlow: false,
      saves: [],
      wallMs: 0,
      reported: "",
    });
  }

  #member(name: MemberName): Member {
    const member = this.#members.get(name);
    if (member === undefined) throw new TypeError(`no member ${name}`);
    return member;
  }

  #start(name: MemberName): void {
    if (!this.#members.has(name)) this.#add(name, { index: 0, term: 0, membership: NO_MEMBERS });
    const member = this.#member(name);
    const { state, begin, entries } = member.disk;
    member.raft = new Raft<string>({
      self: name,
      state,
      log: new RaftLog(begin, entries),
      random: Random.of(this.#seed, `start ${++this.#startCount}`),
      electionTimeoutMs: TIMEOUT_MS,
      batch: { countMax: this.#batch, bytesMax: 1000, sizeOf: () => 10 },
      lease: {
        isOn: () => this.#hasLeases,
        now: () => ({ monotonicMs: this.#nowMs, wallMs: this.#nowMs + member.wallMs }),
      },
      observer: this.#watch,
    });
    this.#act(name, (raft) => raft.tick(this.#nowMs));
  }

  #crash(member: Member): void {
    member.raft = undefined;
    member.saves = [];
  }

  #act(name: MemberName, fn: (raft: Raft<string>) => void): void {
    const member = this.#member(name);
    const { raft } = member;
    if (raft === undefined) return;
    try {
      fn(raft);
      raft.flush();
    } catch (error) {
      this.#violation(`${name} stops: ${(error as Error).message}`);
      return this.#crash(member);
    }
    for (const effect of raft.take()) this.#perform(member, effect);
    if (!member.isSlow) this.#endSaves(member, { isStored: true });
  }

  #send(parcel: Omit<Parcel, "isLost">): void {
    this.#inFlight.push({ ...parcel, isLost: this.#isCut(parcel) });
  }

  #isCut({ from, to }: Pick<Parcel, "from" | "to">): boolean {
    return this.#cut.has(from) || this.#cut.has(to);
  }

  #perform(member: Member, effect: RaftEffect<string>): void {
    const { name } = member;
    switch (effect.kind) {
      case "send": {
        const text = JSON.stringify(effect.message);
        for (const to of effect.to) {
          const arrive = (): void =>
            this.#act(to, (raft) => raft.receive(this.#nowMs, name, JSON.parse(text)));
          this.#send({ from: name, to, text: describeMessage(effect.message), arrive });
        }
        return;
      }
      case "save":
        member.saves.push(effect);
        return;
      case "readable":
        for (const ticket of effect.tickets) this.#answerRead(member, ticket);
        return;
      case "unreadable":
        for (const ticket of effect.tickets) {
          this.#lines.push(`${name} cannot answer read ${this.#reads[ticket]!.name}`);
        }
        return;
      case "send_snapshot":
        return this.#sendSnapshot(member, effect.to);
      case "contradicted":
        this.#lines.push(`${name} rejects a message from ${effect.from}: ${effect.sentence}`);
        return;
    }
  }

  #answerRead({ name, raft }: Member, ticket: number): void {
    const read = this.#reads[ticket]!;
    const { commit } = raft!;
    this.#lines.push(`${name} answers read ${read.name} from entry ${commit}`);
    if (commit >= read.committed) return;
    this.#violation(`read ${read.name} misses entry ${read.committed}, committed before it arrived`);
  }

  /** Ends the saves that are pending now. A refused save leads to another one. */
  #endSaves(member: Member, { isStored }: { readonly isStored: boolean }): void {
    for (let count = member.saves.length; count > 0; count--) {
      const save = member.saves.shift();
      if (save === undefined) return;
      if (isStored) store(member, save);
      this.#act(member.name, (raft) => raft.onSaved(save.ticket, { isStored }));
    }
  }

  /** Acts as the owner of the state machine: sends all committed state, and reports when it is on disk. */
  #sendSnapshot({ name, raft }: Member, to: MemberName): void {
    const { commit: index, log } = raft!;
    const begin = { index, term: log.termAt(index)!, membership: log.membershipAt(index) };
    const text = `snapshot up to entry ${index}`;
    const arrive = (): void => {
      const target = this.#member(to).raft!;
      const isStored = target.log.lacks(begin, target.commit);
      if (isStored) {
        this.#act(to, (taker) => taker.restore(begin));
        this.#rewriteDisk(this.#member(to));
      }
      const answer = `${isStored ? "has the" : "needs no"} ${text}`;
      const tell = (): void =>
        this.#act(name, (leader) => leader.leading?.onSnapshot(to, index, { isStored }));
      this.#send({ from: to, to: name, text: answer, arrive: tell });
    };
    this.#send({ from: name, to, text, arrive });
  }

  #compact(member: Member): void {
    this.#act(member.name, (raft) => raft.compact(raft.commit));
    this.#rewriteDisk(member);
  }

  #rewriteDisk(member: Member): void {
    const { log, state } = member.raft!;
    member.disk = { state, begin: log.begin, entries: entriesOf(log) };
  }

  /** Removes and returns messages: all, those of routes such as `r1>r2`, or those between members. */
  #take(ways: readonly string[]): readonly Parcel[] {
    const isMeant = ({ from, to }: Parcel): boolean =>
      ways.length === 0 || ways.includes(`${from}>${to}`) || ways.includes(from) && ways.includes(to);
    const taken = this.#inFlight.filter(isMeant);
    this.#inFlight = this.#inFlight.filter((parcel) => !isMeant(parcel));
    return taken;
  }

  /** Whether it can arrive. */
  #isHeard(parcel: Parcel): boolean {
    return !parcel.isLost && !this.#isCut(parcel) && this.#members.get(parcel.to)?.raft !== undefined;
  }

  #deliver(ways: readonly string[]): void {
    const parcels = this.#take(ways);
    const texts = parcels.map((parcel) => `${parcel.text}${this.#isHeard(parcel) ? "" : " (lost)"}`);
    for (let at = 0; at < parcels.length;) {
      const { from } = parcels[at]!;
      const [begin, text] = [at, texts[at]!];
      while (parcels[at]?.from === from && texts[at] === text) at++;
      this.#lines.push(`${from}>${parcels.slice(begin, at).map(({ to }) => to)} ${text}`);
    }
    this.#arrive(parcels);
  }

  #arrive(parcels: readonly Parcel[]): void {
    for (const parcel of parcels) if (this.#isHeard(parcel)) parcel.arrive();
  }

  #settle(ways: readonly string[], isEnough = (): boolean => false): void {
    while (!isEnough()) {
      const parcels = this.#take(ways);
      if (parcels.length === 0) return;
      this.#arrive(parcels);
    }
  }

  #violation(sentence: string): void {
    this.violations.push(sentence);
    this.#lines.push(`WRONG: ${sentence}`);
  }
}

function store(member: Member, { state, first, entries }: Save): void {
  const { disk } = member;
  const kept = disk.entries.slice(0, first - disk.begin.index - 1);
  member.disk = { ...disk, state: state ?? disk.state, entries: [...kept, ...entries] };
}

function entriesOf<C>(log: RaftLog<C>): LogEntry<C>[] {
  const first = log.begin.index + 1;
  return Array.from({ length: log.lastIndex + 1 - first }, (_, at) => log.entryAt(first + at));
}

function describe({ name, raft }: Member): string {
  if (raft === undefined) return `${name}: down`;
  const { role, term, log, commit } = raft;
  const forgotten = log.begin.index > 0 ? [`[${log.begin.index}]`] : [];
  const entries = [...forgotten, ...entriesOf(log).map(describeEntry)].join(" ") || "empty";
  return `${name}: ${role.replace("_", "-")}, term ${term}, log ${entries}, commit ${commit}`;
}

function describeEntry({ term, command, membership }: LogEntry<string>): string {
  return `${term}${command ?? (membership ? "*" : "")}`;
}

function describeMessage(message: RaftMessage<string>): string {
  switch (message.kind) {
    case "request_vote": {
      const { term, last_index: index, last_term: lastTerm, pre, transfer } = message;
      const log = index === 0 ? "log empty" : `log ends with entry ${index} of term ${lastTerm}`;
      return `requests a ${pre ? "pre-vote" : "vote"} in term ${term}${
        transfer ? " (transfer)" : ""
      }, ${log}`;
    }
    case "vote": {
      const { term, granted, pre } = message;
      return `${granted ? "grants" : "refuses"} a ${pre ? "pre-vote" : "vote"} in term ${term}`;
    }
    case "append": {
      const { previous_index: index, previous_term: term, entries, commit, round } = message;
      const what = entries.length > 0 ? `appends ${entries.map(describeEntry).join(" ")}` : "heartbeat";
      const after = index === 0 ? "" : ` after entry ${index} of term ${term}`;
      return `${what}${after}, commit ${commit}${round > 0 ? `, round ${round}` : ""}`;
    }
    case "appended": {
      const { term, match, round, rejected } = message;
      if (rejected) return `rejects entry ${rejected.index}, continue from ${rejected.next}`;
      return `has saved up to ${match} in term ${term}${round > 0 ? `, round ${round}` : ""}`;
    }
    case "timeout_now":
      return `asks to take over from term ${message.term}`;
  }
}
