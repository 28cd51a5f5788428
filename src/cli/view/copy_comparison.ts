/**
 * Checks whether the copies of a large keyspace are equal: its replicas compare Merkle trees, without
 * repairing anything.
 * @module
 */
import { ask } from "../../client/ask.ts";
import { REPAIR_NAMED_MAX } from "../../protocol/limits.ts";
import type { WireKey } from "../../protocol/request.ts";
import type { Call } from "../text/verb.ts";
import { findPlacement } from "./cluster.ts";

/** Maximum number of keys that a message lists. */
const NAMED_KEYS_MAX = 8;

/** Runs the Merkle tree comparisons for one `wait converged` command. */
export class CopyComparison {
  /** If some replicas cannot compare their copies for this long, the caller has to read the keys instead. */
  timeoutMs = 3000;
  readonly #call: Call;
  /** For each keyspace, the time when comparisons started to fail. */
  readonly #failingMs = new Map<string | undefined, number>();

  constructor(call: Call) {
    this.#call = call;
  }

  /**
   * Returns the reasons why the copies differ or may differ, or an empty list if the copies are equal.
   * Returns undefined if the caller has to read the keys instead: the keyspace is strong or unknown, or
   * comparisons have been failing for `timeoutMs`.
   */
  async missing(keyspace: string | undefined, ids: readonly string[]): Promise<string[] | undefined> {
    const placement = await findPlacement({ ...this.#call, keyspace });
    if (!placement.ok || placement.value.mode === "strong") return undefined;
    const { name } = placement.value;
    const keys = new Set<WireKey>();
    const open: string[] = [];
    let isBusy = false;
    let hasMore = false;
    // Ask every replica, so that each pair is compared in both directions. One direction is not enough: a replica that
    // still has a tombstone may not detect the difference from a peer that has already removed that tombstone.
    for (const id of ids) {
      const request = { op: "repair", keyspace: name, dry_run: true, brief: true } as const;
      const result = await ask(this.#call.caller, id, request);
      if (!result.ok) {
        if (result.failure.code === "overloaded") isBusy = true;
        else open.push(`${id} was not compared (${result.failure.message})`);
      } else {
        for (const peer of result.value.peers.filter((peer) => ids.includes(peer.id))) {
          for (const { key } of peer.keys) keys.add(key);
          hasMore ||= peer.differing > peer.keys.length;
          if (peer.end === "busy") isBusy = true;
          if (peer.end === "failed") {
            open.push(`${id} and ${peer.id} were not compared (${peer.reason ?? ""})`);
          }
        }
      }
    }
    if (open.length === 0) this.#failingMs.delete(keyspace);
    if (keys.size > 0) {
      const label = keyspace === undefined ? undefined : name;
      return [differText(label, [...keys], hasMore ? `more than ${REPAIR_NAMED_MAX}` : `${keys.size}`)];
    }
    if (open.length > 0) return this.#isInTime(keyspace) ? open : undefined;
    return isBusy ? [`copies of ${name} are being repaired`] : [];
  }

  #isInTime(keyspace: string | undefined): boolean {
    const nowMs = performance.now();
    const sinceMs = this.#failingMs.get(keyspace) ?? nowMs;
    this.#failingMs.set(keyspace, sinceMs);
    return nowMs - sinceMs < this.timeoutMs;
  }
}

/** The keys that differ, such as `3 keys of main differ: 1 2 7`. */
export function differText(keyspace: string | undefined, keys: readonly WireKey[], count: string): string {
  const named = keys.slice(0, NAMED_KEYS_MAX).join(" ");
  const of = keyspace === undefined ? "" : ` of ${keyspace}`;
  return `${count} ${count === "1" ? "key" : "keys"}${of} ${count === "1" ? "differs" : "differ"}: ${named}` +
    (keys.length > NAMED_KEYS_MAX ? " …" : "");
}
