/** The pictures of the dashboard, from the statuses and logs of the members. @module */
import { listed } from "../../base/counted.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { CopyProgress } from "../../placement/move_estimates.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import type { ActiveFault } from "../../protocol/fault.ts";
import type { LogEnd } from "../../protocol/log_end.ts";
import type { Status } from "../../protocol/status.ts";
import { clusterPicture } from "../../view/pictures/cluster.ts";
import { h, type Markup } from "../../view/pictures/markup.ts";
import { RAFT_NOTE, raftPicture } from "../../view/pictures/raft.ts";
import { movePicture, ringPicture } from "../../view/pictures/ring.ts";

/** Maximum number of ring pictures, and of Raft pictures. The tables still list all keyspaces. */
const PICTURES_MAX = 3;

/** The strong keyspaces that get a picture of their logs. */
export function drawnGroups(config: ClusterConfig): Keyspace[] {
  return [...keyspacesOf(config).values()].filter(({ config }) => config.mode === "strong").slice(
    0,
    PICTURES_MAX,
  );
}

export function picturesOf(
  config: ClusterConfig,
  members: readonly {
    readonly id: string;
    readonly status?: Status;
    readonly faults?: readonly ActiveFault[];
    /** By keyspace. */
    readonly logs?: ReadonlyMap<string, LogEnd>;
  }[],
  copies: readonly CopyProgress[],
  { mayCut }: { readonly mayCut: boolean },
): Readonly<Record<"cluster" | "keyspaces", Markup[]>> {
  const active = new Map(members.map(({ id, status, faults = [] }) => [id, status?.faults ?? faults]));
  const cuts = (id: string, peer: string): boolean =>
    active.get(id)!.some((fault) => fault.kind === "cut" && fault.peers.includes(peer));
  const replicas = members.map(({ id, status }) => ({
    id,
    status,
    faults: active.get(id)!.flatMap(({ kind }) => kind === "cut" ? [] : kind),
    // Draw the replica as selectable (if the user may inject faults), but not as selected. The script in the browser
    // marks the replica that the user has selected for the fault buttons.
    isChosen: mayCut ? false : undefined,
  }));
  const all = [...keyspacesOf(config).values()];
  const spread = Map.groupBy(
    all.filter(({ config }) => config.partitioner !== "all"),
    ({ countingName }) => countingName,
  );
  const rings = [...spread.values()].slice(0, PICTURES_MAX).map((same) =>
    panel(
      "ring",
      `The ring of ${listed(same.map(({ name }) => name))}`,
      ringPicture(same[0]!, members),
      "Each track shows the ranges that one replica holds.",
    )
  );
  const groups = drawnGroups(config).map((keyspace) => {
    const drawn = members.filter(({ id }) => keyspace.isHeldBy(id)).map(({ id, status, logs }) => {
      const log = logs?.get(keyspace.name);
      const group = log ?? status?.groups?.find((each) => each.keyspace === keyspace.name);
      return { id, group, isUp: status !== undefined, entries: log?.entries };
    });
    return panel("logs", `The logs of ${keyspace.name}`, raftPicture(keyspace.name, drawn), RAFT_NOTE);
  });
  const cluster = clusterPicture(replicas, {
    isCut: (a, b) => cuts(a, b) || cuts(b, a),
    mayCut,
    namesKeyspaces: true,
  });
  return {
    cluster: copies.length > 0 ? [cluster, movePicture(copies)] : [cluster],
    keyspaces: [...rings, ...groups],
  };
}

function panel(kind: "ring" | "logs", title: string, picture: Markup, note: string): Markup {
  return h("div.part", { "data-kind": kind }, h("h2", {}, title), picture, h("p.note", {}, note));
}
