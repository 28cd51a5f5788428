/** The state of the page: the current run, its playback, and the user's choices. @module */
import { counted } from "../base/counted.ts";
import type { Level } from "../protocol/level.ts";
import { COLORS } from "../view/pictures/markup.ts";
import { CHALLENGES, meetsChallenge } from "./challenges.ts";
import { CHOSEN, encodeChoices, parseChoices } from "./choices.ts";
import { type Action, ACTIONS_MAX, encodeLink, parseLink, type Plan, RUN_MS_MAX } from "./plan.ts";
import { FIRST_KEY, Run, STEP_MS } from "./run.ts";
import { Solutions, SOLVED } from "./solutions.ts";
import type { Flight } from "./traffic.ts";

const FIRST: Omit<Plan, "actions"> = { seed: 1, replicas: 3, kind: "quorum", challenge: "stale" };

/** The real time that one frame may spend on simulation. */
const FRAME_MS = 25;
/** "Next message" advances the run by at most this time if no message is sent. */
const QUIET_MS = 5000;

export interface Browser {
  readonly prefersStill: boolean;
  nowMs(): number;
  setLink(link: string): void;
  /** Keeps the present link in the browser's history. */
  keepLink(): void;
  openManual(page: string, heading: string): void;
}

export class Player {
  run!: Run;
  readonly solved = new Solutions();
  /** The message whose content the page shows, because the user has clicked it. */
  flight: Flight | undefined;
  /** Whether this run has met its challenge. */
  isMet = false;
  notice = "";
  isPlaying = true;
  speed = 0.25;
  showsHeartbeats = false;
  showsHint = true;
  through = "r1";
  level: Level = "QUORUM";
  key = FIRST_KEY;
  value = "";
  /** The index of the request whose diagram is open; by default the last one. */
  opened: number | undefined;
  /**
   * The time of the run that the page shows, or that the run is still catching up with. The run is at most one step
   * ahead of this time.
   */
  shownMs = 0;
  furthestMs = 0;
  readonly browser: Browser;
  /**
   * A plan that the next call of `frame` starts as a new run. Only `frame` starts or advances a run, because a step is
   * asynchronous, and an event handler could otherwise change the run in the middle of a step.
   */
  #next: Plan | undefined;
  readonly #actions: Action[] = [];
  #awaitsMessage = false;
  /** Whether the run has yet to reach the time of the link that was opened. */
  #isOpening = false;
  #putCount = 0;
  #suggested = "";
  /** Whether earlier links of this tab had solutions when the present one was opened. */
  #hadSolutions = false;
  /** The link of the run that a menu or "Start over" has replaced. */
  #replaced: string | undefined;

  constructor(browser: Browser, link: string, { isReload = false } = {}) {
    this.browser = browser;
    this.open(link, { isReload });
  }

  get isSeeking(): boolean {
    const hasWorkLeft = this.#next !== undefined || this.#actions.length > 0 || this.solved.isChecking;
    if (hasWorkLeft || this.#isOpening) return true;
    return !this.isPlaying && this.run.nowMs !== Math.ceil(this.shownMs / STEP_MS) * STEP_MS;
  }

  /** Opens a link, stopped at its time unless the page is reloaded. The solutions of earlier links stay. */
  open(address: string, { isReload = false } = {}): void {
    const [field = "", chosen = ""] = new RegExp(`${CHOSEN}([^&]*)`).exec(address) ?? [];
    const [link = "", ...claims] = address.replace(field, "").split(SOLVED);
    this.#hadSolutions = this.solved.count > 0;
    const keptCount = this.solved.claim(claims);
    const parsed = parseLink(link, Object.keys(CHALLENGES));
    this.#begin(parsed.ok ? parsed.value.plan : { ...FIRST, actions: [] });
    if (keptCount > 0) {
      this.notice = `The page has kept ${
        counted(keptCount, "solution")
      } from earlier in this tab, which this link lacks.`;
    }
    if (parsed.ok) {
      const { plan, atMs } = parsed.value;
      this.shownMs = atMs;
      this.#isOpening = true;
      this.key = lastKey(plan, atMs) ?? FIRST_KEY;
      const choices = parseChoices(chosen, plan.kind);
      Object.assign(this, choices);
      this.isPlaying = isReload && choices !== undefined ? choices.isPlaying : atMs === 0;
    } else if (link !== "") {
      this.notice = `This link cannot be read at “${parsed.failure.slice(0, 60)}”, so here is a new cluster.`;
    }
  }

  /** Starts a new cluster. */
  reset(changes: Partial<Plan>): void {
    const isInUse = this.#next === undefined && this.run.plan.actions.length > 0;
    const replaced = isInUse ? this.#link : this.#replaced;
    if (isInUse) this.browser.keepLink();
    this.#begin({ ...this.#next ?? this.run.plan, ...changes, actions: [] });
    // In a challenge that has just been chosen, "Back" goes to its beginning.
    if (replaced === undefined || changes.challenge) return;
    this.#replaced = replaced;
    this.notice =
      "This is a new cluster. “Back” returns to the run that it has replaced, also in the browser.";
  }

  #begin(plan: Plan): void {
    this.#next = plan;
    this.#replaced = undefined;
    this.shownMs =
      this.furthestMs =
      this.#putCount =
      this.#actions.length =
        0;
    this.notice = "";
    this.key = FIRST_KEY;
    this.through = "r1";
    this.isPlaying = true;
    this.level = plan.kind === "strong" ? "LINEARIZABLE" : "QUORUM";
    this.showsHint = plan.challenge === FIRST.challenge;
    this.#suggestValue();
  }

  /** Suggests a color that the plan does not put, because a stale value cannot be told from an equal new one. */
  #suggestValue(): void {
    const planned = (this.#next ?? this.run.plan).actions.map(({ action }) => action);
    const used = new Set([...planned, ...this.#actions].map((action) => action.at(4)));
    do {
      const count = ++this.#putCount;
      this.value = COLORS[count % COLORS.length]! + (Math.floor(count / COLORS.length) || "");
    } while (used.has(this.value));
    this.#suggested = this.value;
  }

  act(action: Action): void {
    this.#actions.push(action);
    if (action[0] === "put") this.#suggestValue();
    if (action.length > 3) this.opened = undefined;
  }

  /** Handles a click on a replica, a link or a message. */
  pick(first: string, second: string | undefined): void {
    if (second === undefined) this.through = first;
    else if (first !== "message") this.act(["cut", first, second]);
    else {
      this.flight = this.run.traffic.flights.find(({ serial }) => serial === Number(second));
      this.isPlaying = false;
    }
  }

  /**
   * Goes to a time, and pauses. The actions after that time stay in the plan and are replayed, unless the user takes a
   * new action, which replaces them.
   */
  seek(ms: number): void {
    this.shownMs = Math.max(0, Math.min(ms, RUN_MS_MAX));
    this.isPlaying = false;
    this.#awaitsMessage = false;
  }

  /** Goes back to just before the last action, or else to the run that this one has replaced. */
  back(): void {
    const isFresh = this.#next !== undefined || this.run.doneCount === 0;
    if (isFresh && this.#replaced !== undefined) return this.open(this.#replaced);
    this.seek(this.run.plan.actions[this.run.doneCount - 1]?.atMs ?? 0);
  }

  toNextMessage(): void {
    this.seek(this.run.nowMs + QUIET_MS);
    this.#awaitsMessage = true;
  }

  /**
   * Advances the page by one animation frame that stands for `realMs` of real time. Requires: the previous call has
   * ended.
   */
  async frame(realMs: number): Promise<void> {
    if (this.solved.isChecking && !await this.solved.checkNext()) {
      this.notice = "A solution in this link does not solve its challenge, so it does not count.";
      if (this.#hadSolutions) this.notice += " The page has kept the solutions from earlier in this tab.";
    }
    if (this.#next === undefined && this.shownMs <= this.run.nowMs - STEP_MS) this.#next = this.run.plan;
    for (let plan; (plan = this.#next) !== undefined;) {
      this.#next = undefined;
      this.run = await Run.start(plan);
      this.isMet = false;
      this.opened = undefined;
      this.flight = undefined;
    }
    const { run, browser } = this;
    if (run.nowMs >= this.shownMs) {
      if (this.isPlaying) this.shownMs = Math.min(RUN_MS_MAX, this.shownMs + realMs * this.speed);
      this.#planActions();
    }
    const endMs = browser.nowMs() + FRAME_MS * (this.isPlaying && !this.#isOpening ? 1 : 8);
    while (run.nowMs < this.shownMs && browser.nowMs() < endMs) await this.#step();
    if (this.#next !== undefined) return;
    if (run.nowMs >= this.shownMs) this.#isOpening = false;
    if (!this.#isOpening && !run.replica(this.through).isMember) this.through = "r1";
    this.furthestMs = Math.max(this.furthestMs, this.shownMs);
    // Save also while a playing run lags behind. Otherwise a reload on a slow machine would undo the last clicks.
    if (!this.isSeeking) browser.setLink(this.#link);
    if (run.nowMs < this.shownMs) return;
    this.#awaitsMessage = false;
    if (run.nowMs >= RUN_MS_MAX) {
      this.isPlaying = false;
      this.notice = FULL;
    }
  }

  get #link(): string {
    const atMs = Math.ceil(this.shownMs / STEP_MS) * STEP_MS;
    const value = this.value === this.#suggested ? undefined : this.value;
    return encodeLink(this.run.plan, atMs) + this.solved.encode() + CHOSEN +
      encodeChoices({ ...this, value });
  }

  #planActions(): void {
    const { plan: { actions }, nowMs: atMs, doneCount } = this.run;
    const added = this.#actions.splice(0).map((action) => ({ atMs, action }));
    if (added.length === 0) return;
    this.notice = doneCount + added.length > ACTIONS_MAX || atMs >= RUN_MS_MAX ? FULL : "";
    if (this.notice !== "") return;
    actions.splice(doneCount, Infinity, ...added);
    this.furthestMs = atMs + STEP_MS;
    this.shownMs = this.furthestMs;
  }

  async #step(): Promise<void> {
    const { run } = this;
    const sinceMs = run.sim.world.queue.nowMs;
    await run.step();
    if (!this.isMet && meetsChallenge(run)) {
      this.isMet = true;
      this.solved.add(run);
    }
    const isNews = ({ kind, sentMs, dueMs }: Flight): boolean => {
      const middleMs = (sentMs + dueMs) / 2;
      return (this.showsHeartbeats || kind !== "heartbeat") && middleMs > sinceMs &&
        middleMs <= sinceMs + STEP_MS;
    };
    if (this.#awaitsMessage && run.traffic.flights.some(isNews)) this.shownMs = run.nowMs;
  }
}

/** The key of the last request before a time. */
function lastKey({ actions }: Plan, beforeMs: number): string | undefined {
  return actions.filter(({ atMs }) => atMs < beforeMs).flatMap(({ action }) => action.slice(3, 4)).at(-1);
}

const FULL = "This run has reached its greatest length. Go back, or start over.";
