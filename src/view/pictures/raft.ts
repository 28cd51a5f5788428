/** Draws a Raft group: the last entries of each member's log, with one row for each member. @module */
import { printable } from "../../base/printable.ts";
import { readableId } from "../../base/readable_ids.ts";
import { LOG_END_COUNT, type ShownEntry } from "../../protocol/log_end.ts";
import type { GroupStatus } from "../../protocol/status.ts";
import { h, type Markup, picture, shortened, tint } from "./markup.ts";

export interface DrawnLog {
  readonly id: string;
  /** Undefined if the replica belongs to no group, or is down. */
  readonly group: Pick<GroupStatus, "role" | "term" | "commit" | "last"> | undefined;
  readonly isUp: boolean;
  /** Absent if the viewer may not read the keyspace. */
  readonly entries?: readonly ShownEntry[] | undefined;
}

const LEFT = 112;
const WIDTH = 46;
const HEIGHT = 42;

export function raftPicture(keyspace: string, logs: readonly DrawnLog[]): Markup {
  const first = Math.max(1, ...logs.map(({ group }) => (group?.last ?? 0) - LOG_END_COUNT + 1));
  const indexes = Array.from({ length: LOG_END_COUNT }, (_, at) => first + at);
  const xOf = (index: number): number => LEFT + (index - first) * WIDTH;
  const rows = logs.map(({ id, group, isUp, entries }, row) => {
    const { last = 0, commit = 0, role = isUp ? "no log yet" : "down", term } = group ?? {};
    const name = readableId(id);
    const word = role.replace("pre_candidate", "pre-vote");
    // A long name takes the whole first line of the label, so the role moves to the second line.
    const isLong = name.length > 5;
    const cells = indexes.filter((index) => index <= last).map((index) => {
      const entry = entries?.find((each) => each.index === index);
      return h(
        `g.entry.${entries && entry?.value === undefined ? "forward" : tint(entry?.value ?? 0)}${
          index > commit ? ".open" : ""
        }`,
        { transform: `translate(${xOf(index) + WIDTH / 2} 0)` },
        h("rect", { x: 3 - WIDTH / 2, y: -16, width: WIDTH - 6, height: 32, rx: 6 }),
        entry &&
          [
            h("text.small", { y: -7 }, `t${entry.term}`),
            h("text.small", { y: 7 }, shortened(printable(entry.value ?? entry.op), 6)),
          ],
        entry && h("title", {}, printable(`${entry.op} ${entry.about}`)),
        entries && !entry && h("text.small.faint", {}, index <= commit ? "gone" : "saving"),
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
