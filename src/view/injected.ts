/**
 * Reconstructs the `fault` commands that the user has run from the faults that each replica reports, and decides
 * which broken or slow links they explain.
 * @module
 */
import { listed } from "../base/counted.ts";
import { spanText } from "../base/span_text.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import { faultText, type FaultView } from "./faults.ts";
import { endsOf, joins, type Link, linksText, sorted } from "./links.ts";

export const HEAL_ADVICE = "a fault is active; quartet client fault heal ends it";

export const HEALED_ADVICE = "an injected fault has just ended; wait a few seconds";

/** Faults on different replicas can come from one command if their remaining times differ by at most this much. */
const SAME_COMMAND_MS = 500;

/** A delay or a message loss of at least this size may keep a link down for as long as the fault lasts. */
const CUTTING = { delayMs: 500, percent: 50 };

/** A message loss below `CUTTING.percent` explains a link only if the link has been down for less than this time. */
const INTERRUPTION_MS = 5000;

const OTHER_END = { both: "both", to: "from", from: "to" } as const;

type Part = ActiveFault & { readonly id: string };

/** The result of one `fault` command. */
export interface Injected {
  /** Of the faults that the command has set on the replicas, the one that ends last. */
  readonly fault: ActiveFault;
  readonly replicas: readonly string[];
  /** Empty unless the fault is a cut. */
  readonly links: readonly Link[];
}

/** Groups the replicas' faults by the command that injected them. The fault that ends last comes first. */
export function injectedIn(views: readonly FaultView[]): Injected[] {
  const all = views.flatMap(({ id, faults = [] }) => faults.map((fault): Part => ({ ...fault, id })));
  const left = new Set(all.toSorted((a, b) => b.left_ms - a.left_ms));
  const found: Injected[] = [];
  for (const first of left) {
    const parts = [first];
    left.delete(first);
    // Collect the faults of one command. The loop also visits the faults that it appends to `parts`, and so finds those
    // that match `first` only through another fault.
    for (const part of parts) {
      for (const other of left) {
        if (parts.some(({ id }) => id === other.id) || !isSameCommand(part, other, all)) continue;
        parts.push(other);
        left.delete(other);
      }
    }
    const links = parts.flatMap(cutLinksOf);
    const replicas = links.length > 0 ? endsOf(links) : sorted(parts.map(({ id }) => id));
    found.push({ fault: first, replicas, links });
  }
  return found;
}

function isSameCommand(a: Part, b: Part, all: readonly Part[]): boolean {
  const isSimultaneous = Math.abs(a.left_ms - b.left_ms) <= SAME_COMMAND_MS;
  if (a.kind !== "cut" || b.kind !== "cut") return isSimultaneous && faultText(a) === faultText(b);
  // If `a` and `b` cut their replicas off from each other, they normally come from one command. Allow their remaining
  // times to differ, because one status may have arrived late. But if both also cut off the same third replica, they
  // may come from two `isolate` commands, one for each replica. In that case the remaining times must match.
  if (areEndsOfCut(a, b)) return isSimultaneous || !a.peers.some((id) => b.peers.includes(id));
  // Two replicas on the same side of a cut are normally grouped through a peer on the other side. Group them
  // directly if such a peer reports no cut, because it is down or was restarted.
  const hasForgotten = (id: string): boolean => !all.some((end) => end.id === id && areEndsOfCut(a, end));
  return isSimultaneous && a.way === b.way && a.peers.join() === b.peers.join() && a.peers.some(hasForgotten);
}

function areEndsOfCut(a: Part, b: Part): boolean {
  return a.kind === "cut" && b.kind === "cut" && b.way === OTHER_END[a.way] &&
    a.peers.includes(b.id) && b.peers.includes(a.id);
}

function cutLinksOf(part: Part): Link[] {
  if (part.kind !== "cut") return [];
  return part.peers.map((id) => part.way === "from" ? { from: id, to: part.id } : { from: part.id, to: id });
}

/** Such as `r2 is paused by an injected fault, for another 20.0 s`. */
export function injectedText(injected: Injected): string {
  return `${harmOf(injected)} by an injected fault, for another ${spanText(injected.fault.left_ms)}`;
}

function harmOf({ fault, replicas, links }: Injected): string {
  const ids = listed(replicas);
  const are = replicas.length === 1 ? "is" : "are";
  const named = (end: "from" | "to"): string => listed(sorted([...new Set(links.map((link) => link[end]))]));
  switch (fault.kind) {
    case "cut":
      if (fault.way === "both") return linksText(links, "cut");
      return `messages from ${named("from")} to ${named("to")} are dropped`;
    case "delay":
      return `messages to and from ${ids} are delayed ${fault.delay_ms} ms`;
    case "drop":
      return `${fault.percent} % of the messages to and from ${ids} are dropped`;
    case "pause":
      return `${ids} ${are} paused`;
    case "skew":
      return `the ${replicas.length === 1 ? "clock" : "clocks"} of ${ids} ${are} set ${
        spanText(Math.abs(fault.skew_ms))
      } ${fault.skew_ms > 0 ? "ahead" : "back"}`;
    default:
      return `${ids} ${are} disturbed (${faultText(fault)})`;
  }
}

/**
 * Whether the fault explains that a link is down. A one-way cut explains both directions, because it also drops the
 * answers to messages that go the other way.
 */
export function cuts({ fault, replicas, links }: Injected, { from, to, peer }: Link): boolean {
  if (fault.kind === "cut") return links.some((link) => joins(link, from, to));
  if (!replicas.includes(from) && !replicas.includes(to)) return false;
  if (fault.kind === "delay") return fault.delay_ms >= CUTTING.delayMs;
  if (fault.kind !== "drop") return fault.kind === "pause";
  return fault.percent >= CUTTING.percent || (peer?.changed_ms_ago ?? 0) < INTERRUPTION_MS;
}

/** Whether the fault accounts for at least a third of the round trip on a link. */
export function slows({ fault, replicas }: Injected, { from, to, peer }: Link): boolean {
  if (fault.kind !== "delay") return false;
  const addedMs = 2 * fault.delay_ms * replicas.filter((id) => id === from || id === to).length;
  return addedMs > 0 && 3 * addedMs >= (peer?.round_trip_ms ?? 0);
}
