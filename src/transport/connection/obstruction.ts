/**
 * Injects network faults into one connection, and holds the delayed lines. A cut connection stays open and
 * silent, as with a firewall that drops packets.
 * @module
 */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Line } from "../codec/ndjson.ts";

/** The faults between this replica and one peer. */
export interface Obstacle {
  /** Whether lines from the peer are dropped. */
  readonly cutsIn: boolean;
  /** Whether lines to the peer are dropped. */
  readonly cutsOut: boolean;
  /** Whether all lines wait until the fault ends. */
  readonly holds: boolean;
  /** Added delay of each line, in both directions. */
  readonly delayMs: number;
  /** Decides at random whether the next line is lost; undefined if no line is lost. */
  readonly isLost: (() => boolean) | undefined;
}

/** The injected faults that the transport applies. */
export interface LineFaults {
  /** Whether the whole replica is paused. */
  readonly isPaused: boolean;
  /** The fault between this replica and a peer; undefined if there is none. */
  obstacleTo(peer: ReplicaId): Obstacle | undefined;
  /** The monotonic time in milliseconds. */
  nowMs(): number;
  /** Calls `wake` once after `delayMs`. The returned function cancels the call. */
  after(delayMs: number, wake: () => void): () => void;
}

/** Whether the fault prevents new connections with the peer, whichever side dials. */
export function isSilent(obstacle: Obstacle | undefined): boolean {
  return obstacle !== undefined && (obstacle.cutsIn || obstacle.cutsOut || obstacle.holds);
}

interface Waiting<T> {
  readonly what: T;
  readonly sinceMs: number;
}

/** The delayed lines of one connection. The lines stay in order. */
export class Obstruction {
  readonly #faults: Pick<LineFaults, "nowMs" | "after">;
  readonly #hidesEnd: boolean;
  readonly #onDue: () => void;
  #obstacle: Obstacle | undefined;
  #input: Waiting<Input>[] = [];
  #output: Waiting<string>[] = [];
  #inputChars = 0;
  #outputChars = 0;
  #cancelTimer: () => void = () => {};

  /** Calls `onDue` when delayed lines are due. With `hidesEnd`, faults that block input also hide EOF. */
  constructor(
    faults: Pick<LineFaults, "nowMs" | "after">,
    { hidesEnd, onDue }: { readonly hidesEnd: boolean; readonly onDue: () => void },
  ) {
    this.#faults = faults;
    this.#hidesEnd = hidesEnd;
    this.#onDue = onDue;
  }

  /**
   * Replaces the fault. A cut or a delay also applies to lines that are already queued; random loss does not.
   */
  change(obstacle: Obstacle | undefined): void {
    this.#obstacle = obstacle;
    if (obstacle?.cutsIn) this.#input = this.#input.filter(({ what }) => what.state !== "open");
    if (obstacle?.cutsOut) this.#output = [];
    this.#inputChars = this.#input.reduce((sum, { what }) => sum + charsOf(what), 0);
    this.#outputChars = this.#output.reduce((sum, { what }) => sum + what.length, 0);
  }

  /** Whether the fault has ended and no line is waiting. */
  get isOver(): boolean {
    return this.#obstacle === undefined && this.#input.length === 0 && this.#output.length === 0;
  }

  /** Whether the reader must not yet learn that the connection has broken, because the fault blocks all input. */
  get hidesLoss(): boolean {
    return this.#hidesEnd && this.#obstacle !== undefined && (this.#obstacle.cutsIn || this.#obstacle.holds);
  }

  /** Whether to read more input. Otherwise input stays in the socket buffer. */
  get takesInput(): boolean {
    return !this.#obstacle?.holds && (this.#input.at(-1)?.what.state ?? "open") === "open";
  }

  /** Number of characters of waiting input. */
  get inputChars(): number {
    return this.#inputChars;
  }

  /** Number of characters of waiting output. */
  get outputChars(): number {
    return this.#outputChars;
  }

  /** Adds input, except lines that the fault drops. */
  pushInput(input: Input): void {
    const obstacle = this.#obstacle;
    if (input.state === "open" && obstacle !== undefined) {
      if (obstacle.cutsIn) return;
      const { isLost } = obstacle;
      if (isLost !== undefined) {
        input = { ...input, lines: input.lines.filter(() => !isLost()) };
        // Report no input if no complete line is left. Otherwise a part of a line that may yet be dropped would
        // count as a sign that the peer is alive.
        if (input.lines.length === 0) return;
      }
    } else if (obstacle?.cutsIn) input = { ...input, lines: [] };
    this.#input.push({ what: input, sinceMs: this.#faults.nowMs() });
    this.#inputChars += charsOf(input);
  }

  /** Removes and returns the next input whose delay has passed, if any. */
  takeInput(): Input | undefined {
    const first = this.#input[0];
    if (first === undefined || this.#inputDueMs(first) > this.#faults.nowMs()) return undefined;
    this.#input.shift();
    this.#inputChars -= charsOf(first.what);
    return first.what;
  }

  /** Adds output, except lines that the fault drops. Requires: `text` consists of complete lines. */
  pushOutput(text: string): void {
    const obstacle = this.#obstacle;
    if (obstacle?.cutsOut) return;
    const isLost = obstacle?.isLost;
    const kept = isLost === undefined
      ? text
      : text.split("\n").slice(0, -1).filter(() => !isLost()).map((line) => `${line}\n`).join("");
    if (kept === "") return;
    this.#output.push({ what: kept, sinceMs: this.#faults.nowMs() });
    this.#outputChars += kept.length;
  }

  /** Removes and returns all output whose delay has passed, as one string. */
  takeOutput(): string {
    let text = "";
    const nowMs = this.#faults.nowMs();
    while (this.#output.length > 0 && this.#dueMs(this.#output[0]!) <= nowMs) {
      text += this.#output.shift()!.what;
    }
    this.#outputChars -= text.length;
    return text;
  }

  /** Sets the timer for the next line that is due. */
  arm(): void {
    this.#cancelTimer();
    this.#cancelTimer = () => {};
    const input = this.#input[0];
    const output = this.#output[0];
    const dueMs = Math.min(
      input === undefined ? Infinity : this.#inputDueMs(input),
      output === undefined ? Infinity : this.#dueMs(output),
    );
    const leftMs = dueMs - this.#faults.nowMs();
    // Lines that are already due wait for their reader or writer, and need no timer.
    if (leftMs <= 0 || leftMs === Infinity) return;
    this.#cancelTimer = this.#faults.after(Math.ceil(leftMs), this.#onDue);
  }

  /** Drops all waiting lines. */
  close(): void {
    this.#cancelTimer();
    this.#input = [];
    this.#output = [];
  }

  #dueMs({ sinceMs }: Waiting<unknown>): number {
    const obstacle = this.#obstacle;
    if (obstacle === undefined) return -Infinity;
    return obstacle.holds ? Infinity : sinceMs + obstacle.delayMs;
  }

  #inputDueMs(waiting: Waiting<Input>): number {
    const isEnd = waiting.what.state !== "open";
    if (isEnd && this.#obstacle?.cutsIn) return this.#hidesEnd ? Infinity : -Infinity;
    return this.#dueMs(waiting);
  }
}

function charsOf({ lines }: Input): number {
  return lines.reduce((sum, line) => sum + (line?.length ?? 0), 0);
}

/** The result of one read. Unless the state is `open`, no more lines follow. */
export interface Input {
  readonly lines: readonly Line[];
  readonly state: "open" | "ended" | "too_long" | "lost";
}
