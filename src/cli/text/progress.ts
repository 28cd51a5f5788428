/** One line on a terminal that shows how far long work has come. @module */
import { withReadableIds } from "../../base/readable_ids.ts";
import { bytesText } from "../../view/machines.ts";
import { type Output, writeAll } from "./output.ts";
import { cut } from "./table.ts";
import { durationText } from "../../view/time.ts";

const DRAW_MS = 200;

/** A phase of the work, with its own progress line. `total` may be an estimate. */
export interface Phase {
  readonly title: string;
  readonly unit: "keys" | "bytes";
  total?: number | undefined;
}

export class Progress {
  readonly #output: Output;
  #drawnMs = performance.now();
  #isShown = false;

  constructor(output: Output) {
    this.#output = output;
  }

  /** Begins a phase, and returns the function that reports how much of it is done. */
  begin(phase: Phase): (done: number) => void {
    const beganMs = performance.now();
    return (done) => this.show(() => progressText(phase, done, performance.now() - beganMs));
  }

  /** Draws the line, unless it was drawn a moment ago. */
  show(text: () => string): void {
    const { widthErr, isJson, isSilenced } = this.#output;
    if (isSilenced) return;
    if (widthErr === undefined || isJson || performance.now() - this.#drawnMs < DRAW_MS) return;
    this.#drawnMs = performance.now();
    this.#isShown = true;
    writeAll(Deno.stderr, `\r${cut(withReadableIds(text()), widthErr - 1)}\x1b[K`);
  }

  [Symbol.dispose](): void {
    this.clear();
  }

  /** Removes the line, so that other text can follow. */
  clear(): void {
    if (this.#isShown) writeAll(Deno.stderr, "\r\x1b[K");
    this.#isShown = false;
  }
}

/** Formats the progress line, such as `restore main: 120,000 keys of 1,000,000, 40,000/s, 22 s left`. */
export function progressText({ title, unit, total = 0 }: Phase, done: number, elapsedMs: number): string {
  const text = (count: number): string =>
    unit === "bytes" ? bytesText(count) : Math.round(count).toLocaleString("en-US");
  const rate = done / Math.max(1, elapsedMs);
  const isKnown = total >= done && done > 0;
  return `${title}: ${text(done)}${unit === "keys" ? " keys" : ""}${isKnown ? ` of ${text(total)}` : ""}, ` +
    `${text(rate * 1000)}/s${isKnown ? `, ${durationText((total - done) / rate)} left` : ""}`;
}
