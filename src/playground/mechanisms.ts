/**
 * Draws the panels that show how the cluster works inside (Raft logs, ring, versions and storage), from the stores and
 * statuses of the replicas.
 * @module
 */
import { type ByteString, utf8ByteString } from "../base/bytes.ts";
import { SIM_EPOCH_MS } from "../sim/world/sim_clock.ts";
import type { SimReplica } from "../sim/world/sim_replica.ts";
import { wallMsOf } from "../versions/stamp.ts";
import { bytesText } from "../view/machines.ts";
import { type Child, h, type Markup, picture, tint } from "../view/pictures/markup.ts";
import { RAFT_NOTE, raftPicture } from "../view/pictures/raft.ts";
import { meter, movePicture, ringPicture } from "../view/pictures/ring.ts";
import { KEYSPACE, type Run } from "./run.ts";

export function mechanisms(run: Run, key: string): Markup {
  return h("div.mechanisms", {}, panelOfKind(run, key), storage(run));
}

/** The panel that explains the kind of cluster in this run. */
function panelOfKind(run: Run, key: string): Child {
  const { kind } = run.plan;
  if (kind === "strong") return logLegend();
  return kind === "ring" ? ring(run, key) : versions(run, key);
}

function panel(title: string, note: string, ...content: Child[]): Markup {
  return h("section", {}, h("h2", {}, title), ...content, h("p.note", {}, note));
}

/** Explains the labels of log entries that do not show a written value. */
const ENTRY_NOTES = new Map([
  ["client", "registers a client, so that a repeated write counts once"],
  ["leader", "begins the term of a leader"],
  ["group", "sets the members"],
  ["gone", "was applied, and then dropped from the log"],
  ["saving", "is not on the disk yet"],
]);

export function logs(run: Run): Markup {
  return h("div.part", {}, h("h2", {}, "Raft's logs"), logsDiagram(run), h("p.note", {}, RAFT_NOTE));
}

export function logsDiagram(run: Run): Markup {
  return raftPicture(
    KEYSPACE,
    run.members.map(({ id, isDown, groups: [group] }) => ({
      id,
      group,
      isUp: !isDown,
      entries: run.entriesOn(id),
    })),
  );
}

function logLegend(): Markup {
  const notes = Array.from(ENTRY_NOTES, ([text, note]) => `“${text}” ${note}`).join("; ");
  return panel(
    "The entries of the logs",
    `Each entry has its term, such as t1. ${notes}.`,
  );
}

function keysOn(replica: SimReplica): ByteString[] {
  return [...replica.held(KEYSPACE).keys()].map(utf8ByteString);
}

export function ringDiagram(run: Run, key: string): Markup {
  const keyspace = run.sim.placedIn(KEYSPACE);
  const members = run.members.map((replica) => ({
    id: replica.id,
    stored: replica.isUp ? keysOn(replica).map((each) => keyspace.cellOf(each)) : undefined,
  }));
  return ringPicture(keyspace, members, { name: key, cell: keyspace.cellOf(utf8ByteString(key)) });
}

function ring(run: Run, key: string): Markup {
  const keyspace = run.sim.placedIn(KEYSPACE);
  const stored = run.members.map(keysOn);
  const copies = run.members.map(({ id }, at) => {
    const gained = [...new Set(stored.flat())].filter((each) => keyspace.isGainedBy(id, each));
    return {
      replica: id,
      keys: gained.length,
      copied_keys: gained.filter((each) => stored[at]!.includes(each)).length,
    };
  }).filter(({ keys }) => keys > 0);
  return panel(
    "The ring",
    "Each track shows the ranges of one replica, and each dot a key on its disk. Add a replica to see keys move.",
    ringDiagram(run, key),
    copies.length > 0 && movePicture(copies),
  );
}

function versions(run: Run, key: string): Markup {
  const hasSiblings = run.plan.kind === "siblings";
  const dot = (origin: string, stamp: number): string => `${origin.split(".")[0]} ${timeOf(stamp, run)}`;
  const rows = run.members.map(({ id, isUp }) =>
    h(
      "li",
      {},
      h("b", {}, id),
      h(
        "div",
        {},
        !isUp && h("span.note", {}, "down"),
        run.versionsOn(id, key).map(({ value, origin, stamp, seen = {} }) =>
          h(
            "p",
            {},
            chip(value ?? null),
            ` by ${dot(origin, stamp)}`,
            hasSiblings &&
              h(
                "span.note",
                {},
                `, clock [${Object.entries(seen).map((entry) => dot(...entry)).join(", ")}]`,
              ),
          )
        ),
      ),
    )
  );
  const note = hasSiblings
    ? "A write replaces the versions that its vector clock includes. The others stay as siblings."
    : "Where copies meet, the later time wins.";
  return panel(`The versions of ${key}`, note, h("ul.versions", {}, rows));
}

/**
 * Formats a stamp as a time since the start of the run. The time can be negative, because the first key is written
 * before the start, and because a replica's clock may be behind.
 */
function timeOf(stamp: number, { originMs }: Run): string {
  const ms = wallMsOf(stamp) - SIM_EPOCH_MS - originMs;
  const seconds = `${(Math.abs(ms) / 1000).toFixed(2)} s`;
  return ms < 0 ? `${seconds} before the start` : `at ${seconds}`;
}

/** Draws a value as a coloured label. `null` stands for a tombstone. */
export function chip(value: string | null): Markup {
  return h(`span.chip.${value === null ? "forward" : tint(value)}`, {}, value ?? "deleted");
}

function storage(run: Run): Markup {
  const rows = run.members.map(({ id, engine }, row) => {
    const size = engine?.size;
    const tables = size?.levels.flatMap(({ tables }, level) => Array<number>(tables).fill(level)) ?? [];
    const width = Math.min(26, 120 / tables.length);
    return h(
      "g.tint0",
      { transform: `translate(0 ${38 + 30 * row})` },
      h("text.start.strong", {}, id),
      h("text.start", { x: 36 }, engine ? bytesText(engine.counters.loggedBytes) : "down"),
      size && meter(100, 70, size.memtableBytes / size.memtableBytesMax),
      tables.map((level, at) =>
        h(
          `g.entry.${tint(level + 1)}`,
          { transform: `translate(${185 + at * width} 0)` },
          h("rect", { y: -10, width: width - 3, height: 20, rx: 4 }),
          h("text.small", { x: width / 2 - 1.5 }, `L${level}`),
        )
      ),
    );
  });
  const head = Object.entries({ log: 36, memtable: 100, SSTables: 185 }).map(([name, x]) =>
    h("text.start.faint", { x, y: 10 }, name)
  );
  return panel(
    "On disk",
    "A write goes to the log and the memtable. A full memtable becomes an SSTable; steady load fills it.",
    picture("storage", [305, 26 + 30 * rows.length], "Log, memtable and SSTables", head, rows),
  );
}
