/** The tables of the timeline page: operations, faults and final states. @module */
import { type HeldKey, heldVersions, type Operation, touchedVersions } from "../history/history.ts";
import { nameVersion, shortName } from "../history/operation_text.ts";
import { cutText, element, escapeText, joinMarkup, type Markup } from "./markup.ts";
import { contentText, quoted, type TimelineStory } from "./story.ts";

/** Limit on the keys in the table of final states. */
const HELD_KEYS_MAX = 40;

const OUTCOMES = { ok: "ok", fail: "failed", info: "unknown" } as const;

/**
 * A table with one row per operation. If `keyIndexes` is given, the page's key filter applies to the table.
 */
export function operationTable(
  story: TimelineStory,
  caption: string,
  operations: readonly Operation[],
  keyIndexes?: ReadonlyMap<string, number>,
): Markup {
  const heads = [
    "number",
    "client",
    "operation",
    "key",
    "value",
    "invoked at",
    "ended at",
    "outcome",
    "version",
    "replicas needed",
    "coordinator",
    "answered by",
  ];
  return table(
    caption,
    heads,
    operations.map((operation) => {
      const { acked, client, code, coordinator, invokedMs, key, op, outcome, required } = operation;
      const number = story.numbers.get(operation);
      const cells = [
        String(number ?? ""),
        String(client),
        op === "compare_and_set" ? "compare and set" : op,
        cutText(key, 60),
        valueText(operation),
        story.time(invokedMs),
        endText(story, operation),
        `${OUTCOMES[outcome]}${code ? ` (${code})` : ""}`,
        touchedVersions(operation).map((each) => `${story.ordinal(key, each)} ${nameVersion(each)}`).join(
          ", ",
        ),
        required === 0 ? "" : String(required),
        coordinator,
        acked.join(", "),
      ];
      return element(
        "tr",
        { class: number === undefined ? outcome : `${outcome} guilty`, "data-k": keyIndexes?.get(key) },
        ...cells.map((cell, index) =>
          index === 0
            ? element("th", { scope: "row" }, escapeText(cell))
            : element("td", {}, escapeText(cell))
        ),
      );
    }),
  );
}

/** When an operation ended. For an unknown outcome, when its client gave up. */
function endText(story: TimelineStory, { outcome, endedMs, gaveUpMs }: Operation): string {
  if (outcome !== "info") return story.time(endedMs);
  const end = Number.isFinite(endedMs) ? endedMs : gaveUpMs;
  return end === undefined ? "never" : `never (gave up at ${story.time(end)})`;
}

/** The table of all faults and lost disks. */
export function faultTable(story: TimelineStory): Markup {
  return table(
    "Faults, in order of time",
    ["from", "to", "replicas", "fault"],
    story.faults.map(({ atMs, replicas, text, untilMs }) =>
      row([
        story.time(atMs),
        untilMs === undefined ? "" : story.time(untilMs),
        replicas.length === 0 ? "all" : replicas.join(", "),
        text,
      ])
    ),
  );
}

/** The table of the final states of these keys, with at most `HELD_KEYS_MAX` keys. */
export function heldTable(story: TimelineStory, keys: readonly string[]): Markup {
  const shown = keys.slice(0, HELD_KEYS_MAX);
  const replicas = story.replicas.filter((replica) => story.finals.has(replica));
  const more = keys.length > shown.length ? ` (${shown.length} of ${keys.length} keys)` : "";
  return table(
    `Final state of each replica${more}`,
    ["key", ...replicas],
    shown.map((key) =>
      row([
        cutText(key, 60),
        ...replicas.map((replica) => heldText(story, key, story.finals.get(replica)!.get(key))),
      ])
    ),
  );
}

/** The state of one key on a replica, as a short text. */
export function heldText(
  story: TimelineStory,
  key: string,
  held: HeldKey | undefined,
  lengthMax = 60,
): string {
  if (!held) return "nothing";
  return heldVersions(held).map(({ value, ...version }) => {
    const ordinal = story.ordinal(key, version);
    if (value === undefined) return ordinal;
    return `${value === null ? "deleted" : cutText(shortName(value), lengthMax)} (${ordinal})`;
  }).join(", ");
}

function valueText(operation: Operation): string {
  const { expected, op, outcome } = operation;
  if (op === "delete") return "";
  if (op === "get" && outcome !== "ok") return "";
  const written = contentText(operation);
  if (op !== "compare_and_set") return written;
  return `${written}, expecting ${expected === undefined ? "nothing" : quoted(expected)}`;
}

function row(cells: readonly string[]): Markup {
  const [first = "", ...others] = cells;
  return element(
    "tr",
    {},
    element("th", { scope: "row" }, escapeText(first)),
    ...others.map((cell) => element("td", {}, escapeText(cell))),
  );
}

function table(caption: string, heads: readonly string[], rows: readonly Markup[]): Markup {
  return element(
    "div",
    { class: "sheet", tabindex: 0, role: "region", "aria-label": caption },
    element(
      "table",
      {},
      element("caption", {}, escapeText(caption)),
      element(
        "thead",
        {},
        element("tr", {}, ...heads.map((head) => element("th", { scope: "col" }, escapeText(head)))),
      ),
      element("tbody", {}, joinMarkup(rows)),
    ),
  );
}
