/**
 * Checks whether the copies of a large keyspace are equal, without reading its keys. The replicas of an eventual
 * keyspace compare Merkle trees, and repair nothing. Those of a strong keyspace report how much of the log they have
 * applied.
 * @module
 */
import { ask } from "../../client/ask.ts";
import { REPAIR_NAMED_MAX } from "../../protocol/limits.ts";
import type { WireKey } from "../../protocol/request.ts";
import type { Call } from "../text/verb.ts";
import { findPlacement } from "./cluster.ts";

/** Maximum number of keys that a message lists. */
export const NAMED_KEYS_MAX = 8;

/** Runs the comparisons for one `wait converged` command. */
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
   * Returns undefined if the caller has to read the keys instead: the keyspace is unknown, its replicas do not
   * report the same log, or comparisons have been failing for `timeoutMs`.
   */
  async missing(keyspace: string | undefined, ids: readonly string[]): Promise<string[] | undefined> {
    const placement = await findPlacement({ ...this.#call, keyspace });
    if (!placement.ok) return undefined;
    const { name, mode } = placement.value;
    if (mode === "strong") return await this.#behindInLog(name, ids);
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

  /**
   * Names the replicas of a strong keyspace that lag. Voters that have applied the same entries of one log have the same
   * values, because a member whose state hash differs loses its vote.
   */
  async #behindInLog(name: string, ids: readonly string[]): Promise<string[] | undefined> {
    const results = await Promise.all(ids.map((id) => ask(this.#call.caller, id, { op: "status" })));
    const members = results.flatMap((result) =>
      result.ok ? result.value.status.groups?.find(({ keyspace }) => keyspace === name) ?? [] : []
    );
    if (members.length < ids.length) return undefined;
    const voters = members.filter(({ voter }) => voter);
    const logs = new Set(voters.map(({ group, generation }) => `${group} ${generation}`));
    if (logs.size !== 1) return undefined;
    const latest = Math.max(...voters.map(({ applied }) => applied));
    return members.flatMap(({ voter, applied }, at) =>
      voter && applied === latest ? [] : [`${ids[at]} has not caught up in ${name}`]
    );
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
