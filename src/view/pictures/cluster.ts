/** The picture of a cluster: replicas on a circle, their links, and messages on the way. @module */
import { counted, listed } from "../../base/counted.ts";
import { readableId } from "../../base/readable_ids.ts";
import type { Status } from "../../protocol/status.ts";
import { stateOf } from "../statuses.ts";
import { fitting, h, type Markup, picture, shortened, tint } from "./markup.ts";

export interface DrawnReplica {
  readonly id: string;
  /** Undefined while the replica is down. */
  readonly status: Status | undefined;
  /** Injected faults that the status does not show, such as `paused`. */
  readonly faults?: readonly string[];
  /** The values in the replica's copy of a key, or a text to show instead of values. */
  readonly copy?: readonly string[] | string;
  /** Whether the replica is selected; undefined if the user cannot select it. */
  readonly isChosen?: boolean;
  /** The current term, if the picture is of one Raft group. */
  readonly term?: number | undefined;
  readonly election?: DrawnElection | undefined;
}

/** A replica's election timer, its vote, and the answers to its campaign; see `ElectionView`. */
interface DrawnElection {
  readonly timerPart: number | undefined;
  readonly vote: string | undefined;
  readonly answers: readonly (boolean | undefined)[];
}

export interface DrawnMessage {
  /** Identifies the message when the user clicks it: its `data-pick` is `message SERIAL`. */
  readonly serial: number;
  readonly from: string;
  readonly to: string;
  /** The fraction of its path that the message has travelled, from 0 to 1. */
  readonly part: number;
  readonly kind: string;
  readonly isAnswer: boolean;
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** In a cluster with more replicas than this, only the broken links are drawn. */
const ROOMY_MAX = 7;

/** The minimum width of a replica's card. One long name makes all cards wider. */
const CARD_WIDTH = 106;

function nameOf(id: string): string {
  return shortened(readableId(id), 21);
}

export function clusterPicture(
  replicas: readonly DrawnReplica[],
  { isCut, mayCut, messages = [], namesKeyspaces = false }: {
    readonly isCut: (a: string, b: string) => boolean;
    readonly mayCut: boolean;
    readonly messages?: readonly DrawnMessage[];
    /** Whether a role names its keyspace, as in `leader of ledger`. */
    readonly namesKeyspaces?: boolean;
  },
): Markup {
  const width = Math.max(CARD_WIDTH, ...replicas.map(({ id }) => 7.6 * nameOf(id).length + 14));
  const { points, size } = layOut(replicas.map(({ id }) => id), width);
  const links = replicas.flatMap((a, first) =>
    replicas.slice(first + 1).map((b, distance) => {
      const state = isCut(a.id, b.id) ? "cut" : uncutState(a, b);
      if (state === "up" && replicas.length > ROOMY_MAX) return undefined;
      const from = points.get(a.id)!;
      const to = points.get(b.id)!;
      // Put the handle of a link between opposite replicas off center. These links all cross in the center, where
      // their handles would cover each other.
      const { x, y } = between(
        from,
        to,
        2 * (distance + 1) === replicas.length && replicas.length > 2 ? 0.37 : 0.5,
      );
      const label = `${state === "cut" ? "Heal" : "Cut"} the link between ${readableId(a.id)} and ${
        readableId(b.id)
      }`;
      const line = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
      return h(
        `g.link.${state}`,
        { "data-pick": mayCut && `${a.id} ${b.id}` },
        h("line.reach", line),
        h("line", line),
        (mayCut || state === "cut") &&
          h(
            "g.handle",
            { transform: `translate(${x} ${y})`, ...mayCut && pressable(label) },
            mayCut && h("title", {}, label),
            h("circle", { r: 13 }),
            h("path", { d: state === "cut" ? CROSS : SCISSORS }),
          ),
      );
    })
  );
  const dots = messages.filter(({ from, to }) => points.has(from) && points.has(to)).map((message) => {
    const { x, y } = onArc(points.get(message.from)!, points.get(message.to)!, message.part);
    return h(`circle.message.${message.kind}${message.isAnswer ? ".answer" : ""}`, {
      ...pressable(`Open the message from ${message.from} to ${message.to}`),
      "data-pick": `message ${message.serial}`,
      cx: x,
      cy: y,
      r: message.kind === "heartbeat" ? 3 : 6.5,
    });
  });
  const cards = replicas.map((each) => card(each, points.get(each.id)!, { width, namesKeyspaces }));
  return picture("cluster", size, "The cluster", h("g", {}, links), h("g", {}, dots), h("g", {}, cards));
}

const CROSS = "M-4 -4L4 4M4 -4L-4 4";
const SCISSORS = "M-4 -6L2 2.5a2 2 0 1 0 .1 -.1M4 -6L-2 2.5a2 2 0 1 1 -.1 -.1";

/** Whether a replica runs, but reaches none of its peers. */
export function isCutOff({ peers }: Status): boolean {
  return peers.length > 0 && peers.every(({ alive }) => !alive);
}

function sees({ status }: DrawnReplica, peer: DrawnReplica): boolean {
  return status?.peers.some(({ id, alive }) => id === peer.id && alive) ?? false;
}

function uncutState(a: DrawnReplica, b: DrawnReplica): "up" | "silent" {
  return sees(a, b) && sees(b, a) ? "up" : "silent";
}

function card(
  { id, status, faults = [], copy, isChosen, term, election }: DrawnReplica,
  { x, y }: Point,
  { width, namesKeyspaces }: { readonly width: number; readonly namesKeyspaces: boolean },
): Markup {
  const troubles = troublesOf(status, faults);
  const look = lookOf(status, troubles);
  const badge = status && badgeOf(status, namesKeyspaces, term);
  const hintCount = status?.peers.reduce((sum, { hints }) => sum + hints, 0) ?? 0;
  const hints = hintCount > 0 && counted(hintCount, "hint");
  const shown = copy ?? troubles[0] ?? "ready";
  // Screen readers use the visible text as the name of the button. The description adds the texts that are
  // shortened on the card.
  const description = [readableId(id), badge?.title ?? badge?.text, hints, shown, ...troubles].flat().filter(
    Boolean,
  ).join(", ");
  const button = isChosen !== undefined &&
    {
      role: "button",
      tabindex: 0,
      "aria-description": description,
      "data-pick": id,
      "aria-pressed": String(isChosen),
    };
  return h(
    `g.replica.${look}`,
    { transform: `translate(${x} ${y})`, ...button },
    h("rect.halo", { x: -width / 2 - 5, y: -39, width: width + 10, height: 78, rx: 19 }),
    h("rect.box", { x: -width / 2, y: -34, width, height: 68, rx: 14 }),
    h(id.length > 8 ? "text.name.long" : "text.name", { y: -12 }, nameOf(id)),
    typeof shown === "string" ? h("text.faint", { y: 15 }, shown) : h("g", {}, pills(shown)),
    election && electionMarks(election),
    badge && badgeMark(badge, -36),
    hints && badgeMark({ text: hints, look: "tint6" }, badge ? 36 : -36),
    h("text.trouble", { y: badge && hints ? 55 : 51 }, troubles.slice(copy === undefined ? 1 : 0).join(", ")),
  );
}

/** The words for what is wrong with a replica, such as `cut off` or `paused`. */
function troublesOf(status: Status | undefined, faults: readonly string[]): readonly string[] {
  if (status === undefined) return faults.length > 0 ? faults : ["down"];
  return [...isCutOff(status) ? ["cut off"] : [], ...faults, stateOf(status)].filter((word) =>
    word !== "ready"
  );
}

/** The CSS class of a replica's card. */
function lookOf(status: Status | undefined, troubles: readonly string[]): string {
  if (status === undefined) return "down";
  if (isCutOff(status)) return "apart";
  return troubles.length > 0 ? "troubled" : "well";
}

interface Badge {
  readonly text: string;
  /** The tooltip. It names all keyspaces, whereas `text` names only the first. */
  readonly title?: string;
  readonly look: string;
}

function badgeMark({ text, title = text, look }: Badge, y: number): Markup {
  const width = Math.max(76, 7.2 * text.length + 12);
  return h(
    `g.badge.${look}`,
    {},
    title !== text && h("title", {}, title),
    h("rect", { x: -width / 2, y: y - 10, width, height: 20, rx: 10 }),
    h("text", { y }, text),
  );
}

/** The replica's role and term in Raft. A follower shows only its term. */
function badgeOf(
  { groups = [] }: Status,
  namesKeyspaces: boolean,
  term: number | undefined,
): Badge | undefined {
  // If the replica campaigns in one keyspace and leads another, show the campaign, because an election is visible
  // only briefly.
  const role = ["candidate", "pre_candidate", "leader"].find((each) =>
    groups.some(({ role }) => role === each)
  );
  if (role === undefined) return term === undefined ? undefined : { text: `term ${term}`, look: "forward" };
  const look = role === "leader" ? "tint3" : "tint6";
  const word = role.replace("pre_candidate", "pre-vote");
  if (!namesKeyspaces) return { text: term === undefined ? word : `${word}, term ${term}`, look };
  const names = groups.filter((group) => group.role === role).map(({ keyspace }) => keyspace);
  const head = `${word} ${role === "leader" ? "of" : "in"}`;
  const more = names.length > 1 ? ` +${names.length - 1}` : "";
  return { text: `${head} ${shortened(names[0]!, 10)}${more}`, title: `${head} ${listed(names)}`, look };
}

/**
 * Draws the state of an election on a card: the timer as an outline, the answers to the replica's campaign left of
 * its name, and its own vote right of the name.
 */
function electionMarks({ timerPart, vote, answers }: DrawnElection): Markup {
  // Rotate the outline, so that the badge does not hide the last part of the timer.
  const outline = { x: -58, y: -39, width: 116, height: 78, rx: 19, pathLength: 1, transform: "rotate(180)" };
  return h(
    "g.vote",
    {},
    timerPart !== undefined && h("rect.timer", { ...outline, "stroke-dasharray": `${timerPart} 1` }),
    vote !== undefined &&
      [h("text.faint.small", { x: 32, y: -19 }, "voted"), h("text.faint.small", { x: 32, y: -7 }, vote)],
    answers.map((answer, at) => {
      const x = -42 + 11 * (at % 3);
      const y = -16 + 11 * Math.floor(at / 3);
      if (answer === false) return h("text.trouble", { x, y }, "×");
      return h(answer ? "circle.ballot.dot" : "circle.ballot", { cx: x, cy: y, r: 4 });
    }),
  );
}

function pills(values: readonly string[]): Markup[] {
  const width = 94 / values.length;
  return values.map((value, at) =>
    h(
      `g.pill.${tint(value)}`,
      { transform: `translate(${(at + 0.5) * width - 47} 15)` },
      h("rect", { x: 1 - width / 2, y: -12, width: Math.max(1, width - 2), height: 24, rx: 8 }),
      h("text", {}, fitting(value, width - 5)),
    )
  );
}

function pressable(label: string): Markup["attributes"] {
  return { role: "button", tabindex: 0, "aria-label": label };
}

function layOut(
  ids: readonly string[],
  cardWidth: number,
): { points: Map<string, Point>; size: [number, number] } {
  const scale = Math.max(1, ids.length / 5.5) * (ids.length > 5 ? cardWidth / CARD_WIDTH : 1);
  const angles = ids.map((_, at) => 2 * Math.PI * (at - (ids.length % 2 === 0 ? 0.5 : 0)) / ids.length);
  const ys = angles.map((angle) => -Math.cos(angle) * scale * (ids.length < 5 ? 165 : 148));
  const top = Math.min(...ys);
  const width = 370 * scale + 24 + cardWidth;
  const points = ids.map((
    id,
    at,
  ): [string, Point] => [id, {
    x: Math.round(width / 2 + Math.sin(angles[at]!) * 185 * scale),
    y: Math.round(ys[at]! - top + 50),
  }]);
  return { points: new Map(points), size: [width, Math.max(...ys) - top + 112] };
}

/**
 * The position of a message that has travelled the fraction `part` of its path. The path curves around the button that
 * cuts or heals the link, so that both the message and the button can be clicked.
 */
function onArc(from: Point, to: Point, part: number): Point {
  const { x, y } = between(from, to, 0.12 + 0.76 * part);
  const aside = 21 * Math.sin(Math.PI * part) / Math.hypot(to.x - from.x, to.y - from.y);
  return { x: x - aside * (to.y - from.y), y: y + aside * (to.x - from.x) };
}

function between(from: Point, to: Point, part: number): Point {
  return { x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part };
}
