/**
 * Checks that the settings can meet `staleness_bound_ms`. Within this time after the last fault and the last
 * write all copies must become equal, if at most 20,000 keys differ.
 * @module
 */
import { advised } from "../base/problem.ts";
import type { KeyspaceConfig } from "./keyspace.ts";
import type { ConfigProblem } from "./table.ts";

/** The settings that affect how long copies may differ. */
export interface StalenessSettings {
  readonly redialCapMs: number;
  readonly failureTimeoutMs: number;
  readonly antiEntropyIntervalMs: number;
  readonly antiEntropyKeysPerSecond: number;
  readonly stalenessBoundMs: number;
}

/** Maximum number of differing keys for which the bound is guaranteed. */
const DIFFERING_KEYS_MAX = 20_000;

/** Anti-entropy usually repeats a request after this time without an answer. */
export const ANSWER_TIMEOUT_MS = 1000;

/** A setting, and its contribution to the time until all copies are equal. */
interface Part {
  readonly name: string;
  readonly partMs: number;
  /** The contribution of the setting at its default value. */
  readonly defaultMs: number;
  readonly remedy: "lower" | "raise";
}

/**
 * The contributions to the worst-case convergence time. In the worst case, a dead link is detected only by the failure
 * timeout, reconnecting takes the maximum delay, an anti-entropy comparison has just ended, and one request is lost.
 * The differing keys are then transferred in rounds. In each round, every up-to-date replica updates one other, so the
 * number of up-to-date copies doubles.
 */
function partsOf(settings: StalenessSettings, copies: number): readonly Part[] {
  const rounds = Math.max(1, 32 - Math.clz32(copies - 1));
  const keysMs = (perSecond: number): number => Math.ceil(rounds * DIFFERING_KEYS_MAX * 1000 / perSecond);
  return [
    { name: "redial_cap_ms", partMs: settings.redialCapMs, defaultMs: 1000, remedy: "lower" },
    { name: "failure_timeout_ms", partMs: settings.failureTimeoutMs, defaultMs: 1000, remedy: "lower" },
    {
      name: "anti_entropy_interval_ms",
      partMs: settings.antiEntropyIntervalMs,
      defaultMs: 2000,
      remedy: "lower",
    },
    {
      name: "anti_entropy_keys_per_second",
      partMs: keysMs(settings.antiEntropyKeysPerSecond),
      defaultMs: keysMs(20_000),
      remedy: "raise",
    },
  ];
}

/**
 * Returns a problem if the bound cannot be met. The problem names the setting that adds the most time
 * compared with its default, or `staleness_bound_ms` if no setting adds more time than its default.
 */
export function stalenessProblem(
  settings: StalenessSettings,
  keyspaces: Iterable<KeyspaceConfig>,
): ConfigProblem | undefined {
  const copies = Math.max(
    0,
    ...Array.from(keyspaces, ({ antiEntropy, replication }) => antiEntropy ? replication : 0),
  );
  // The bound applies only to keyspaces with anti-entropy and several copies.
  if (copies < 2) return undefined;
  const parts = partsOf(settings, copies);
  const worstMs = parts.reduce((sum, { partMs }) => sum + partMs, ANSWER_TIMEOUT_MS);
  if (worstMs <= settings.stalenessBoundMs) return undefined;
  const [worst] = [...parts].sort((a, b) => (b.partMs - b.defaultMs) - (a.partMs - a.defaultMs)) as [Part];
  const isBoundLow = worst.partMs <= worst.defaultMs;
  const name = isBoundLow ? "staleness_bound_ms" : worst.name;
  const sum = parts.map((part) => `${part.name} ${part.partMs} ms`).join(", ");
  return {
    path: `settings.${name}`,
    ...advised(
      `staleness_bound_ms = ${settings.stalenessBoundMs} cannot be met: it may take ${worstMs} ms until ` +
        `copies are equal (${sum}, a lost message ${ANSWER_TIMEOUT_MS} ms)`,
      (isBoundLow ? "" : `${worst.remedy} ${worst.name}, or `) +
        `raise staleness_bound_ms to at least ${worstMs}`,
    ),
  };
}
