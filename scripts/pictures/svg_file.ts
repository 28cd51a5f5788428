/** Turns a drawing into an SVG file that needs nothing else: it has its own style and background. @module */
import { h, type Markup } from "../../src/view/pictures/markup.ts";
import look from "../../src/view/pictures/pictures.css" with { type: "text" };

export interface Figure {
  readonly title: string;
  /** A result of `picture`. */
  readonly drawing: Markup;
  /** The lines below the drawing. */
  readonly notes: readonly string[];
}

const WIDTH_PX = 560;

// These are in the units of the drawing.
const MARGIN = 14;
const TITLE_HEIGHT = 38;
const NOTE_HEIGHT = 15;

const STYLE = `:root { color-scheme: light dark; font-family: system-ui, sans-serif; }
.paper { fill: var(--card); stroke: var(--rule); }
${look}`.replaceAll(/\s+/g, " ").replaceAll(/ ?([{};]) ?/g, "$1");

export function svgFile({ title, drawing, notes }: Figure): string {
  const [, , innerWidth, innerHeight] = String(drawing.attributes.viewBox).split(" ").map(Number);
  const notesTop = TITLE_HEIGHT + innerHeight! + MARGIN;
  const width = innerWidth! + 2 * MARGIN;
  const height = notesTop + NOTE_HEIGHT * notes.length + 4;
  const file = h(
    "svg",
    {
      xmlns: "http://www.w3.org/2000/svg",
      width: WIDTH_PX,
      height: Math.round(WIDTH_PX * height / width),
      viewBox: `0 0 ${width} ${height}`,
    },
    h("title", {}, title),
    h("style", {}, STYLE),
    h("rect.paper", { x: 0.5, y: 0.5, width: width - 1, height: height - 1, rx: 10 }),
    h(
      "g.picture",
      { transform: `translate(${MARGIN} 0)` },
      h("text.start.strong", { y: TITLE_HEIGHT / 2 }, title),
      h("g", { transform: `translate(0 ${TITLE_HEIGHT})` }, drawing.children),
      notes.map((note, at) => h("text.start.faint.small", { y: notesTop + NOTE_HEIGHT * at }, note)),
    ),
  );
  return `<!-- deno-fmt-ignore-file -->\n<!-- Made by deno task pictures. -->\n${xmlOf(file)}\n`;
}

function xmlOf(markup: Markup | string): string {
  if (typeof markup === "string") return escaped(markup);
  const attributes = Object.entries(markup.attributes)
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => ` ${name}="${escaped(rounded(String(value))).replaceAll('"', "&quot;")}"`);
  const head = markup.tag + attributes.join("");
  const content = markup.children.map(xmlOf).join("");
  return content === "" ? `<${head}/>` : `<${head}>${content}</${markup.tag}>`;
}

function escaped(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}

/** Shortens the coordinates in the value of an attribute. */
function rounded(text: string): string {
  return text.replaceAll(/\d+\.\d{2,}/g, (number) => Number(number).toFixed(1));
}
