/** Formats the steps of a traced request as human-readable text. @module */
import type { TraceStep } from "../../protocol/trace.ts";
import type { Paint } from "./output.ts";
import { printable } from "../../base/printable.ts";
import { stepText } from "../../view/steps.ts";

/** One line for each step, in columns: time, replica, action. */
export function traceLines(trace: readonly TraceStep[], paint: Paint): string[] {
  // A step that names no replica is attributed to the last replica that received the request.
  let coordinator = "";
  const rows = trace.map((step) => {
    if (step.what === "received" && step.replica !== undefined) coordinator = step.replica;
    return {
      at: `${step.at_ms.toFixed(3)} ms`,
      who: printable(step.replica ?? coordinator),
      text: stepText(step),
    };
  });
  const atWidth = Math.max(...rows.map(({ at }) => at.length));
  const whoWidth = Math.max(...rows.map(({ who }) => who.length));
  return rows.map(({ at, who, text }) =>
    `${paint.dim(at.padStart(atWidth))}  ${who.padEnd(whoWidth)}  ${text}`.trimEnd()
  );
}
