/** Parses the flags of `workload`. @module */
import { parseSpan } from "../../base/span_text.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { EVENTUAL_LEVELS, type Level, requiredCount } from "../../protocol/level.ts";
import { type Arguments, type Flags, UsageError } from "../text/arguments.ts";
import { levelFlag } from "../verbs/data/keys.ts";

/** The number of keys in a keyspace with byte keys. */
const BYTE_KEYS_MAX = 256;

/** The parsed flags. */
export interface WorkloadPlan {
  readonly history: string;
  readonly seconds: number;
  readonly clients: number;
  /** Gets per thousand operations. */
  readonly getPerMille: number;
  readonly keys: number;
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
export const WORKLOAD_FLAGS: Flags = {
  history: { value: "FILE", help: "write the history to this file, overwriting it" },
  seconds: { value: "SECONDS", help: "duration of the workload, in seconds or such as 1h30m; default 60" },
  clients: { value: "N", help: "number of clients, each with one request at a time; default 8" },
  mix: { value: "SHARE", help: "share of gets, from 0 to 1; default 0.5; a tenth of the rest are deletes" },
  keys: { value: "N", help: "number of keys; default 16" },
  rate: { value: "N", help: "operations per second across all clients; default 200" },
  "write-level": {
    value: "LEVEL",
    help: "level of puts and deletes; default QUORUM, or LINEARIZABLE in strong keyspaces",
  },
  "read-level": { value: "LEVEL", help: "level of gets; same default as --write-level" },
  sessions: { help: "each client uses one session on all replicas" },
  seed: { value: "N", help: "repeat the requests of an earlier run; default random, printed at the end" },
  "no-final": { help: "skip the final reads and the comparison of the copies" },
};

/** Parses the flags. Throws `UsageError`. */
export function parseWorkload(flags: Arguments["flags"]): WorkloadPlan {
  const history = flags.get("history");
  if (history === undefined) {
    throw new UsageError("workload needs a file for the history: --history FILE");
  }
  return {
    history,
    seconds: numberOf(flags, "seconds", { fallback: 60, min: 0.1, max: 86_400 }),
    clients: integerOf(flags, "clients", { fallback: 8, min: 1, max: 100 }),
    getPerMille: Math.round(numberOf(flags, "mix", { fallback: 0.5, min: 0, max: 1 }) * 1000),
    keys: integerOf(flags, "keys", { fallback: 16, min: 1, max: 10_000 }),
    rate: integerOf(flags, "rate", { fallback: 200, min: 1, max: 10_000 }),
    writeLevel: levelFlag(flags, "write-level"),
    readLevel: levelFlag(flags, "read-level"),
    seed: flags.has("seed")
      ? integerOf(flags, "seed", { fallback: 0, min: 0, max: 999_999_999_999_999 })
      : undefined,
    isCompared: !flags.has("no-final"),
    hasSessions: flags.has("sessions"),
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

interface Range {
  readonly fallback: number;
  readonly min: number;
  readonly max: number;
}

function integerOf(flags: Arguments["flags"], flag: string, range: Range): number {
  const number = numberOf(flags, flag, range);
  if (Number.isInteger(number)) return number;
  throw new UsageError(`--${flag} ${flags.get(flag)}: not an integer; allowed: ${range.min} to ${range.max}`);
}

function numberOf(flags: Arguments["flags"], flag: string, { fallback, min, max }: Range): number {
  const text = flags.get(flag);
  if (text === undefined) return fallback;
  const spanMs = flag === "seconds" ? parseSpan(text) : undefined;
  const number = /^\d+(\.\d+)?$/.test(text) ? Number(text) : (spanMs ?? NaN) / 1000;
  if (number >= min && number <= max) return number;
  throw new UsageError(`--${flag} ${text}: not a number from ${min} to ${max}`);
}
