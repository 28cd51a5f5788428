/** Bugs in the code that changes the members and replication factors of a running cluster. @module */
import type { DrawOptions } from "../../src/sim/scenario/draw_options.ts";
import type { Bug } from "./bug.ts";

/** Keys move between replicas while clients read and write with overlapping quorums. */
const MOVES: DrawOptions = {
  moves: true,
  levels: [["QUORUM"], ["QUORUM"]],
  readRepair: "off",
  hintedHandoff: false,
  antiEntropy: true,
  mode: "eventual",
};

/** Clients delete keys, and tombstones are soon removed. */
const TOMBSTONES: DrawOptions = { hasDeletes: true, graceMs: 200 };

const MOVER = "replica/configuration/mover.ts";
const CONFIGURATION = "replica/configuration/configuration.ts";

/** The planted bugs, by name. */
export const MOVE_BUGS = {
  /** A step of a move ends without a comparison of the old and the new replicas. */
  counted_at_once: {
    changes: [{ file: MOVER, find: "if (other !== undefined) return", put: "if (other === null) return" }],
    test: "tests/sim/changes/mover_test.ts",
    testName: "have compared all copies",
  },
  /** Anti-entropy looks for byte keys in an index that has the cells of the former partitioner. */
  stale_index_read: {
    changes: [{
      file: "replica/merkle/leaves.ts",
      find: "if (!space.hasByteKeys) return yield*",
      put: "if (space.name) return yield*",
    }],
    test: "tests/sim/changes/partitioner_change_test.ts",
    testName: "any two partitioners",
  },
  /** A replica that has deleted its Raft log votes for any candidate when the keyspace returns to it. */
  deleted_log_forgotten: {
    changes: [{
      file: "replica/strong/groups.ts",
      find: "isOutdatedCandidate(this.#core.store, message)",
      put: "false",
    }],
    test: "tests/sim/changes/moves_test.ts",
    testName: "has deleted its log",
  },
  /** A move ends before the former replicas have checked their records. */
  audit_not_awaited: {
    changes: [{ file: MOVER, find: 'if (step === "hand over") this.#tickAudit(awaited);', put: "" }],
    test: "tests/sim/changes/audit_test.ts",
    testName: "when a member leaves",
  },
  /** A former replica offers versions from before a collection that it has missed. */
  outdated_keys_offered: {
    changes: [{ file: "replica/repair/offers.ts", find: "stamp > missed", put: "stamp > 0 * missed" }],
    test: "tests/sim/changes/audit_test.ts",
    testName: "brings no deleted key back",
  },
  /** The audit counts only the size of its lists, and not the records that they make a peer read. */
  audit_floods_peer: {
    changes: [{
      file: "replica/repair/offers.ts",
      find: "this.#nowMs, page.recordBytes",
      put: "this.#nowMs",
    }],
    test: "tests/sim/limits/large_values_test.ts",
    testName: "The audit of a move",
  },
  /** The audit relies on what a directory has confirmed before it was replaced. */
  audit_outlasts_directory: {
    changes: [{
      file: "replica/configuration/audit.ts",
      find: " && !this.#options.offers.isOutdated",
      put: "",
    }],
    test: "tests/sim/changes/audit_test.ts",
    testName: "a new directory is checked again",
  },
  /** During the joint step, requests need their level only among the former replicas. */
  joint_ignored: {
    changes: [{
      file: "placement/keyspace.ts",
      find: "config.next !== undefined && config.isJoint ?",
      put: "false ?",
    }],
    test: "tests/sim/changes/former_replicas_test.ts",
    testName: "in the joint step",
  },
  /** A step of a move ends although a member is down, or still runs an earlier configuration. */
  absent_not_awaited: {
    changes: [{ file: MOVER, find: "if (!config.isFromEnvironment) return peers.ids();", put: "" }],
    test: "tests/sim/changes/move_steps_test.ts",
    testName: "hands over writes that only it has",
  },
  /** The former replicas of a key delete the key before the new replicas have received all writes to it. */
  deleted_at_once: {
    changes: [{
      file: "replica/configuration/surplus.ts",
      find: "[...keyspacesOf(config).values()].filter(({ name }) => moved.includes(name));",
      put:
        "[...keyspacesOf({ ...config, keyspaces: new Map([...config.keyspaces].map(([name, keyspace]) => [name, { ...keyspace, next: undefined, former: undefined }])) }).values()];",
    }],
    draw: MOVES,
    test: "tests/sim/changes/audit_test.ts",
    testName: "only when its holder really has it",
  },
  /** A replica that restarts with an old file, in which one value was changed, takes all of that file. */
  old_file_counts: {
    changes: [{
      file: "replica/configuration/baseline.ts",
      find: "  if (chosen.value.identity !== undefined) return",
      put: `if (chosen.value.step === undefined) {
    return { ...stored, file: content, vote: { ...vote, chosen: { ...chosen, value: { ...chosen.value, content } } } };
  }
  if (chosen.value.identity !== undefined) return`,
    }],
    draw: MOVES,
    judge: "simulator",
    test: "tests/replica/configuration/stored_test.ts",
    testName: "undoes no agreed change",
  },
  /** A keyspace that is created during a move begins on the new members, and takes no part in the move. */
  created_not_moved: {
    changes: [{
      file: "placement/changes.ts",
      find: "if (created.length === 0) return former;",
      put: "return former;",
    }],
    draw: MOVES,
    test: "tests/placement/changes_test.ts",
    testName: "created with a move",
  },
  /** A new directory votes on the configuration as if it remembered the votes of the lost one. */
  new_disk_votes: {
    changes: [{
      file: "replica/configuration/configuration_start.ts",
      find: "value: { content } }, abstains: true },",
      put: "value: { content } } },",
    }],
    draw: { ...MOVES, faults: ["wipe"] },
    judge: "simulator",
    test: "tests/replica/configuration/votes_test.ts",
    testName: "a wiped voter still abstains",
  },
  /** Without a file, a member that was removed while it was silent never hands over its writes. */
  absent_writes_vanish: {
    changes: [{ file: CONFIGURATION, find: "return Object.hasOwn(absent, id) &&", put: "return false &&" }],
    draw: { moves: true, withoutFile: true, hintedHandoff: false, faults: ["partition"] },
    judge: "kept_writes",
    test: "tests/replica/configuration/configuration_test.ts",
    testName: "while it may hand over its keys",
  },
  /** Without a file, the halves of a cluster give their changes the same numbers, and never join again. */
  halves_stay_apart: {
    changes: [{
      file: "placement/changes.ts",
      find: "Math.max(after + BRANCH_NUMBERS * (membersOf(value).indexOf(by) + 2), Math.floor(wallMs));",
      put: "after + 1;",
    }],
    draw: { moves: true, withoutFile: true, faults: ["partition"] },
    test: "tests/placement/changes_test.ts",
    testName: "that no other branch has",
  },
  /** Without a file, a server that has data is taken for an empty one. */
  data_taken_for_empty: {
    changes: [{ file: "start/live_members.ts", find: " || held.value.entries.length > 0", put: "" }],
    test: "tests/start/live_members_test.ts",
    testName: "does not call itself empty",
  },
  /**
   * A new replica of a key rejects old versions of the key, although the replica does not have these versions
   * yet.
   */
  former_floor_kept: {
    changes: [{
      file: "replica/feed/kept_floors.ts",
      find: `const keptFloor = isSame ? kept.keptFloor : 0;`,
      put: `const keptFloor = kept.keptFloor;`,
    }],
    draw: { ...MOVES, ...TOMBSTONES },
    test: "tests/replica/feed/kept_floors_test.ts",
    testName: "a floor from an earlier configuration",
  },
  /** Data that was copied for a move is not deleted when the move is cancelled. */
  cancelled_copies_stay: {
    changes: [{
      file: "placement/changes.ts",
      find: `if (step === undefined && !moves && purge.length === 0) {`,
      put: `if (!moves && purge.length === 0) {`,
    }],
    draw: MOVES,
    test: "tests/placement/changes_test.ts",
    testName: "The copies of a cancelled move",
  },
  /** Former replicas of a strong keyspace stop while the Raft group still needs their votes. */
  group_left_early: {
    changes: [{
      file: MOVER,
      find: `if (former !== undefined) return`,
      put: `if (former === null) return`,
    }],
    draw: { moves: true, mode: "strong" },
    test: "tests/sim/changes/mover_test.ts",
    testName: "until no replica knows a former member",
  },
  /**
   * The new replicas of a key count towards consistency levels during the step `copy`, in place of the former
   * replicas.
   */
  former_stop_counting: {
    changes: [{
      file: "config/agreed.ts",
      find: `from !== undefined && step === "copy" ? [from, to]`,
      put: `from === null ? [from, to]`,
    }],
    test: "tests/sim/changes/move_steps_test.ts",
  },
  /** A member that was declared permanently lost still takes part in a move. */
  gone_still_counts: {
    changes: [{
      file: "placement/changes.ts",
      find: "...(gone.length > 0 && { gone }),",
      put: "",
    }],
    test: "tests/placement/changes_test.ts",
    testName: "stays forgotten",
  },
  /** The only member grows although its cluster file lists no other. */
  lone_file_grows: {
    changes: [{
      file: "replica/configuration/initiator.ts",
      find: "readListing === undefined || !this.#getsFirstPeer(next)",
      put: "true",
    }],
    test: "tests/replica/configuration/lone_file_test.ts",
    testName: "refuses to grow",
  },
  /** A copy from the time when a replica was alone takes its cluster for another one. */
  old_copy_stays_alone: {
    changes: [{ file: "replica/directory/belonging.ts", find: 'knew === "this directory"', put: "false" }],
    test: "tests/replica/directory/belonging_test.ts",
    testName: "knows this directory",
  },
  /** Nobody completes a change whose proposer has died. */
  accepted_change_forgotten: {
    changes: [{
      file: "replica/configuration/proposals.ts",
      find: "this.add(accepted.value, () => {});",
      put: "",
    }],
    test: "tests/replica/configuration/votes_test.ts",
    testName: "only its dead proposer",
  },
  /** A replica sends its vote on a change before the vote is on disk. */
  voted_before_disk: {
    changes: [{
      file: "replica/configuration/voter.ts",
      find: "if (!this.#isChanged && !this.#isWriting) return",
      put: "return",
    }],
    test: "tests/replica/configuration/votes_test.ts",
    testName: "on disk before it is answered",
  },
  /** Replicas with different configurations accept each other. */
  any_configuration_accepted: {
    changes: [{ file: "transport/handshake.ts", find: `if (here === there) continue;`, put: `continue;` }],
    test: "tests/transport/handshake_test.ts",
  },
  /** The check that tombstones are safe to remove combines reports from different steps of a move. */
  proof_of_two_steps: {
    changes: [{
      file: "replica/tombstones/collected_space.ts",
      find: `on === undefined && also === undefined ? "" : JSON.stringify({ on, also })`,
      put: `on === null ? "" : JSON.stringify({ also: also === null })`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** Tombstones are removed although a member still has keys to hand over. */
  foreign_keys_ignored: {
    changes: [{
      file: "replica/feed/floors.ts",
      find: `this.#foreign = this.#options.collectedKeyspaces.filter((space) => space.hasForeignKeys())`,
      put: `this.#foreign = this.#options.collectedKeyspaces.filter(() => false)`,
    }],
    test: "tests/sim/tombstones/collecting_test.ts",
    testName: "no longer owns them",
  },
  /**
   * An anti-entropy comparison with a member is still trusted after the member has lost its data directory.
   */
  lost_directory_compared: {
    changes: [{
      file: "replica/feed/floors.ts",
      find: `if (view !== this.#view) return`,
      put: `if (false) return`,
    }],
    test: "tests/sim/tombstones/floors_test.ts",
    testName: "a pass from before a member got a new directory",
  },
} as const satisfies Record<string, Bug>;
