/** Draws a Raft group: the last entries of each member's log, with one row for each member. @module */
import { readableId } from "../../base/readable_ids.ts";
import type { GroupStatus } from "../../protocol/status.ts";
import { h, type Markup, picture, shortened, tint } from "./markup.ts";

export interface DrawnEntry {
  readonly term: number;
  readonly text: string;
  /** Whether the text is a value, which gives the entry its color. */
  readonly isValue: boolean;
}

export interface DrawnLog {
  readonly id: string;
  readonly group: GroupStatus | undefined;
  /** The entries of the log by index. Absent if the picture is drawn from statuses, which contain no entries. */
  readonly entries?: ReadonlyMap<number, DrawnEntry>;
}

const COUNT = 7;
const LEFT = 112;
const WIDTH = 46;
const HEIGHT = 42;

export function raftPicture(keyspace: string, logs: readonly DrawnLog[]): Markup {
  const first = Math.max(1, ...logs.map(({ group }) => (group?.last ?? 0) - COUNT + 1));
  const indexes = Array.from({ length: COUNT }, (_, at) => first + at);
  const xOf = (index: number): number => LEFT + (index - first) * WIDTH;
  const rows = logs.map(({ id, group, entries }, row) => {
    const { last = 0, commit = 0, applied = 0, role = "down", term } = group ?? {};
    const name = readableId(id);
    const word = role.replace("pre_candidate", "pre-vote");
    // A long name takes the whole first line of the label, so the role moves to the second line.
    const isLong = name.length > 5;
    const cells = indexes.filter((index) => index <= last).map((index) => {
      const entry = entries?.get(index);
      return h(
        `g.entry.${entries && !entry?.isValue ? "forward" : tint(entry?.text ?? 0)}${
          index > commit ? ".open" : ""
        }`,
        { transform: `translate(${xOf(index) + WIDTH / 2} 0)` },
        h("rect", { x: 3 - WIDTH / 2, y: -16, width: WIDTH - 6, height: 32, rx: 6 }),
        entry &&
          [h("text.small", { y: -7 }, `t${entry.term}`), h("text.small", { y: 7 }, shortened(entry.text, 6))],
        entries && !entry && h("text.small.faint", {}, index <= applied ? "gone" : "saving"),
      );
    });
    return h(
      "g",
      { transform: `translate(0 ${40 + row * HEIGHT})` },
      h(
        `text.start${role === "leader" ? ".strong" : ""}${isLong ? ".small" : ""}`,
        { y: -7 },
        isLong ? shortened(name, 16) : `${name} ${word}`,
      ),
      h(
        "text.start.faint.small",
        { y: 9 },
        [isLong && word, group && `term ${term}`].filter(Boolean).join(", "),
      ),
      group && last < first && h("text.start.faint", { x: LEFT + 4 }, `the log ends at ${last}`),
      commit >= first && h("line.mark", { x1: xOf(commit + 1), x2: xOf(commit + 1), y1: -19, y2: 19 }),
      cells,
    );
  });
  const head = indexes.map((index) =>
    h("text.faint.small", { x: xOf(index) + WIDTH / 2, y: 9 }, shortened(String(index), 6))
  );
  return picture("raft", [440, 22 + HEIGHT * logs.length], `The logs of ${keyspace}`, head, rows);
}

export const RAFT_NOTE = "The bar is the commit index. Dashed entries are not known to be committed.";
