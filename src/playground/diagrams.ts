/** Operations over time: the messages of one request, and the proof of a violation. @module */
import { deedOf } from "../checker/headline.ts";
import type { Operation } from "../checker/history/history.ts";
import { h, type Markup, picture, tint } from "../view/pictures/markup.ts";
import type { Asked, Run } from "./run.ts";
import { MESSAGE_KINDS } from "./traffic.ts";

const [LEFT, RIGHT, LANE] = [40, 388, 28];

/** A lost message is crossed out this far before the line of its recipient, whatever lines it has passed. */
const CROSS_GAP = 7;

export function requestDiagram({ operation, flights, endedMs }: Asked, run: Run): Markup {
  const { nowMs } = run.sim.world.queue;
  const { invokedMs, coordinator, outcome } = operation;
  const lanes = ["you", ...run.members.map(({ id }) => id)];
  const spanMs = Math.max(invokedMs + 100, endedMs ?? nowMs, ...flights.map(({ dueMs }) => dueMs)) -
    invokedMs;
  const x = (ms: number): number => LEFT + (RIGHT - LEFT) * (ms - invokedMs) / spanMs;
  const y = (id: string): number => 12 + LANE * lanes.indexOf(id);
  const arrows = flights.map(({ from, to, sentMs, dueMs, kind, isAnswer, hasArrived }) => {
    const isLost = !hasArrived && dueMs <= nowMs;
    const part = isLost
      ? 1 - CROSS_GAP / Math.abs(y(to) - y(from))
      : Math.min(1, (nowMs - sentMs) / (dueMs - sentMs));
    const [x2, y2] = [x(sentMs + part * (dueMs - sentMs)), y(from) + part * (y(to) - y(from))];
    return h(
      `g.${kind}`,
      {},
      h("title", {}, `${MESSAGE_KINDS[kind]} from ${from} to ${to}`),
      h(isAnswer ? "line.message.answer" : "line.message", { x1: x(sentMs), y1: y(from), x2, y2 }),
      isLost ? h("text.trouble", { x: x2, y: y2 }, "×") : h("circle.dot", { cx: x2, cy: y2, r: 3.5 }),
    );
  });
  const call = (ms: number, look: string, to: string): Markup =>
    h(
      `g.${look}`,
      {},
      h("line.message", { x1: x(ms), x2: x(ms), y1: y("you"), y2: y(coordinator) }),
      h("circle.dot", { cx: x(ms), cy: y(to), r: 3.5 }),
    );
  return picture(
    "request",
    [400, LANE * lanes.length + 10],
    "The messages of the request over time",
    lanes.map((id) =>
      h(
        "g",
        {},
        h("text.start.faint", { y: y(id) }, id),
        h("line", { x1: LEFT, x2: RIGHT, y1: y(id), y2: y(id) }),
      )
    ),
    h("text.end.faint.small", { x: RIGHT, y: LANE * lanes.length + 2 }, `${Math.round(spanMs)} ms`),
    call(invokedMs, "forward", coordinator),
    endedMs !== undefined && call(endedMs, outcome === "ok" ? "tint2" : "tint7", "you"),
    arrows,
  );
}

/** One bar for each operation. Only the order of the times is kept, because that is all that the proof needs. */
export function violationDiagram(operations: readonly Operation[]): Markup {
  const times = [...new Set(operations.flatMap(({ invokedMs, endedMs }) => [invokedMs, endedMs]))].sort((
    a,
    b,
  ) => a - b);
  const width = 370 / times.length;
  return picture(
    "proof",
    [400, 30 * operations.length + 16],
    "The operations that prove it",
    operations.map((operation, row) => {
      const [begin, end] = [
        30 + width * times.indexOf(operation.invokedMs),
        26 + width * (times.indexOf(operation.endedMs) + 1),
      ];
      return h(
        "g",
        { transform: `translate(0 ${30 * row + 14})` },
        h("text.start.faint", {}, operation.coordinator),
        h("line", { x1: 30, x2: 400 }),
        h(
          `g.pill.${operation.value === undefined ? "forward" : tint(operation.value)}`,
          {},
          h("rect", { x: begin, width: end - begin, y: -12, height: 24, rx: 8 }),
          h("text", { x: (begin + end) / 2 }, deedOf(operation)),
        ),
      );
    }),
    h("text.end.faint.small", { x: 400, y: 30 * operations.length + 8 }, "time →"),
  );
}
