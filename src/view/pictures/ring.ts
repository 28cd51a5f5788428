/**
 * Draws two pictures: the ring of a keyspace, with one circle for each replica that shows which cells (slices of the
 * key space) it holds; and the progress of a move of keys to other replicas.
 * @module
 */
import { counted } from "../../base/counted.ts";
import { readableId } from "../../base/readable_ids.ts";
import type { CopyProgress } from "../../placement/move_estimates.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { h, type Markup, picture, shortened, tint } from "./markup.ts";

const CENTER = 130;
const RADIUS = 116;

/**
 * Draws the ring of a keyspace. A member's `stored` has the cell of each key on its disk. `chosen` is a key to
 * highlight.
 */
export function ringPicture(
  keyspace: Keyspace,
  members: readonly { readonly id: string; readonly stored?: readonly number[] | undefined }[],
  chosen?: { readonly name: string; readonly cell: number },
): Markup {
  const gap = Math.min(14, 72 / members.length);
  const pointOf = (cell: number, radius: number): { cx: number; cy: number } => {
    const angle = 2 * Math.PI * cell / keyspace.cellCount;
    return { cx: CENTER + radius * Math.cos(angle), cy: CENTER + radius * Math.sin(angle) };
  };
  const holders = chosen && keyspace.preferenceOfCell(chosen.cell);
  const tracks = members.map(({ id, stored }, at) => {
    const r = RADIUS - at * gap;
    const y = Math.max(14, CENTER - 12 * (members.length - 1)) + 24 * at;
    const runs = runsOf(keyspace, id);
    const share = runs.reduce((sum, run, index) => index % 2 === 0 ? sum + run : sum, 0) / keyspace.cellCount;
    return h(
      `g.${tint(at)}`,
      {},
      h(stored ? "circle.track.pale" : "circle.track", {
        cx: CENTER,
        cy: CENTER,
        r,
        pathLength: keyspace.cellCount,
        "stroke-width": 0.75 * gap,
        "stroke-dasharray": runs.join(" "),
      }),
      h("g", {}, stored?.map((cell) => h("circle.dot", { ...pointOf(cell, r), r: 3 }))),
      holders?.includes(id) && h("circle.dot.chosen", { ...pointOf(chosen!.cell, r), r: 5.5 }),
      h("circle.dot", { cx: 280, cy: y, r: 5 }),
      h(
        "text.start",
        { x: 292, y },
        `${shortened(readableId(id), 16)}: ${Math.round(100 * share)} %${
          stored ? `, ${counted(stored.length, "key")}` : ""
        }`,
      ),
    );
  });
  const [inner, outer] = [40, RADIUS + 12].map((radius) => pointOf(chosen?.cell ?? 0, radius));
  return picture(
    "ring",
    [440, Math.max(2 * CENTER, 24 * members.length + 4)],
    `The ring of ${keyspace.name}`,
    chosen && h("line.mark", { x1: inner!.cx, y1: inner!.cy, x2: outer!.cx, y2: outer!.cy }),
    h("text", { x: CENTER, y: holders ? CENTER - 8 : CENTER }, shortened(chosen?.name ?? keyspace.name, 10)),
    h("text.faint", { x: CENTER, y: CENTER + 10 }, holders?.map(readableId).join(" ")),
    tracks,
  );
}

const RUNS = new WeakMap<Keyspace, Map<string, number[]>>();

/** The lengths of the ranges of cells that a replica alternately holds and does not hold, for `stroke-dasharray`. */
function runsOf(keyspace: Keyspace, id: string): number[] {
  const known = RUNS.get(keyspace) ?? new Map<string, number[]>();
  if (known.has(id)) return known.get(id)!;
  const runs = [0];
  for (let cell = 0; cell < keyspace.cellCount; cell++) {
    if (keyspace.replicasOfCell(cell).includes(id) !== (runs.length % 2 === 1)) runs.push(0);
    runs[runs.length - 1]!++;
  }
  RUNS.set(keyspace, known.set(id, runs));
  return runs;
}

export function movePicture(
  copies: readonly Pick<CopyProgress, "replica" | "keys" | "copied_keys">[],
): Markup {
  return picture(
    "move",
    [440, 28 * copies.length],
    "The progress of the move",
    copies.map(({ replica, keys, copied_keys }, at) =>
      h(
        "g.tint0",
        { transform: `translate(0 ${28 * at + 14})` },
        h("text.start", {}, shortened(readableId(replica), 16)),
        meter(124, 110, copied_keys / Math.max(1, keys)),
        h("text.start.faint", { x: 244 }, `${copied_keys} of about ${counted(keys, "key")}`),
      )
    ),
  );
}

export function meter(x: number, width: number, part: number): Markup {
  const bar = { x, y: -6, height: 12, rx: 4 };
  return h(
    "g",
    {},
    h("rect.groove", { ...bar, width }),
    h("rect.dot", { ...bar, width: width * Math.min(1, part) }),
  );
}
