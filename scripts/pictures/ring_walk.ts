/** Draws the walk on the ring that finds the replicas of a key, among the virtual nodes next to it. @module */
import { utf8ByteString } from "../../src/base/bytes.ts";
import { hashCellOf, tokensOf } from "../../src/membership/partitioner.ts";
import type { Keyspace } from "../../src/placement/keyspace.ts";
import { h, type Markup, picture, tint } from "../../src/view/pictures/markup.ts";
import { assert } from "../../src/base/assert.ts";

const [CENTER_X, CENTER_Y, RADIUS] = [220, 140, 100];
const WALK_RADIUS = RADIUS - 22;

/** The circle has places like a clock. The key is at the top, and this many nodes are on each side of it. */
const SIDE_COUNT = 5;
const PLACE_COUNT = 12;

export function ringWalk(keyspace: Keyspace, members: readonly string[], key: string): Markup {
  const cell = hashCellOf(utf8ByteString(key));
  const distanceTo = (other: number): number => (other - cell + keyspace.cellCount) % keyspace.cellCount;
  const clockwise = members.flatMap(tokensOf).sort((a, b) => distanceTo(a.cell) - distanceTo(b.cell))
    .map(({ member }) => member);
  const holders = keyspace.preferenceOfCell(cell);
  const met = [...new Set(clockwise)].slice(0, holders.length);
  assert(met.join() === holders.join(), "the drawn walk must find the replicas of the key");
  const copyPlaces = holders.map((id) => clockwise.indexOf(id) + 1);
  const node = (id: string, place: number): Markup => {
    const { x: cx, y: cy } = pointOf(place, RADIUS);
    const hasCopy = copyPlaces.includes(place);
    return h(
      `g.${tint(members.indexOf(id))}`,
      {},
      h("circle.dot", { cx, cy, r: hasCopy ? 10 : 5 }),
      h(hasCopy ? "text.strong" : "text.faint", pointOf(place, RADIUS + 24), id),
    );
  };
  const end = copyPlaces.at(-1)!;
  return picture(
    "ring",
    [2 * CENTER_X, 2 * CENTER_Y],
    `The walk from ${key}`,
    stroke(arc(-SIDE_COUNT, SIDE_COUNT, RADIUS), "rule"),
    stroke(arc(SIDE_COUNT, PLACE_COUNT - SIDE_COUNT, RADIUS), "faint", "2 6"),
    h("text.faint.small", pointOf(PLACE_COUNT / 2, RADIUS + 20), `${clockwise.length - 2 * SIDE_COUNT} more`),
    h("text.strong", pointOf(0, RADIUS + 24), `hash of ${key}`),
    stroke(`M${at(0, RADIUS + 10)} L${at(0, WALK_RADIUS)} ${arc(0, end, WALK_RADIUS)}`, "ink"),
    stroke(
      `M${at(end - 0.25, WALK_RADIUS - 6)} L${at(end, WALK_RADIUS)} ${at(end - 0.25, WALK_RADIUS + 6)}`,
      "ink",
    ),
    h("text", pointOf(0, 0), holders.join(", ")),
    clockwise.slice(0, SIDE_COUNT).map((id, index) => node(id, index + 1)),
    clockwise.slice(-SIDE_COUNT).map((id, index) => node(id, index - SIDE_COUNT)),
  );
}

function pointOf(place: number, radius: number): { x: number; y: number } {
  const angle = 2 * Math.PI * place / PLACE_COUNT;
  return { x: CENTER_X + radius * Math.sin(angle), y: CENTER_Y - radius * Math.cos(angle) };
}

function at(place: number, radius: number): string {
  const { x, y } = pointOf(place, radius);
  return `${x},${y}`;
}

function arc(from: number, to: number, radius: number): string {
  return `M${at(from, radius)} A${radius},${radius} 0 ${to - from > PLACE_COUNT / 2 ? 1 : 0} 1 ${
    at(to, radius)
  }`;
}

function stroke(d: string, color: string, dashes?: string): Markup {
  return h("path", {
    d,
    style: `fill:none;stroke:var(--${color});stroke-width:2`,
    "stroke-dasharray": dashes,
  });
}
