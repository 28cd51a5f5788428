/**
 * Agrees on the cluster configuration with the other replicas: votes on changes, proposes the changes that
 * clients request, and applies the newest configuration to this replica.
 *
 * Members vote over the client protocol, in order to reach each other even while their configurations differ.
 * The live member with the lowest id usually completes each step of a move of keys.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Agreed, configOf, isSameContent, isWithout, votersOf } from "../../config/agreed.ts";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import { isLiveChange } from "../../config/live.ts";
import {
  type Answer,
  answerTo,
  propose,
  type Question,
  recoverVote,
  type VoterState,
} from "../../consensus/register.ts";
import { MemberClient } from "../../host/member_client.ts";
import type { Replacement } from "../../host/open_store.ts";
import { type Replaceable, waitUntil } from "../../host/process.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { afterChange, afterEdit, afterStep, stepProblem } from "../../placement/changes.ts";
import type { Log } from "../../ports.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { ConfigStatus, Reply, Status } from "../../protocol/reply.ts";
import type { ConfigRequest, Request } from "../../protocol/request.ts";
import { digestOf } from "../../transport/hello.ts";
import { readConfigFile } from "../cluster/config_file.ts";
import { type Ask, askTogether, expectsChange, FINISH_MS } from "./ask_together.ts";
import { findCluster, hasFiles, type Known, knownIn } from "./find_cluster.ts";
import { questionIn } from "./vote_question.ts";
import {
  isEdited,
  readConfiguration,
  type StoredConfiguration,
  withVote,
  writeConfiguration,
} from "./configuration_file.ts";

/** Minimum interval between polls for a newer configuration, and between progress checks of a move. */
const LOOK_INTERVAL_MS = 500;
/** While all members are connected and no move is in progress, only one in this many polls runs. */
const IDLE_LOOKS = 20;
const ANSWER_MS = 2000;
/** Time limit for the live member with the next lower id to apply a configuration. */
const TURN_MS = 15_000;

/** A proposer without a majority retries for about this long. By default, clients wait longer. */
const PROPOSE_MS = 1500;
const PROPOSE_PAUSE_MS = 100;

/** Maximum number of consecutive attempts to recover this replica's voting state. */
const RECOVERIES_MAX = 4;

/** One replica's view of the agreed cluster configuration. */
export class AgreedConfiguration {
  readonly #id: ReplicaId;
  readonly #directory: string;
  readonly #path: string;
  /** The other fields of the stored configuration, which are written to disk along with the vote. */
  #kept: Omit<StoredConfiguration, "vote">;
  readonly #log: () => Log | undefined;
  #vote: VoterState<Agreed>;
  #running: { readonly number: number; readonly config: ClusterConfig };
  #members: MemberClient;
  #process: Replaceable | undefined;
  /** Resolves when the last operation on the vote has ended. Invariant: votes are stored one at a time. */
  #voted: Promise<unknown> = Promise.resolve();
  /** Resolves when the last call of `#take` has ended. */
  #taken: Promise<void> = Promise.resolve();
  /** The reason why the current step of a move was unfinished at the last check, if any. */
  #waitsFor: string | undefined;
  #lookCount = 0;
  /**
   * Selects the next member to ask. Why: while the cluster is idle, `#lookCount` could always select the same
   * member.
   */
  #askedCount = 0;
  #isLooking = false;

  private constructor(options: {
    readonly start: Replacement;
    readonly path: string;
    readonly kept: Omit<StoredConfiguration, "vote">;
    readonly vote: VoterState<Agreed>;
    readonly log: () => Log | undefined;
  }) {
    const { start: { id, dataDirectory, config }, vote } = options;
    this.#id = id;
    this.#directory = dataDirectory;
    this.#path = options.path;
    this.#kept = options.kept;
    this.#vote = vote;
    this.#log = options.log;
    this.#running = { number: vote.chosen.number, config };
    this.#members = new MemberClient(config);
  }

  /**
   * Reads the stored configuration. Uses `file`, the cluster file at `path`, instead if no configuration is
   * stored or `isEdited` returns true. If the directory is new or the file does not list this replica, a
   * changed configuration from the other members overrides the file. `isRebuilt` means the directory will be
   * new.
   */
  static async open(
    { id, dataDirectory, config: file }: Replacement,
    { path, isRebuilt, onWait, log }: {
      readonly path: string;
      readonly isRebuilt: boolean;
      /** Called when the replica starts waiting to be added to the cluster. */
      readonly onWait: (forMs: number) => void;
      readonly log: () => Log | undefined;
    },
  ): Promise<Result<AgreedConfiguration, string>> {
    const stored = isRebuilt ? undefined : await readConfiguration(dataDirectory);
    if (stored !== undefined && isWithout(stored.vote.chosen.value, id)) {
      return fail(
        `${id} was removed from the cluster, and ${dataDirectory} is outdated; ` +
          "add it again with quartet client member add, and start it with --rebuild",
      );
    }
    const isOld = stored !== undefined || !isRebuilt && await hasFiles(dataDirectory);
    const isMember = file.members.some((member) => member.id === id);
    let vote = stored?.vote;
    const isChanged = stored === undefined || isEdited(stored, file.content);
    if (vote === undefined || isChanged) {
      // Ask the other members. Why: the cluster may have changed since the file was written.
      const joined = isOld && isMember ? undefined : await findCluster(id, file, onWait);
      if (joined === "left out") {
        return fail(
          `the cluster has no replica ${id}; add it with quartet client member add ${id}, and start it again`,
        );
      }
      if (!isMember && joined === undefined) return fail(`no replica "${id}"`);
      const edited = { number: vote?.chosen.number ?? 0, value: afterEdit(vote?.chosen.value, file) };
      // Keep the previous vote. Why: another voter may rely on that vote.
      vote = vote && joined
        ? answerTo(vote, { kind: "learn", chosen: joined }).state
        : { ...vote, chosen: joined ?? edited, ...(!isOld && { abstains: true }) };
    }
    const config = configOf(vote.chosen.value);
    if (!config.ok) return fail(config.failure.map(({ path, message }) => `${path}: ${message}`).join("; "));
    const { secret } = file;
    const start = { id, dataDirectory, config: { ...config.value, ...(secret !== undefined && { secret }) } };
    const kept = isChanged ? { file: file.content } : stored;
    return ok(new AgreedConfiguration({ start, path, kept, vote, log }));
  }

  /** The options with which the replica starts. */
  get start(): Replacement {
    return { id: this.#id, dataDirectory: this.#directory, config: this.#running.config };
  }

  /** Sets the process that runs the replica, and starts polling for newer configurations. */
  begin(process: Replaceable): void {
    this.#process = process;
    // Store the abstention now. Why: after a restart the directory is no longer empty, so this replica would
    // otherwise be allowed to vote.
    if (this.#vote.abstains) {
      void this.#inTurn(async () => {
        await Deno.mkdir(this.#directory, { recursive: true, mode: 0o700 });
        await this.#store(this.#vote);
      });
    }
    Deno.unrefTimer(setInterval(() => void this.#look(), LOOK_INTERVAL_MS));
  }

  /** Handles a configuration request from a client or another member. */
  readonly answer = async (request: ConfigRequest): Promise<Result<Reply, Failure>> => {
    if (request.op !== "configure" && request.from !== undefined && this.#process?.isCutFrom(request.from)) {
      return fail({ code: "unavailable", message: `a fault cuts ${request.from} off from ${this.#id}` });
    }
    switch (request.op) {
      case "config":
        return ok({ kind: "config", config: this.#status });
      case "configure":
        return await this.#configure(request);
      case "vote": {
        const question = questionIn(request.question);
        if (question === undefined) {
          return fail({
            code: "malformed_request",
            message: "the configuration vote request is malformed",
          });
        }
        return ok({ kind: "voted", answer: { ...await this.#answer(question) } });
      }
    }
  };

  get #status(): ConfigStatus {
    const { number, value } = this.#vote.chosen;
    const waitsFor = value.step === undefined ? undefined : this.#waitsFor;
    return {
      replica: this.#id,
      number,
      running: this.#running.number,
      ...value,
      ...(waitsFor !== undefined && { waits_for: waitsFor }),
    };
  }

  /** Proposes a valid change, unless the configuration has changed since the client read it. */
  async #configure(
    { number, content, gone }: Extract<ConfigRequest, { op: "configure" }>,
  ): Promise<Result<Reply, Failure>> {
    const { chosen } = this.#vote;
    if (number !== chosen.number) return fail(changedMeanwhile(chosen.number));
    const next = afterChange(chosen.value, gone === undefined ? { content } : { content, gone });
    const problem = next.ok ? this.#problemOf(next.value) : next.failure;
    if (!next.ok || problem !== undefined) {
      return fail({ code: "malformed_request", message: `nothing has changed: ${problem}` });
    }
    const failure = await this.#propose(chosen, next.value);
    return failure === undefined ? ok({ kind: "config", config: this.#status }) : fail(failure);
  }

  /** The reason why this replica cannot change to a configuration; undefined if no reason is known. */
  #problemOf(agreed: Agreed): string | undefined {
    const next = configOf(agreed);
    if (!next.ok) return next.failure.map(({ path, message }) => `${path}: ${message}`).join("; ");
    const { config } = this.#running;
    if (config.cluster !== next.value.cluster) {
      return "the name of the cluster cannot change, because the data directories contain it";
    }
    for (const member of next.value.members) {
      const before = config.members.find(({ id }) => id === member.id) ?? member;
      // The HTTP address cannot change either. Why: the process listens on that address until the process
      // exits, so that clients stay connected.
      const changed = placeText(before) !== placeText(member)
        ? "address"
        : before.http && (!member.http || placeText(before.http) !== placeText(member.http)) &&
          "HTTP address";
      const way = "edit the files and restart all replicas";
      if (changed) return `the ${changed} of ${member.id} cannot change while it runs; ${way}`;
    }
    return this.#process?.problemOf(next.value);
  }

  /** Proposes `value` as the successor of `chosen`. Returns the failure, if any. */
  async #propose(chosen: Known, value: Agreed): Promise<Failure | undefined> {
    const voters = votersOf(chosen.value);
    let round = (this.#vote.promised?.round ?? 0) + 1;
    let mayHappen = false;
    const failed = (message: string): Failure =>
      mayHappen
        ? { code: "timeout", message: `${message}; the change may still happen` }
        : { code: "unavailable", message };
    const endMs = performance.now() + PROPOSE_MS;
    const members = this.#running.config.members.map(({ id }) => id);
    const nonVoters = members.filter((id) => !voters.includes(id));
    const ask = this.#isDisturbing(value) ? askTogether(this.#ask, nonVoters) : this.#ask;
    const stayingIn = (next: Agreed): string[] => {
      const staying = members.filter((id) => !isWithout(next, id));
      return staying.length === 0 ? members : staying;
    };
    for (;;) {
      // The ballot has a random part. Why: two proposals of one replica must not have the same ballot.
      const ballot = { round, by: `${this.#id}.${crypto.randomUUID()}` };
      const outcome = await propose({ chosen, value, ballot, voters, stayingIn, ask });
      if (outcome.kind === "chosen") {
        const { number, value: newest } = outcome.chosen;
        // Why: removed members must learn the change too, and another proposer may not have told all members.
        // Replicas with different configurations may refuse each other.
        for (const id of members) {
          if (id !== this.#id) void ask(id, { kind: "learn", chosen: outcome.chosen });
        }
        await ask(this.#id, { kind: "learn", chosen: outcome.chosen });
        // Another proposer may have completed this change.
        if (isSameContent(newest, value)) return undefined;
        const failure = changedMeanwhile(number);
        return mayHappen && number > chosen.number + 1 ? failed(failure.message) : failure;
      }
      mayHappen ||= outcome.mayHappen;
      // Raise the round even if no voter reported a higher ballot. Why: voters that promised this ballot
      // would refuse a lower id in the same round.
      round = (outcome.kind === "outbid" ? outcome.round : round) + 1;
      if (performance.now() > endMs) {
        if (outcome.kind === "outbid") return failed("other changes are under way; try again");
        const { granted } = outcome;
        return failed(
          `a change needs the votes of more than half of ${voters.join(" ")}; ` +
            (granted.length === 0 ? "none voted" : `only ${granted.join(" ")} voted`),
        );
      }
      await new Promise((resolve) => setTimeout(resolve, Math.random() * PROPOSE_PAUSE_MS));
    }
  }

  readonly #ask: Ask = async (voter, question) => {
    if (voter === this.#id) return await this.#answer(question);
    const asked = { op: "vote", question: { ...question }, from: this.#id } as const;
    const reply = await this.#askMember(voter, asked);
    // The answer is not validated. Why: members trust each other, and the secret, if set, keeps others out.
    return reply?.kind === "voted" ? reply.answer as unknown as Answer<Agreed> : undefined;
  };

  /**
   * Sends a request to a member. Returns undefined if the request fails or an injected fault blocks the link.
   */
  async #askMember(member: ReplicaId, request: Request): Promise<Reply | undefined> {
    if (this.#process?.isCutFrom(member)) return undefined;
    const reply = await this.#members.ask(member, request, ANSWER_MS);
    return reply.ok ? reply.value : undefined;
  }

  /** Answers a question about the configuration. A changed vote is on disk before the answer is sent. */
  async #answer(question: Question<Agreed>): Promise<Answer<Agreed>> {
    const answer = await this.#inTurn(async () => {
      const before = this.#vote;
      const { state, answer } = answerTo(before, question);
      if (state === before) return answer;
      if (!await this.#store(state)) return { chosen: before.chosen, isGranted: false };
      if (question.kind === "learn") this.#taken = this.#taken.then(() => this.#take());
      return answer;
    });
    // Hold client requests, and finish those in flight. Why: until all replicas have applied the change,
    // requests that need several replicas could fail.
    if (question.kind === "accept" && expectsChange(question, answer) && this.#isDisturbing(question.value)) {
      await this.#process?.hold({ withinMs: FINISH_MS });
    }
    return answer;
  }

  /** Runs `work` after all earlier calls have finished, which serializes access to the vote. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#voted.then(work);
    this.#voted = turn.catch(() => {});
    return turn;
  }

  /** Stores a vote. Returns false if the write fails, for example because the disk is full. */
  async #store(vote: VoterState<Agreed>): Promise<boolean> {
    try {
      const stored = withVote(this.#kept, vote);
      await writeConfiguration(this.#directory, stored);
      this.#kept = stored;
      this.#vote = vote;
      return true;
    } catch (cause) {
      this.#log()?.write("warn", "cannot store the agreed configuration", { reason: String(cause) });
      return false;
    }
  }

  /** Whether replicas on the current and the next configuration would reject each other's connections. */
  #isDisturbing(agreed: Agreed): boolean {
    const next = configOf(agreed);
    return next.ok && JSON.stringify(digestOf(next.value)) !== JSON.stringify(digestOf(this.#running.config));
  }

  /** Applies the newest configuration. Ends the process if the cluster has removed this replica. */
  async #take(): Promise<void> {
    const { number, value } = this.#vote.chosen;
    const { config: before } = this.#running;
    const next = configOf(value);
    if (number === this.#running.number || !next.ok || this.#process === undefined) return;
    const { secret } = before;
    const config = { ...next.value, ...(secret !== undefined && { secret }) };
    if (!config.members.some(({ id }) => id === this.#id)) {
      this.#log()?.write("warn", "the cluster has removed this replica", { configuration: number });
      return this.#process.leave();
    }
    this.#log()?.write("info", "the configuration has changed", { configuration: number });
    if (isLiveChange(before, config)) this.#process.configure(config);
    else {
      // The replicas restart one at a time. Why: the other replicas serve requests meanwhile.
      if (!this.#isDisturbing(value)) await this.#turnOf(number);
      const { isRefused } = await this.#process.replace({ ...this.start, config });
      // The new configuration was refused, so the replica keeps the old one.
      if (isRefused) return;
    }
    this.#running = { number, config };
    const file = await readConfigFile(this.#path);
    if (file.ok && isSameContent(file.value.content, value.content)) {
      // The cluster file was applied, so later changes override it.
      this.#kept = { ...this.#kept, file: file.value.content };
      await this.#inTurn(() => this.#store(this.#vote));
    }
    this.#members.close();
    this.#members = new MemberClient(config);
  }

  /**
   * Waits until the live member with the next lower id has applied a configuration and is connected, or a
   * time limit has passed.
   */
  async #turnOf(number: number): Promise<void> {
    const alive = this.#process!.alivePeers();
    const previous = alive.filter((id) => id < this.#id).sort().at(-1);
    if (previous === undefined) return;
    let isDone = false;
    const endMs = performance.now() + TURN_MS;
    while (!isDone && performance.now() < endMs) {
      const other = await this.#configOn(previous);
      isDone = other !== undefined && other.running >= number;
      if (!isDone) await new Promise((resolve) => setTimeout(resolve, 50));
    }
    await waitUntil(() => this.#process!.alivePeers().includes(previous), ANSWER_MS);
  }

  async #configOn(member: ReplicaId): Promise<ConfigStatus | undefined> {
    const reply = await this.#askMember(member, { op: "config", from: this.#id });
    return reply?.kind === "config" ? reply.config : undefined;
  }

  /**
   * Tries to recover a lost vote, and polls another member for a newer configuration (less often when idle).
   * If no live member has a lower id, also checks whether the current step of a move has finished.
   */
  async #look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    try {
      const alive = this.#process!.alivePeers();
      if (this.#vote.abstains) await this.#recoverVote(alive);
      const others = this.#running.config.members.map(({ id }) => id).filter((id) => id !== this.#id);
      const isMoving = this.#vote.chosen.value.step !== undefined;
      const isIdle = alive.length === others.length && !isMoving;
      if (isIdle && this.#lookCount++ % IDLE_LOOKS !== 0) return;
      const next = others[this.#askedCount++ % others.length];
      const other = next === undefined ? undefined : await this.#configOn(next);
      if (other !== undefined && other.number > this.#vote.chosen.number) {
        await this.#answer({ kind: "learn", chosen: knownIn(other) });
      }
      if (isMoving && alive.every((id) => id > this.#id)) await this.#endStep();
    } finally {
      this.#isLooking = false;
    }
  }

  /**
   * Allows a replica with a new data directory to vote. If the directory dates from the cluster's bootstrap,
   * the replica cannot have lost a vote. Otherwise all other voters must answer first.
   */
  async #recoverVote(alive: readonly ReplicaId[]): Promise<void> {
    const { chosen } = this.#vote;
    const voters = votersOf(chosen.value);
    const others = voters.filter((id) => id !== this.#id);
    let vote: VoterState<Agreed> | undefined = this.#process!.isFirst() ? { chosen } : undefined;
    const isPossible = others.length < voters.length && others.every((id) => alive.includes(id));
    if (vote === undefined && !isPossible) return;
    // Make several attempts. Why: replicas that start together may refuse each other's ballots.
    for (let attempt = 0; vote === undefined && attempt < RECOVERIES_MAX; attempt++) {
      vote = await recoverVote({ chosen, by: this.#id, others, ask: this.#ask });
    }
    await this.#inTurn(async () => {
      if (vote !== undefined && this.#vote.chosen.number === chosen.number) await this.#store(vote);
    });
  }

  /** If the current step of a move has ended, proposes the configuration that follows it. */
  async #endStep(): Promise<void> {
    const { chosen } = this.#vote;
    const { config, number } = this.#running;
    if (number !== chosen.number) return;
    const statuses = new Map<ReplicaId, Status>();
    await Promise.all(config.members.map(async ({ id }) => {
      const known = id === this.#id ? this.#status : await this.#configOn(id);
      const reply = await this.#askMember(id, { op: "status" });
      if (known?.running === number && reply?.kind === "status") statuses.set(id, reply.status);
    }));
    this.#waitsFor = stepProblem(chosen.value, config, statuses);
    if (this.#waitsFor === undefined) await this.#propose(chosen, afterStep(chosen.value));
  }
}

function changedMeanwhile(number: number): Failure {
  return {
    code: "conflict",
    message:
      `the replica's newest configuration is number ${number}, and the change is based on another one; ` +
      "check it with quartet client config, and try again",
  };
}
