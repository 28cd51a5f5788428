/** The mechanisms of a run, drawn from the stores and statuses of its replicas. @module */
import { utf8ByteString } from "../base/bytes.ts";
import { groupRange } from "../placement/store_keys.ts";
import { entriesOf } from "../placement/store_pages.ts";
import { decodeLogRecord } from "../replica/strong/state/log_record.ts";
import { indexOf, logKey } from "../replica/strong/state/raft_store.ts";
import { SIM_EPOCH_MS } from "../sim/world/sim_clock.ts";
import type { SimReplica } from "../sim/world/sim_replica.ts";
import { wallMsOf } from "../versions/stamp.ts";
import { bytesText } from "../view/machines.ts";
import { type Child, h, type Markup, picture, tint } from "../view/pictures/markup.ts";
import { type DrawnEntry, type DrawnLog, RAFT_NOTE, raftPicture } from "../view/pictures/raft.ts";
import { meter, movePicture, ringPicture } from "../view/pictures/ring.ts";
import { KEYSPACE, type Run } from "./run.ts";

export function mechanisms(run: Run, key: string): Markup {
  const { kind } = run.plan;
  const first = kind === "strong" ? logLegend() : kind === "ring" ? ring(run, key) : versions(run, key);
  return h("div.mechanisms", {}, first, storage(run));
}

function panel(title: string, note: string, ...content: Child[]): Markup {
  return h("section", {}, h("h2", {}, title), ...content, h("p.note", {}, note));
}

/** The entries that write no key. */
const ENTRY_NOTES = new Map([
  ["client", "registers a client, so that a repeated write counts once"],
  ["leader", "begins the term of a leader"],
  ["group", "sets the members"],
]);

export function logs(run: Run): Markup {
  const drawn = raftPicture(KEYSPACE, run.members.map(logOf));
  return h("div.part", {}, h("h2", {}, "Raft's logs"), drawn, h("p.note", {}, RAFT_NOTE));
}

function logLegend(): Markup {
  const notes = Array.from(ENTRY_NOTES, ([text, note]) => `“${text}” ${note}`).join("; ");
  return panel(
    "The entries of the logs",
    `Each entry has its term, such as t1; empty ones were applied and dropped. ${notes}.`,
  );
}

function logOf({ id, groups: [group], engine }: SimReplica): DrawnLog {
  const entries = new Map<number, DrawnEntry>();
  const range = {
    ...groupRange(KEYSPACE, "l"),
    begin: logKey(KEYSPACE, Math.max(0, (group?.last ?? 0) - 100)),
  };
  for (const { key, value } of engine ? entriesOf(engine.reader, range) : []) {
    decodeLogRecord(value).entries.forEach(({ term, command, leader }, at) => {
      const text = command?.op === "write"
        ? command.value ?? "delete"
        : command?.op === "register"
        ? "client"
        : command?.op ?? (leader ? "leader" : "group");
      entries.set(indexOf(key) + at, {
        term,
        text,
        isValue: command?.op === "write" && command.value === text,
      });
    });
  }
  return { id, group, entries };
}

function ring(run: Run, key: string): Markup {
  const keyspace = run.sim.placedIn(KEYSPACE);
  const stored = run.members.map((replica) => [...replica.held(KEYSPACE).keys()].map(utf8ByteString));
  const members = run.members.map(({ id, isUp }, at) => ({
    id,
    stored: isUp ? stored[at]!.map((each) => keyspace.cellOf(each)) : undefined,
  }));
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
    ringPicture(keyspace, members, { name: key, cell: keyspace.cellOf(utf8ByteString(key)) }),
    copies.length > 0 && movePicture(copies),
  );
}

function versions(run: Run, key: string): Markup {
  const hasSiblings = run.plan.kind === "siblings";
  const dot = (origin: string, stamp: number): string =>
    `${origin.split(".")[0]} at ${((wallMsOf(stamp) - SIM_EPOCH_MS - run.originMs) / 1000).toFixed(2)} s`;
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

/** A value, or null for a tombstone. */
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
