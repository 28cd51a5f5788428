/**
 * Draws the space-time diagram as inline SVG: clients above, replicas below, time from left to right.
 * @module
 */
import { readableId } from "../../base/readable_ids.ts";
import type { Operation } from "../history/history.ts";
import { type BarOptions, drawBars } from "./bars.ts";
import { type FaultBar, type Lane, type Layout, layOut, type PictureSize } from "./lanes.ts";
import {
  columnCount,
  cutText,
  element,
  escapeText,
  joinMarkup,
  type Markup,
  pathText,
  visibleText,
} from "./markup.ts";
import { faultKind, type TimelineStory } from "./story.ts";

/** The scale for a picture with few operations, each fully labelled. */
export const CLOSE_SIZE: PictureSize = {
  stretches: { first: 44, median: 110, last: 200 },
  barHeight: 16,
  rowHeight: 56,
  characterWidth: 7.3,
  hasLines: true,
  openWidth: Infinity,
};

/** The scale for many operations. */
export const WIDE_SIZE: PictureSize = {
  stretches: { first: 6, median: 18, last: 48 },
  barHeight: 16,
  rowHeight: 20,
  characterWidth: 6.7,
  hasLines: false,
  openWidth: 34,
};

export interface PictureOptions extends BarOptions {
  readonly name: string;
  readonly operations: readonly Operation[];
  /** Notes on final states, by replica, shown at the ends of the lanes. May be empty. */
  readonly endNotes: ReadonlyMap<string, string>;
}

const LABELS_PX = 96;

/** Width of one character of small text. */
const SMALL_CHARACTER_PX = 6.7;
const LABEL_COLUMNS = 12;

/** Width of a picture that fits on a printed page. */
const STRIP_PX = 1000;

/** Draws one picture: the names of the lanes, which are fixed, and the lanes, which scroll. */
export function drawPicture(story: TimelineStory, options: PictureOptions): Markup {
  const layout = layOut(story, options.operations, options.size);
  const noteColumns = [...options.endNotes.values()].reduce(
    (most, note) => Math.max(most, columnCount(note)),
    0,
  );
  const width = layout.width + noteColumns * options.size.characterWidth;
  const names = [...layout.clients, ...layout.replicas];
  const labels = element(
    "svg",
    { class: "names", width: LABELS_PX, height: layout.height, "aria-hidden": "true" },
    element(
      "g",
      { id: `${options.id}-names`, class: options.size.hasLines ? "large" : undefined },
      laneGrounds(layout, LABELS_PX),
      element("text", { class: "small", x: 8, y: 14 }, escapeText("time")),
      ...(layout.faults.length > 0
        ? [element("text", { class: "small", x: 8, y: 34 }, escapeText("faults"))]
        : []),
      ...names.map((lane) => laneName(lane)),
    ),
  );
  const lanes = element(
    "svg",
    { class: "lanes", width, height: layout.height, role: "group", "aria-label": options.name },
    element(
      "g",
      { id: `${options.id}-lanes`, class: options.size.hasLines ? "large" : undefined },
      laneGrounds(layout, width),
      ...layout.replicas.map(({ height, y }) =>
        element("line", { class: "life", x1: 0, x2: width, y1: y + height / 2, y2: y + height / 2 })
      ),
      ...gaps(story, layout),
      ...ticks(story, layout),
      ...layout.spans.map((span) => drawSpan(story, span)),
      ...faultMarks(story, layout),
      ...layout.replicas.flatMap((lane) => endNote(lane, layout.width, options.endNotes)),
      ...drawBars(story, layout, options),
    ),
  );
  const region = { class: "scroll", tabindex: 0, role: "region", "aria-label": `${options.name}, scrolls` };
  return joinMarkup([
    element("div", { class: "picture" }, labels, element("div", region, lanes)),
    strips(options.id, width, layout.height),
  ]);
}

/** Splits the picture into page-wide strips for printing. The strips are hidden on screen. */
function strips(id: string, width: number, height: number): Markup {
  const count = Math.max(1, Math.ceil(width / STRIP_PX));
  const strip = (index: number): Markup => {
    const viewBox = `${index * STRIP_PX} 0 ${STRIP_PX} ${height}`;
    return element(
      "svg",
      { class: "strip", viewBox: `0 0 ${LABELS_PX + STRIP_PX} ${height}` },
      element("use", { href: `#${id}-names` }),
      element(
        "svg",
        { x: LABELS_PX, width: STRIP_PX, height, viewBox },
        element("use", { href: `#${id}-lanes` }),
      ),
    );
  };
  return element(
    "div",
    { class: "strips", "aria-hidden": "true" },
    ...Array.from({ length: count }, (_, index) => strip(index)),
  );
}

function laneGrounds(layout: Layout, width: number): Markup {
  const ground = (lane: Lane, name: string): Markup =>
    element("rect", { class: name, x: 0, y: lane.y, width, height: lane.height });
  return joinMarkup([
    ...layout.clients.map((lane, index) => ground(lane, index % 2 === 0 ? "ground" : "ground odd")),
    ...layout.replicas.map((lane) => ground(lane, "ground replica")),
  ]);
}

function laneName({ height, name: id, y }: Lane): Markup {
  const name = readableId(id);
  // If the replica is named by a long address, cut off the beginning, because addresses differ at their ends.
  const label = name !== id && name.length > LABEL_COLUMNS ? `…${name.slice(1 - LABEL_COLUMNS)}` : name;
  return element(
    "text",
    { class: "lane", x: 8, y: y + height / 2 + 4 },
    element("title", {}, escapeText(name)),
    escapeText(cutText(visibleText(label), LABEL_COLUMNS)),
  );
}

function ticks(story: TimelineStory, { axis, height, left }: Layout): Markup[] {
  return axis.ticks(story.originMs).map(({ ms, x }) =>
    element(
      "g",
      { class: "tick" },
      element("line", { x1: left + x, x2: left + x, y1: 18, y2: height }),
      element(
        "text",
        { class: "small", x: left + x, y: 14, "text-anchor": "middle" },
        escapeText(story.time(ms)),
      ),
    )
  );
}

function gaps(story: TimelineStory, { axis, height, left }: Layout): Markup[] {
  return axis.gaps.map(({ lengthMs, width, x }) =>
    element(
      "g",
      { class: "gap" },
      element(
        "title",
        {},
        escapeText(`shortened: no operation in this picture begins or ends for ${story.length(lengthMs)}`),
      ),
      element("rect", { x: left + x + width / 2 - 5, y: 18, width: 10, height: height - 18 }),
    )
  );
}

/** Marks the faults of this picture at the top, with as much text as fits. */
function faultMarks(story: TimelineStory, layout: Layout): Markup[] {
  const shown = layout.faults;
  return shown.map((fault, index) => {
    const x = layout.left + layout.axis.x(fault.atMs);
    const next = shown[index + 1];
    const end = next ? layout.left + layout.axis.x(next.atMs) : layout.width;
    const text = `${fault.replicas.join(" ")} ${fault.text}`.trim();
    const columns = Math.floor((end - x - 12) / SMALL_CHARACTER_PX);
    return element(
      "g",
      { class: `fault ${faultKind(fault)}` },
      element("title", {}, escapeText(story.faultSentence(fault))),
      element("path", { d: pathText`M${x - 4} 25h8l-4 9z` }),
      ...(columns >= 4
        ? [
          element(
            "text",
            { class: "small", x: x + 7, y: 34 },
            escapeText(cutText(visibleText(text), columns)),
          ),
        ]
        : []),
    );
  });
}

function drawSpan(story: TimelineStory, { fault, lane, width, x }: FaultBar): Markup {
  const kind = faultKind(fault);
  const y = lane.y + 4;
  const height = lane.height - 8;
  const title = element("title", {}, escapeText(story.faultSentence(fault)));
  if (width < 3) {
    const cross = pathText`M${x - 5} ${y + 4}l10 14m0 -14l-10 14`;
    return element("g", { class: `moment ${kind}` }, title, element("path", { d: cross }));
  }
  const text = cutText(visibleText(fault.text), Math.floor((width - 8) / SMALL_CHARACTER_PX));
  return element(
    "g",
    { class: `span ${kind}` },
    title,
    element("rect", { x, y, width, height, rx: 3 }),
    ...(width > 40 ? [element("text", { class: "small", x: x + 5, y: y + 15 }, escapeText(text))] : []),
  );
}

function endNote(lane: Lane, x: number, notes: ReadonlyMap<string, string>): Markup[] {
  const note = notes.get(lane.name);
  if (note === undefined) return [];
  return [
    element("text", { class: "note halo", x: x - 12, y: lane.y + 11 }, escapeText(note)),
  ];
}
