/** Bugs in the code that changes the members and replication factors of a running cluster. @module */
import type { DrawOptions } from "../../src/sim/scenario/draw.ts";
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

/** The planted bugs, by name. */
export const MOVE_BUGS = {
  /** The new replicas of a key count towards consistency levels before copying the key. */
  counted_at_once: {
    seed: 233,
    changes: [{
      file: "placement/layout.ts",
      find: `fetches = "first";\n      needed.add(from);`,
      put: `fetches = "nothing";`,
    }, {
      file: "placement/changes.ts",
      find: `if (apart !== undefined) return`,
      put: `if (apart === null) return`,
    }],
    draw: MOVES,
  },
  /** The former replicas of a key delete the key before the new replicas have received all writes to it. */
  deleted_at_once: {
    seed: 114,
    changes: [{
      file: "replica/repair/repairs.ts",
      find: "keyspaces: [...keyspacesOf(core.config).values()].filter(({ name }) => moved.includes(name)),",
      put:
        "keyspaces: [...keyspacesOf({ ...core.config, keyspaces: new Map([...core.config.keyspaces].map(([name, keyspace]) => [name, { ...keyspace, also: undefined }])) }).values()],",
    }],
    draw: MOVES,
  },
  /**
   * A new replica of a key rejects old versions of the key, although the replica does not have these versions
   * yet.
   */
  former_floor_kept: {
    seed: 27,
    changes: [{
      file: "replica/feed/kept_floors.ts",
      find: `const floor = isSame ? kept.floor : 0;`,
      put: `const floor = kept.floor;`,
    }],
    draw: { ...MOVES, ...TOMBSTONES },
  },
  /** Data that was copied for a move is not deleted when the move is cancelled. */
  cancelled_copies_stay: {
    seed: 13,
    changes: [{
      file: "placement/changes.ts",
      find: `if (step === undefined && move === "none") {`,
      put: `if (move === "none") {`,
    }],
    draw: MOVES,
  },
  /** Former replicas of a strong keyspace stop while the Raft group still needs their votes. */
  group_left_early: {
    seed: 139,
    changes: [{
      file: "placement/changes.ts",
      find: `if (former !== undefined) return`,
      put: `if (former === null) return`,
    }],
    draw: { moves: true, mode: "strong" },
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
    test: "tests/placement/moves_test.ts",
  },
  /** Reads count only the new replicas of a key while the former ones hand over their writes. */
  former_not_asked: {
    changes: [{
      file: "placement/keyspace.ts",
      find: `also !== undefined && config.isHandedOver ? placementOf(also) : undefined`,
      put: `undefined`,
    }],
    test: "tests/placement/former_replicas_test.ts",
  },
  /** A step of a move ends before each replica has compared its data with every other replica. */
  compared_with_some: {
    changes: [{
      file: "placement/changes.ts",
      find: `peer.compared !== "none" && peer.agreed_ms_ago === undefined`,
      put: `peer.id === ids[0] && peer.compared !== "none" && peer.agreed_ms_ago === undefined`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A step of a move ends when the new replica has compared its data, before the other replicas have. */
  only_newest_compares: {
    changes: [{
      file: "placement/changes.ts",
      find: `if (apart !== undefined) return`,
      put: `if (apart !== undefined && id === ids.at(-1)) return`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A move ends without the writes of a removed member that is cut off. */
  leaver_not_awaited: {
    changes: [{
      file: "config/agreed.ts",
      find: `step === "copy" || !gone.includes(id)`,
      put: `step === "copy" && id !== ""`,
    }],
    test: "tests/placement/moves_test.ts",
  },
  /** The replica of the next configuration starts before the writes of the previous one are stored. */
  writes_overtaken: {
    changes: [{
      file: "storage/engine.ts",
      find: `await this.#running;\n    this.#entries.endSnapshots();`,
      put: `this.#entries.endSnapshots();`,
    }],
    test: "tests/storage/engine_test.ts",
  },
  /** A step of a move ends although a replica still runs with an earlier configuration. */
  earlier_step_is_enough: {
    changes: [{
      file: "placement/changes.ts",
      find: `const missing = ids.find((id) => !statuses.has(id));`,
      put: `const missing = ids.find(() => statuses.size === 0);`,
    }, {
      file: "placement/changes.ts",
      find: `const status = statuses.get(id)!;`,
      put: `const status = statuses.get(id);\n    if (status === undefined) continue;`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A member that was declared permanently lost still takes part in a move after the `copy` step. */
  gone_still_counts: {
    changes: [{
      file: "config/agreed.ts",
      find: `step === "copy" || !gone.includes(id)`,
      put: `step !== undefined || !gone.includes(id)`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A replica sends its vote on a configuration change before the vote is on disk. */
  voted_before_disk: {
    changes: [{
      file: "cli/replica/agreed_configuration.ts",
      find: `if (!await this.#store(state)) return`,
      put: `void this.#store(state);\n      if (state === before) return`,
    }],
    test: "tests/cli/replica/agreed_configuration_test.ts",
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
      find: `this.#foreign = this.#options.spaces.filter((space) => space.hasForeignKeys())`,
      put: `this.#foreign = this.#options.spaces.filter(() => false)`,
    }],
    test: "tests/replica/tombstones/collecting_test.ts",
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
    test: "tests/replica/feed/floors_test.ts",
    testName: "a pass from before a member got a new directory",
  },
} as const satisfies Record<string, Bug>;
