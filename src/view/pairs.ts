/**
 * Tables with a row for each replica that answered and a column for each member. The cells show whether the
 * replica reaches the member, and when their copies were last equal.
 * @module
 */
import type { PeerStatus } from "../protocol/status.ts";
import { printable } from "../base/printable.ts";
import { statusesIn, type StatusView } from "./statuses.ts";

/** The table of links, the header first; empty if no replica answered or there is only one replica. */
export function linkRows(views: readonly StatusView[]): string[][] {
  return views.length < 2 ? [] : pairRows("sees", views, linkText);
}

/** The table of when each pair was last in sync. Empty until a replica reports equal data or a repair. */
export function agreementRows(views: readonly StatusView[]): string[][] {
  const isCompared = statusesIn(views).some(({ peers }) =>
    peers.some(({ agreed_ms_ago, repair }) => agreed_ms_ago !== undefined || repair !== undefined)
  );
  return isCompared ? pairRows("equal to", views, agreementText) : [];
}

/**
 * The table of round-trip times between the replicas. The last column has the recent duration of a disk sync on
 * each replica. Empty if no time is known.
 */
export function timingRows(views: readonly StatusView[]): string[][] {
  const text = (ms: number | undefined): string => {
    if (ms === undefined) return "?";
    return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
  };
  const syncs = [
    "disk sync",
    ...statusesIn(views).map(({ machine }) => machine?.sync_ms === undefined ? "-" : text(machine.sync_ms)),
  ];
  const rows = pairRows("round trip", views, (peer) => text(peer?.round_trip_ms)).map((
    row,
    at,
  ) => [...row, syncs[at]!]);
  return rows.flat().some((cell) => cell.endsWith(" ms")) ? rows : [];
}

/** The note below the `equal to` table, shown if anti-entropy skips some keyspaces. */
export function agreementNote(views: readonly StatusView[]): string | undefined {
  return statusesIn(views).some(({ peers }) => peers.some(({ compared }) => compared === "some"))
    ? "keyspaces with anti_entropy = false are not compared; inspect --differs compares them"
    : undefined;
}

/** Whether a cell says that the replica cannot reach the member. */
export function isDownCell(text: string): boolean {
  return text.startsWith("DOWN") || text.startsWith("CUT");
}

/** Whether a cell shows a repair in progress. */
export function isRepairCell(text: string): boolean {
  return text.endsWith(" left");
}

/** A duration such as `12s`, `5m`, `3h` or `2d`, short enough that seven replicas fit in 80 columns. */
export function shortDuration(durationMs: number): string {
  const seconds = Math.floor(durationMs / 1000);
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

function pairRows(
  title: string,
  views: readonly StatusView[],
  textOf: (peer: PeerStatus | undefined) => string,
): string[][] {
  const ids = views.map(({ replica }) => replica.id);
  const rows = statusesIn(views).map(({ id, peers }) => [
    printable(id),
    ...ids.map((other) => other === id ? "-" : textOf(peers.find((peer) => peer.id === other))),
  ]);
  return rows.length === 0 ? [] : [[title, ...ids], ...rows];
}

/** The state of a link: `up 3m`, `DOWN 12s`, `CUT 12s` if others reach the peer, or `?` if unknown. */
function linkText(peer: PeerStatus | undefined): string {
  if (peer === undefined) return "?";
  const since = peer.changed_ms_ago === undefined ? "" : ` ${shortDuration(peer.changed_ms_ago)}`;
  return `${linkState(peer)}${since}`;
}

/** The state of the link to a peer in one word. A link is `CUT` if other replicas still reach the peer. */
export function linkState({ alive, reached_by }: Pick<PeerStatus, "alive" | "reached_by">): string {
  if (alive) return "up";
  return reached_by === undefined ? "DOWN" : "CUT";
}

/**
 * Shows when the copies were last equal, such as `2s ago`, and how many keys differed in the last comparison,
 * if any. Shows progress such as `4711 moved, 12 left` during a repair, `-` if no keyspace is compared, and
 * `?` if the copies have not been found equal yet.
 */
function agreementText(peer: PeerStatus | undefined): string {
  if (peer?.repair !== undefined) return `${peer.repair.moved} moved, ${peer.repair.left} left`;
  if (peer?.compared === "none") return "-";
  const since = peer?.agreed_ms_ago === undefined ? "?" : `${shortDuration(peer.agreed_ms_ago)} ago`;
  return peer?.differed ? `${since}, ${peer.differed} differed` : since;
}
