/** The steps of a request, as a diagram and as a list. */
/** @import { Step } from "./state.js" */
import { h } from "../../../view/pictures/markup.ts";
import { readable, table } from "./controls.js";

/** Steps that begin the wait for a replica, and steps that end it. */
const ASKING = ["asked", "repairing"];
const SUCCESSES = ["acked", "answered", "repaired", "level_met"];
const FAILURES = ["refused", "died", "deadline", "failed"];

/**
 * Draws a lane for each replica, with a bar while another replica waits for it, and a dot for each step.
 * @param {Step[]} trace
 */
export function traceDiagram(trace) {
  // A step without a replica was taken by the last replica that received the request.
  let receiver = "";
  const steps = trace.map((step) => {
    if (step.what === "received") receiver = step.replica ?? receiver;
    return { ...step, who: step.replica ?? receiver, text: step.isStale ? `${step.text}: stale` : step.text };
  });
  const endMs = Math.max(0.001, ...steps.map(({ at_ms }) => at_ms));
  const percent = (/** @type {number} */ ms) => `${100 * ms / endMs}%`;
  const lookOf = (what = "deadline") => FAILURES.includes(what) ? "bad" : SUCCESSES.includes(what) && "good";
  const lanes = [...new Set(steps.flatMap(({ who, replicas = [] }) => [who, ...replicas]))].map((id) => {
    const answers = steps.filter(({ what, replica, replicas }) =>
      !["level_met", "failed"].includes(what) && lookOf(what) &&
      (replica ? replica === id : replicas?.includes(id))
    );
    const asking = steps.filter(({ what, replicas }) => ASKING.includes(what) && replicas?.includes(id));
    const bars = asking.map(({ at_ms: fromMs }) => {
      const { what, isStale, at_ms = endMs } = answers.find(({ at_ms }) => at_ms >= fromMs) ?? {};
      return h("rect", {
        class: isStale ? "notable" : lookOf(what),
        x: percent(fromMs),
        width: percent(at_ms - fromMs),
        y: 5,
        height: 10,
      });
    });
    const dots = steps.filter(({ who }) => who === id).map(({ at_ms, what, isStale, text }) =>
      h(
        "circle",
        { class: isStale ? "notable" : lookOf(what), cx: percent(at_ms), cy: 10, r: 4.5 },
        h("title", {}, readable(text)),
      )
    );
    return h(
      "li",
      {},
      h("b", {}, readable(id)),
      h("svg", {}, h("line", { x2: "100%", y1: 10, y2: 10 }), bars, dots),
    );
  });
  const rows = steps.map(({ at_ms, who, text }) => [`${at_ms.toFixed(3)} ms`, who, text]);
  return h(
    "div.part.trace",
    {},
    h("h2", {}, "The steps of the request"),
    h("ul", { "aria-hidden": "true" }, lanes),
    table([["time", "on", "step"], ...rows], (text) => text.endsWith(": stale") && "notable"),
  );
}
