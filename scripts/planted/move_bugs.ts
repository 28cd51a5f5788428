/** Bugs in changes of the members and replication factors of a running cluster. @module */
import type { DrawOptions } from "../../src/sim/scenario/draw.ts";
import type { Bug } from "./bug.ts";

/** Keys move while clients read and write at levels that overlap. */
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
  /** The new replicas of a key count towards consistency levels before they have copied the key. */
  counted_at_once: {
    seed: 62,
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
  /** Former replicas delete their keys before the others have all of their writes. */
  deleted_at_once: {
    seed: 98,
    changes: [{
      file: "replica/repair/repairs.ts",
      find: "keyspaces: [...keyspacesOf(core.config).values()].filter(({ name }) => moved.includes(name)),",
      put:
        "keyspaces: [...keyspacesOf({ ...core.config, keyspaces: new Map([...core.config.keyspaces].map(([name, keyspace]) => [name, { ...keyspace, also: undefined }])) }).values()],",
    }],
    draw: MOVES,
  },
  /** A replica rejects old versions of keys that move to it, although it does not have these versions yet. */
  former_floor_kept: {
    seed: 18,
    changes: [{
      file: "replica/tombstones/promises.ts",
      find: `const floor = isSame ? kept.floor : 0;`,
      put: `const floor = kept.floor;`,
    }],
    draw: { ...MOVES, ...TOMBSTONES },
  },
  /** The copies of a cancelled move are not deleted. */
  cancelled_copies_stay: {
    seed: 13,
    changes: [{
      file: "placement/changes.ts",
      find: `if (step === undefined && move === "none") {`,
      put: `if (move === "none") {`,
    }],
    draw: MOVES,
  },
  /** Former replicas of a strong keyspace stop while its group still needs their votes. */
  group_left_early: {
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
  /** A step ends before each replica has compared its copies with all others. */
  compared_with_some: {
    changes: [{
      file: "placement/changes.ts",
      find: `peer.compared !== "none" && peer.agreed_ms_ago === undefined`,
      put: `peer.id === ids[0] && peer.compared !== "none" && peer.agreed_ms_ago === undefined`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A step ends although a replica still runs with an earlier configuration. */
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
  /** A member that was declared gone still takes part after the copies are made. */
  gone_still_counts: {
    changes: [{
      file: "config/agreed.ts",
      find: `step === "copy" || !gone.includes(id)`,
      put: `step !== undefined || !gone.includes(id)`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** A replica votes on a change before its vote is on disk. */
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
  /** A proof about tombstones uses reports from different steps of a move. */
  proof_of_two_steps: {
    changes: [{
      file: "replica/tombstones/collected_space.ts",
      find: `on === undefined && also === undefined ? "" : JSON.stringify({ on, also })`,
      put: `on === null ? "" : JSON.stringify({ also: also === null })`,
    }],
    test: "tests/placement/changes_test.ts",
  },
  /** Tombstones are removed although a member has keys that it has not handed over. */
  foreign_keys_ignored: {
    changes: [{
      file: "replica/tombstones/proof.ts",
      find: `account.isRecovering || account.foreign.includes(name)`,
      put: `account.isRecovering`,
    }],
    test: "tests/replica/tombstones/proof_test.ts",
  },
  /** A comparison with a member still counts after the member has lost its data directory. */
  lost_directory_compared: {
    changes: [{
      file: "replica/tombstones/proof.ts",
      find: `agreement !== undefined && agreement.epoch === this.#accounts.get(asked)?.epoch`,
      put: `agreement !== undefined`,
    }],
    test: "tests/replica/tombstones/proof_test.ts",
  },
} as const satisfies Record<string, Bug>;
