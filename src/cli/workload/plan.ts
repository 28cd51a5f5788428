/** Parses the flags of `workload`. @module */
import { parseSpan } from "../../base/span_text.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { EVENTUAL_LEVELS, type Level, requiredCount } from "../../protocol/level.ts";
import { UsageError } from "../text/arguments.ts";
import type { FlagRules, FlagValues, TypedFlag } from "../text/syntax.ts";
import { levelFlag } from "../verbs/data/keys.ts";

/** The number of keys in a keyspace with byte keys. */
export const BYTE_KEYS_MAX = 256;

const KEYS_MAX = 10_000;

/** The parsed flags. */
export interface WorkloadPlan {
  readonly history: string;
  readonly seconds: number;
  readonly clients: number;
  /** Gets per thousand operations. */
  readonly getPerMille: number;
  /** The number of keys. */
  readonly keys: number;
  /** The lowest key, if `--keys` gives a range of integer keys for another store. */
  readonly firstKey?: number;
  /** Target operations per second across all clients. The actual rate is lower if answers are slow. */
  readonly rate: number;
  /** Level of writes. The default is QUORUM, or LINEARIZABLE in a strong keyspace. */
  readonly writeLevel?: Level;
  readonly readLevel?: Level;
  /** Seed of the requests; random if absent. */
  readonly seed?: number;
  readonly isCompared: boolean;
  /** Whether each client uses a session. */
  readonly hasSessions: boolean;
}

/** Flags of `workload`. */
export const WORKLOAD_FLAGS = {
  history: { value: "FILE", help: "write the history to this file, overwriting it" },
  seconds: {
    value: "SECONDS",
    help: "duration of the workload, in seconds or such as 1h30m; default 60",
    parse: numberIn([0.1, 86_400]),
  },
  clients: integerFlag("number of clients, each with one request at a time; default 8", [1, 100]),
  mix: {
    value: "SHARE",
    help: "share of gets, from 0 to 1; default 0.5; a tenth of the rest are deletes",
    parse: numberIn([0, 1]),
  },
  keys: {
    value: "N",
    help: "number of keys; default 16; with --servers also a range of integer keys, such as 0-255",
    parse: parseKeys,
  },
  rate: integerFlag("operations per second across all clients; default 200", [1, 10_000]),
  "write-level": levelFlag("level of puts and deletes; default QUORUM, or LINEARIZABLE in strong keyspaces"),
  "read-level": levelFlag("level of gets; same default as --write-level"),
  sessions: { help: "each client uses one session on all replicas" },
  seed: integerFlag("repeat the requests of an earlier run; default random, printed at the end", [
    0,
    999_999_999_999_999,
  ]),
  "no-final": { help: "skip the final reads and the comparison of the copies" },
} satisfies FlagRules;

/** Builds the plan from the flags, with defaults for those that are absent. Throws `UsageError`. */
export function parseWorkload(flags: Partial<FlagValues<typeof WORKLOAD_FLAGS>>): WorkloadPlan {
  const { history } = flags;
  if (history === undefined) {
    throw new UsageError("workload needs a file for the history: --history FILE");
  }
  return {
    history,
    seconds: flags.seconds ?? 60,
    clients: flags.clients ?? 8,
    getPerMille: Math.round((flags.mix ?? 0.5) * 1000),
    ...(flags.keys ?? { keys: 16 }),
    rate: flags.rate ?? 200,
    writeLevel: flags["write-level"],
    readLevel: flags["read-level"],
    seed: flags.seed,
    isCompared: !flags["no-final"],
    hasSessions: flags.sessions ?? false,
  };
}

/** The workload's keyspace. Throws `UsageError` if the keyspace is unknown or does not support the plan. */
export function keyspaceOf(
  plan: WorkloadPlan,
  config: ClusterConfig,
  name: string = config.defaultKeyspace,
): KeyspaceConfig {
  const keyspace = config.keyspaces.get(name);
  if (keyspace === undefined) {
    const known = [...config.keyspaces.keys()].join(" ");
    throw new UsageError(`--keyspace ${name}: unknown keyspace; known: ${known}`);
  }
  if (keyspace.keys === "byte" && plan.keys > BYTE_KEYS_MAX) {
    throw new UsageError(
      `--keys ${plan.keys}: keyspace "${name}" has byte keys; allowed: 1 to ${BYTE_KEYS_MAX}`,
    );
  }
  for (const [flag, level] of [["write-level", plan.writeLevel], ["read-level", plan.readLevel]] as const) {
    if (level === undefined) continue;
    if ((keyspace.mode === "strong") !== (level === "LINEARIZABLE")) {
      throw new UsageError(
        `--${flag} ${level}: not supported by keyspace "${name}"; allowed: ${
          keyspace.mode === "strong" ? "LINEARIZABLE" : EVENTUAL_LEVELS.join(" ")
        }`,
      );
    }
    const required = requiredCount(level, keyspace.replication);
    if (required <= keyspace.replication) continue;
    throw new UsageError(
      `--${flag} ${level} needs ${required} copies; keyspace "${name}" has ${keyspace.replication}`,
    );
  }
  return keyspace;
}

type Range = readonly [min: number, max: number];

function parseKeys(text: string, name: string): Pick<WorkloadPlan, "keys" | "firstKey"> {
  const range = /^(\d{1,15})-(\d{1,15})$/.exec(text);
  if (range === null) return { keys: integerFlag("", [1, KEYS_MAX]).parse(text, name) };
  const firstKey = Number(range[1]);
  const keys = Number(range[2]) - firstKey + 1;
  if (keys >= 1 && keys <= KEYS_MAX) return { keys, firstKey };
  throw new UsageError(`--${name} ${text}: a range must ascend, and have at most ${KEYS_MAX} keys`);
}

function integerFlag(help: string, range: Range): TypedFlag<number> {
  const parse = (text: string, name: string): number => {
    const number = numberIn(range)(text, name);
    if (Number.isInteger(number)) return number;
    throw new UsageError(`--${name} ${text}: not an integer; allowed: ${range.join(" to ")}`);
  };
  return { value: "N", help, parse };
}

function numberIn([min, max]: Range): TypedFlag<number>["parse"] {
  return (text, name) => {
    const spanMs = name === "seconds" ? parseSpan(text) : undefined;
    const number = /^\d+(\.\d+)?$/.test(text) ? Number(text) : (spanMs ?? NaN) / 1000;
    if (number >= min && number <= max) return number;
    throw new UsageError(`--${name} ${text}: not a number from ${min} to ${max}`);
  };
}
