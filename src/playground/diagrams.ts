/**
 * Draws two diagrams of operations over time: the messages of one request, and the operations that prove a violation.
 * @module
 */
import { listed } from "../base/counted.ts";
import { deedOf } from "../checker/headline.ts";
import type { Operation } from "../checker/history/history.ts";
import { fitting, h, type Markup, picture, shortened, tint } from "../view/pictures/markup.ts";
import type { Asked, Run, StoredValues } from "./run.ts";
import { type Flight, MESSAGE_KINDS } from "./traffic.ts";

const WIDTH = 400;

/**
 * The x coordinates at which the time axis begins and ends. The replicas' copies before the request are drawn left of
 * `LEFT`, and the copies after it right of `RIGHT`.
 */
const LEFT = 86;
const RIGHT = 336;
const COPY_WIDTH = 54;
const BEFORE_X = LEFT - 6 - COPY_WIDTH / 2;
const AFTER_X = WIDTH - COPY_WIDTH / 2;

const TOP = 24;
const LANE = 42;

/**
 * A lost message ends in a cross at this distance from its recipient's line, however many other lines the arrow has
 * passed.
 */
const CROSS_GAP = 7;

interface Point {
  readonly x: number;
  readonly y: number;
}

/**
 * Returns the position of a time on a lane. A lane is the line of a replica, or of the client, which is called `you`.
 */
type Locate = (ms: number, lane: string) => Point;

export function requestDiagram(asked: Asked, run: Run): Markup {
  const { operation: { invokedMs }, flights, endedMs } = asked;
  const { nowMs } = run.sim.world.queue;
  const lanes = ["you", ...run.members.map(({ id }) => id)];
  const lastMs = Math.max(invokedMs + 100, endedMs ?? nowMs, ...flights.map(({ dueMs }) => dueMs));
  const spanMs = lastMs - invokedMs;
  const locate: Locate = (ms, lane) => ({
    x: LEFT + (RIGHT - LEFT) * (ms - invokedMs) / spanMs,
    y: TOP + LANE * lanes.indexOf(lane),
  });
  const bottom = TOP + LANE * (lanes.length - 1) + 20;
  const repeats = flights.filter((flight, at) => flights.slice(0, at).some((each) => isAlike(each, flight)));
  const firsts = flights.filter((flight) => !repeats.includes(flight));
  return picture(
    "request",
    [WIDTH, bottom + 8],
    "The messages of the request over time",
    lanes.map((id) => lane(id, locate(invokedMs, id).y, asked)),
    h("text.faint.small", { x: BEFORE_X, y: bottom }, "before"),
    h("text.faint.small", { x: (LEFT + RIGHT) / 2, y: bottom }, `time → (${Math.round(spanMs)} ms)`),
    h("text.faint.small", { x: AFTER_X, y: bottom }, "after"),
    clientArrows(asked, locate),
    h("g.pale", {}, repeats.map((flight) => messageArrow(flight, nowMs, locate))),
    h("g", {}, firsts.map((flight) => messageArrow(flight, nowMs, locate))),
    h("g", {}, firsts.map((flight) => messageLabel(flight, nowMs, locate))),
  );
}

function isAlike(a: Flight, b: Flight): boolean {
  return a.from === b.from && a.to === b.to && a.kind === b.kind && a.isAnswer === b.isAnswer;
}

function lane(id: string, y: number, { before, after }: Asked): Markup {
  return h(
    "g",
    {},
    h("text.start.faint", { y }, id),
    h("line", { x1: LEFT, x2: RIGHT, y1: y, y2: y }),
    id !== "you" && [copy(before, id, { x: BEFORE_X, y }), copy(after, id, { x: AFTER_X, y })],
  );
}

function copy(stored: StoredValues, id: string, { x, y }: Point): Markup {
  const values = stored.get(id);
  const live = values?.filter((value) => value !== undefined) ?? [];
  if (live.length !== 1) return h("text.faint.small", { x, y }, values ? valuesText(values) : "down");
  return h(
    `g.pill.${tint(live[0]!)}`,
    {},
    h("rect", { x: x - COPY_WIDTH / 2, y: y - 10, width: COPY_WIDTH, height: 20, rx: 7 }),
    h("text", { x, y }, fitting(valuesText(live), COPY_WIDTH)),
  );
}

function valuesText(values: readonly (string | undefined)[]): string {
  const live = values.filter((value) => value !== undefined);
  if (live.length > 1) return `${live.length} values`;
  if (live.length === 1) return shortened(live[0]!, 7);
  return values.length > 0 ? "deleted" : "no copy";
}

/** Draws the arrow of the client's request, and the arrow of the answer once the answer has arrived. */
function clientArrows({ operation, level, endedMs }: Asked, locate: Locate): Markup[] {
  const { op, key, value, invokedMs, coordinator, outcome } = operation;
  const start = locate(invokedMs, "you");
  const request = h(
    "g.forward",
    {},
    arrow(start, locate(invokedMs, coordinator), { isAnswer: false }),
    h(
      "text.start",
      { x: LEFT - 6, y: TOP - 14 },
      `${op} ${key}${op === "put" ? ` = ${value}` : ""}${level === "LINEARIZABLE" ? "" : ` at ${level}`}`,
    ),
  );
  if (endedMs === undefined) return [request];
  const end = locate(endedMs, "you");
  const answer = h(
    outcome === "ok" ? "g.tint2" : "g.tint7",
    {},
    arrow(locate(endedMs, coordinator), end, { isAnswer: true }),
    h("text.label.start.strong", { x: end.x + 7, y: end.y + 12 }, answerText(operation)),
  );
  return [request, answer];
}

function answerText({ op, outcome, value, siblings }: Operation): string {
  if (outcome !== "ok") return outcome === "fail" ? "failed" : "unknown";
  if (op !== "get") return "ok";
  const values = siblings?.map((each) => each.value ?? undefined) ?? [value];
  return values.some((each) => each !== undefined) ? valuesText(values) : "nothing";
}

function arrow(from: Point, to: Point, { isAnswer }: { readonly isAnswer: boolean }): Markup[] {
  const dx = to.x - from.x;
  const dy = to.y - from.y;
  const length = Math.sqrt(dx * dx + dy * dy);
  if (length === 0) return [];
  const corner = (back: number, aside: number): string =>
    `${to.x - (back * dx + aside * dy) / length} ${to.y - (back * dy - aside * dx) / length}`;
  return [
    line(from, to, { isAnswer }),
    h("path.dot", { d: `M${corner(-1, 0)}L${corner(9, 4.5)}L${corner(9, -4.5)}Z` }),
  ];
}

function line(from: Point, to: Point, { isAnswer }: { readonly isAnswer: boolean }): Markup {
  return h(isAnswer ? "line.message.answer" : "line.message", { x1: from.x, y1: from.y, x2: to.x, y2: to.y });
}

/** The position of a message that has travelled the fraction `part` of its way. */
function pointOf({ from, to, sentMs, dueMs }: Flight, part: number, locate: Locate): Point {
  const start = locate(sentMs, from);
  const end = locate(dueMs, to);
  return { x: start.x + part * (end.x - start.x), y: start.y + part * (end.y - start.y) };
}

function heightOf({ from, to, sentMs }: Flight, locate: Locate): number {
  return Math.abs(locate(sentMs, to).y - locate(sentMs, from).y);
}

function messageArrow(flight: Flight, nowMs: number, locate: Locate): Markup {
  const { from, to, sentMs, dueMs, kind, hasArrived } = flight;
  const isLost = !hasArrived && dueMs <= nowMs;
  const part = isLost
    ? 1 - CROSS_GAP / heightOf(flight, locate)
    : Math.min(1, (nowMs - sentMs) / (dueMs - sentMs));
  const start = locate(sentMs, from);
  const end = pointOf(flight, part, locate);
  return h(
    `g.${kind}`,
    {},
    h("title", {}, `${MESSAGE_KINDS[kind]} from ${from} to ${to}`),
    isLost ? [line(start, end, flight), h("text.trouble.name", { ...end }, "×")] : arrow(start, end, flight),
  );
}

/**
 * Draws a message's label near the recipient of a request, or near the sender of an answer. Requests fan out from one
 * replica and answers return to it, so the labels would overlap at that replica's end.
 */
function messageLabel(flight: Flight, nowMs: number, locate: Locate): Markup | undefined {
  const { sentMs, dueMs, kind, isAnswer } = flight;
  const halfLane = LANE / 2 / heightOf(flight, locate);
  const part = isAnswer ? halfLane : 1 - halfLane;
  if (nowMs < sentMs + part * (dueMs - sentMs)) return undefined;
  const { x, y } = pointOf(flight, part, locate);
  // Shift the labels of a request and its answer in opposite directions, so that they do not overlap.
  return h(`text.label.small.${kind}`, { x: x + (isAnswer ? 4 : -4), y }, messageText(flight));
}

function messageText({ message, kind, isAnswer }: Flight): string {
  if (!isAnswer) return MESSAGE_KINDS[kind];
  if (message.type === "answer") return valuesText(message.versions.map(({ value }) => value));
  if (message.type === "refused") return "refused";
  return kind === "forward" ? "result" : "ack";
}

const BAR_ROW = 42;

/**
 * Draws one bar for each operation. The bars show the order of the times but not their distances, because the proof
 * needs only the order.
 */
export function violationDiagram(operations: readonly Operation[]): Markup {
  const times = [...new Set(operations.flatMap(({ invokedMs, endedMs }) => [invokedMs, endedMs]))]
    .sort((a, b) => a - b);
  const width = (WIDTH - 30) / times.length;
  const rows = operations.map((operation, row) => {
    const begin = 30 + width * times.indexOf(operation.invokedMs);
    const end = 26 + width * (times.indexOf(operation.endedMs) + 1);
    const isLeft = begin < WIDTH / 2;
    return h(
      "g",
      { transform: `translate(0 ${BAR_ROW * row + 12})` },
      h("text.start.faint", {}, operation.coordinator),
      h("line", { x1: 30, x2: WIDTH }),
      h(
        `g.pill.${operation.value === undefined ? "forward" : tint(operation.value)}`,
        {},
        h("rect", { x: begin, width: end - begin, y: -11, height: 22, rx: 8 }),
        h("text", { x: (begin + end) / 2 }, deedOf(operation)),
      ),
      h(
        `text.faint.small.${isLeft ? "start" : "end"}`,
        { x: isLeft ? begin : end, y: 20 },
        barNote(operation),
      ),
    );
  });
  return picture(
    "proof",
    [WIDTH, BAR_ROW * operations.length],
    "The operations that prove it",
    rows,
    h("text.start.faint.small", { y: BAR_ROW * operations.length - 10 }, "time →"),
  );
}

function barNote({ op, outcome, acked }: Operation): string {
  if (outcome !== "ok") {
    return outcome === "fail" ? "failed" : "not acknowledged: outcome unknown";
  }
  if (acked.length === 0) return "";
  return `${op === "get" ? "answered" : "acknowledged"} by ${listed(acked)}`;
}
