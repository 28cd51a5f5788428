/** Bugs in feeds, gaps and floors. @module */
import type { Bug } from "./bug.ts";

const COLLECTING = "replica/tombstones/collecting.ts";
const COPIES = "replica/eventual/local_copies.ts";
const COVERAGE = "replica/sessions/coverage.ts";
const FEED_LOG = "replica/feed/feed_log.ts";
const FLOORS = "replica/feed/floors.ts";
const WRITE_BATCHES = "replica/eventual/write_batches.ts";
const KEPT = "replica/feed/kept_floors.ts";
const POSITIONS = "replica/feed/positions.ts";

/** A test in `tests`, by its file and a part of its name. */
function foundBy(file: string, testName: string): Pick<Bug, "test" | "testName"> {
  return { test: `tests/${file}_test.ts`, testName };
}

/** The bugs, by name. */
export const FEED_BUGS = {
  // Stamps
  /** A write gets a stamp that is not above those of its session. */
  stamp_below_session: {
    changes: [{
      file: "replica/eventual/writes.ts",
      find: "this.#clock.observe(greatestOf(request.causal));",
      put: ";",
    }],
    ...foundBy("replica/sessions/session", "has a greater stamp than its session"),
  },
  /** A new directory gives stamps that its peers have already passed. */
  new_directory_stamps_low: {
    changes: [
      { file: KEPT, find: "this.#clock.observe(this.#lowest);", put: "" },
      { file: COLLECTING, find: "clock.observe(lowest);", put: "" },
    ],
    ...foundBy("sim/tombstones/floors", "a new directory stamps above"),
  },

  // Positions
  /** The clock of an idle writer does not advance for waiting tombstones. */
  idle_feed_stands: {
    changes: [
      { file: FLOORS, find: "clock.observe(limit);", put: "" },
      { file: COLLECTING, find: "clock.observe(lowest);", put: "" },
    ],
    ...foundBy("sim/tombstones/floors", "a member that sees no writes"),
  },
  /** A writer reports a position that its next process may give as a stamp. */
  position_above_ceiling: {
    changes: [{
      file: POSITIONS,
      find: "const latest = clock.latest(queue.now.wallMs);",
      put: "const latest = queue.now.wallMs * 2048;",
    }],
    ...foundBy("replica/feed/positions", "no stamp above the clock"),
  },
  /** A write batch advances its reader before it is on disk. */
  position_before_sync: {
    changes: [{
      file: COPIES,
      find: "let isFull = false;",
      put:
        "let isFull = false;\nif (message.after !== undefined) this.#positions.onStored(entries[0].versions[0].origin, { after: message.after, until: entries.at(-1).versions[0].stamp });",
    }],
    ...foundBy("replica/feed/positions", "only after the sync"),
  },
  /** An acknowledgement does not name the writes that had already lost. */
  superseded_not_reported: {
    changes: [{ file: COPIES, find: "superseded.push({ index, ...firstDot(newRecord) });", put: "" }],
    ...foundBy("replica/eventual/local_copies", "stored in order"),
  },
  /** The acknowledgement of a lost directory still counts. */
  lost_directory_acknowledged: {
    changes: [{ file: WRITE_BATCHES, find: "batch.onLost(id);", put: ";" }],
    ...foundBy("replica/eventual/write", "a disk that was lost afterwards"),
  },

  // Gaps
  /** The log drops a key, and the reader is not told. */
  drop_without_gap: {
    changes: [{ file: FEED_LOG, find: "this.#onGap(id);", put: "" }],
    ...foundBy("sim/tombstones/floors", "a gap stops the floor"),
  },
  /** Without hinted handoff, a missed write batch leaves no gap. */
  miss_without_gap: {
    changes: [{ file: WRITE_BATCHES, find: "this.#positions.onGap(id);", put: ";" }],
    ...foundBy("sim/tombstones/floors", "a gap stops the floor"),
  },
  /** A write that the reader can never store stays in its backlog. */
  refused_write_blocks: {
    changes: [{
      file: "replica/feed/hinted_handoff.ts",
      find: "of sent) this.#feedLog.drop(id, storeKey, logRecord);",
      put: "of sent);",
    }],
    ...foundBy("sim/tombstones/floors", "can never store"),
  },
  /** A record keeps all its keys while one of them is needed. */
  log_never_shortened: {
    changes: [{
      file: FEED_LOG,
      find: "2 * record.neededBytes <= record.storedBytes",
      put: "record.neededBytes === 0",
    }],
    ...foundBy("replica/feed/feed_log", "at most twice the missed keys"),
  },
  /** A restart leaves no gap. */
  restart_without_gap: {
    changes: [{
      file: POSITIONS,
      find: "      this.#openGap(member);\n    }\n    feedLog.load(",
      put: "    }\n    feedLog.load(",
    }],
    ...foundBy("replica/sessions/coverage", "lost a write in a crash"),
  },
  /** A floor follows the positions over the gaps. */
  floor_over_gap: {
    changes: [{ file: FLOORS, find: "positions.reach(id, localFloor)", put: "Infinity" }],
    ...foundBy("sim/tombstones/floors", "a gap stops the floor"),
  },
  /** A writer takes its own write for present before the sync. */
  own_write_complete_unsynced: {
    changes: [{
      file: POSITIONS,
      find: "Math.min(latest, oldestMissing(id) - 1)",
      put: "id === this.#options.selfId ? latest : Math.min(latest, oldestMissing(id) - 1)",
    }],
    ...foundBy("replica/sessions/coverage", "while a local write is being stored"),
  },
  /** A pass with one replica closes a gap. */
  one_pass_closes_gap: {
    changes: [{
      file: FLOORS,
      find: "Math.min(limit, ...sharers.map((id) => this.#compared.get(id) ?? 0))",
      put: "Math.min(limit, Math.max(0, ...this.#compared.values()))",
    }],
    ...foundBy("sim/tombstones/floors", "passes with all other replicas"),
  },
  /** A pass closes a gap although the peer has not reached its end. */
  pass_with_lagging_peer: {
    changes: [{
      file: "replica/repair/pass.ts",
      find: "until: Math.min(this.#closableGaps.until, peerLowest)",
      put: "until: this.#closableGaps.until",
    }],
    ...foundBy("replica/feed/kept_floors", "up to the lower position"),
  },
  /** A pass ends, and may close a gap, before its pages are on disk. */
  pass_ends_before_sync: {
    changes: [{
      file: "replica/repair/pass.ts",
      find: " || this.#storingBytes > 0) return",
      put: ") return",
    }],
    ...foundBy("sim/repair/repairs", "before its pages are on disk"),
  },

  // Floors and tombstones
  /** A floor no longer waits for the feed of a lost directory. */
  ended_feed_forgotten: {
    changes: [{ file: FLOORS, find: "if (localFloor >= lastViewBegan) {", put: "{" }],
    ...foundBy("sim/tombstones/floors", "the end of a lost directory"),
  },
  /** A late write batch of a replaced directory is stored. */
  ended_feed_continues: {
    changes: [{ file: COPIES, find: "peers.hasReplaced(from, epoch)", put: "false" }],
    ...foundBy("sim/tombstones/floors", "hint of a replaced directory"),
  },
  /** The lowest position is reported before it is on disk. */
  lowest_reported_unsynced: {
    changes: [{ file: KEPT, find: "return this.#storedLowest;", put: "return this.#lowest;" }],
    ...foundBy("sim/tombstones/collecting", "is on disk before it is reported"),
  },
  /** A tombstone is removed before the kept floor is on disk. */
  removed_before_floor_kept: {
    changes: [{
      file: KEPT,
      find: "this.#storedFloors.get(keyspace)?.keptFloor",
      put: "this.#floors.get(keyspace)?.keptFloor",
    }],
    ...foundBy("sim/tombstones/floors", "only after the kept floor is on disk"),
  },
  /** A replica removes tombstones up to its own floor. */
  own_floor_is_enough: {
    changes: [{ file: FLOORS, find: "floorIn(report.own, name)", put: "Infinity" }],
    ...foundBy("sim/tombstones/floors", "a gap stops the floor"),
  },
  /** A hint or a repair below the kept floor is stored. */
  late_hint_stored: {
    changes: [{
      file: KEPT,
      find: 'cause === "put" ? this.#lowest : this.of(name).highestKeptFloor',
      put: 'cause === "put" ? this.#lowest : 0',
    }],
    ...foundBy("sim/tombstones/collecting", "an old hint does not bring back"),
  },
  /** A write batch below the lowest position is stored. */
  late_batch_stored: {
    changes: [{
      file: KEPT,
      find: 'cause === "put" ? this.#lowest : this.of(name).highestKeptFloor',
      put: "this.of(name).highestKeptFloor",
    }],
    ...foundBy("sim/tombstones/floors", "a write batch is not"),
  },
  /** An old version from a pass is stored, whatever the floor of its sender was. */
  late_pass_stored: {
    changes: [{ file: KEPT, find: "theirs >= keptFloor;", put: "true;" }],
    ...foundBy("sim/tombstones/collecting", "a message of an old pass"),
  },
  /** A key that one replica has lost is taken for a deleted key. */
  lost_key_not_restored: {
    changes: [{ file: KEPT, find: "theirs >= keptFloor;", put: "false;" }],
    ...foundBy("sim/tombstones/floors", "is restored"),
  },

  // New directories
  /** A new directory continues at the position of the lost one. */
  new_directory_without_gap: {
    changes: [{ file: POSITIONS, find: "member.epoch !== undefined || member.hasAcked", put: "false" }],
    ...foundBy("replica/feed/positions", "a peer with a new directory"),
  },
  /** A new directory does not adopt the kept floors of its peers. */
  floors_not_adopted: {
    changes: [{
      file: KEPT,
      find: "highestKeptFloor > floors.highestKeptFloor && highestKeptFloor <= this.#lowest",
      put: "false",
    }],
    ...foundBy("sim/tombstones/collecting", "a wiped replica refuses old writes"),
  },
  /** A new directory counts once it has the keys of one peer. */
  filled_by_one_peer: {
    changes: [{
      file: "replica/repair/filling.ts",
      find: "this.#sources.every(({ isDone }) => isDone)",
      put: "this.#sources.some(({ isDone }) => isDone)",
    }],
    ...foundBy("replica/repair/filling", "until every other replica has answered"),
  },

  // Reads and sessions
  /** An answer without versions does not carry the kept floor. */
  nothing_without_floor: {
    changes: [{ file: COPIES, find: "value === undefined && floor > 0", put: "false" }],
    ...foundBy("replica/eventual/deleted_reads", "a get finds nothing"),
  },
  /** An answer with a version carries the kept floor, which then hides that version. */
  floor_with_every_answer: {
    changes: [{ file: COPIES, find: "value === undefined && floor > 0", put: "floor > 0" }],
    ...foundBy("replica/eventual/deleted_reads", "was never deleted"),
  },
  /** A session does not take over what the writer of a version had seen. */
  dependencies_forgotten: {
    changes: [{ file: COVERAGE, find: "stamp }), deps);", put: "stamp }), {});" }],
    ...foundBy("replica/sessions/session", "everything that the writer had seen"),
  },
  /** An entry leaves a session when it is below one replica's floor. */
  entry_leaves_early: {
    changes: [{
      file: COVERAGE,
      find: "this.#keptFloors.of(name).commonFloor",
      put: "this.#keptFloors.of(name).localFloor",
    }],
    ...foundBy("sim/tombstones/floors", "a session drops a write"),
  },

  // Ranges, members and upgrades
  /** A keyspace takes a peer's floor from a keyspace with other holders. */
  floor_of_other_keyspace: {
    changes: [{
      file: FLOORS,
      find: "floorIn(report.own, name)",
      put: "Math.max(0, ...Object.values(report.own ?? {}))",
    }],
    ...foundBy("sim/tombstones/floors", "keyspaces that its writer holds"),
  },
  /** A floor follows the writers of only one of the replica's ranges. */
  floor_of_one_range: {
    changes: [{ file: FLOORS, find: "[selfId, ...sharers]", put: "[selfId, ...sharers.slice(0, 1)]" }],
    ...foundBy("sim/tombstones/floors", "whichever range"),
  },
  /** The floors rise without a member that is away. */
  absent_member_skipped: {
    changes: [
      {
        file: FLOORS,
        find: "if (collection?.layout !== this.#view || recovering) return undefined;",
        put:
          "if (!this.#options.isAlive(id)) continue;\nif (collection?.layout !== this.#view || recovering) return undefined;",
      },
      { file: FLOORS, find: "peerIds.every(isAlive)", put: "true" },
      {
        file: FLOORS,
        find: "const { name, keyspace, sharers } = space;",
        put:
          "const { name, keyspace } = space;\nconst sharers = space.sharers.filter(this.#options.isAlive);",
      },
      {
        file: POSITIONS,
        find: "Array.from(this.#members.values(), ({ position }) => position)",
        put: "[this.#members.get(this.#options.selfId).position]",
      },
      { file: FLOORS, find: " && this.heldBackBy(space.name).length === 0", put: "" },
    ],
    ...foundBy("sim/tombstones/collecting", "a replica that lacks it is dead"),
  },
  /** A floor stays valid when the members change. */
  floor_of_former_members: {
    changes: [{ file: KEPT, find: "layout === kept.layout ? kept : NONE", put: "kept" }],
    ...foundBy("replica/sessions/coverage", "a member that was away"),
  },
  /** A member that missed the removal of tombstones counts again. */
  removed_member_counts: {
    changes: [{
      file: COLLECTING,
      find: "(this.#highestKeptFloors.get(name) ?? 0) > keptFloors.lowest",
      put: "false",
    }],
    ...foundBy("sim/tombstones/collecting", "a directory that missed a collection"),
  },
  /** The hints of an earlier version are not delivered. */
  old_hints_ignored: {
    changes: [{ file: FEED_LOG, find: "entriesOf(this.#store, HINT_RANGE)", put: "[]" }],
    ...foundBy("replica/feed/feed_log", "hints of an earlier version"),
  },
} satisfies Readonly<Record<string, Bug>>;
