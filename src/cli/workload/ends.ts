/**
 * Records the existing versions before a workload. After the workload, reads all keys and compares the
 * copies.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { encodeCompletion, encodeInvocation, encodeSnapshot } from "../../checker/history/encoder.ts";
import {
  compareVersions,
  type FinalState,
  type HeldKey,
  heldKey,
  type HeldVersion,
  type Snapshot,
} from "../../checker/history/history.ts";
import type { Caller } from "../../client/caller.ts";
import { until } from "../../client/clock.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Held } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import { askHoldings, type HoldingsView } from "../view/cluster.ts";
import type { WorkloadClients } from "./clients.ts";
import type { WorkloadCluster } from "./cluster.ts";
import type { ClusterWatch } from "./cluster_watch.ts";
import type { HistoryWriter } from "./history_writer.ts";
import { unreadFailure } from "./keys.ts";

/** The client number under which writes from before the workload are recorded. */
export const CLIENT_BEFORE = 0;

/** The client number under which the final reads are recorded. */
export const CLIENT_AFTER = 1000;

/** Time limit for all replicas to be up and reach each other. */
const HEALTHY_WITHIN_MS = 30_000;

/** Time limits for retrying failed reads, and then for the replicas to converge. */
const READ_WITHIN_MS = 10_000;
const EQUAL_WITHIN_MS = 10_000;

const RETRY_MS = 200;

/** The cluster, the keys and the history of a workload. */
export interface WorkloadEnds {
  readonly caller: Caller;
  readonly history: HistoryWriter;
  readonly watch: ClusterWatch;
  readonly keyspace: string;
  /** Whether the keyspace has mode = "strong". */
  readonly isStrong: boolean;
  readonly keys: readonly WireKey[];
  readonly cluster: WorkloadCluster;
}

/** The result of comparing all copies. */
export type Comparison = "equal" | "different" | "skipped";

/**
 * Records the existing versions as writes that ended before the workload, and returns their number. Fails if
 * a replica does not answer.
 */
export async function recordBefore(ends: WorkloadEnds): Promise<Result<number, Failure>> {
  const { history, watch } = ends;
  const view = await look(ends);
  const failure = unreadFailure(view);
  if (failure !== undefined) return fail(failure);
  const writes = view.keys.flatMap(({ key, held }) => versionsOf(key, held));
  writes.sort(({ version: a }, { version: b }) => compareVersions(a, b));
  const untilMs = history.nowMs();
  writes.forEach(({ key, version, acked }, index) => {
    watch.onStamp(version.wall_ms);
    const operation = {
      client: CLIENT_BEFORE,
      op: version.value === undefined ? "delete" as const : "put" as const,
      key: String(key),
      value: version.value,
      required: 0,
      coordinator: "",
      invokedMs: untilMs * index / writes.length,
      endedMs: untilMs * (index + 0.5) / writes.length,
      outcome: "ok" as const,
      version,
      acked,
    };
    history.write(encodeInvocation(operation) + encodeCompletion(operation));
  });
  return ok(writes.length);
}

/**
 * Waits until all replicas are healthy, reads each key, and waits until the copies are equal. Each step has a
 * time limit. Messages for the user are passed to `note`.
 */
export async function compareAfter(
  ends: WorkloadEnds & { readonly clients: WorkloadClients; readonly note: (text: string) => void },
  leave: AbortSignal,
): Promise<Comparison> {
  const { watch, history, caller, clients, cluster, note } = ends;
  const polling = { clock: caller.clock, everyMs: RETRY_MS, signal: leave };
  const raised = (usualMs: number): number => Math.max(usualMs, caller.timeoutMs);
  const healthyMs = raised(HEALTHY_WITHIN_MS);
  const unhealthy = await until(
    { ...polling, withinMs: healthyMs },
    () => watch.unhealthy(),
    (ids) => ids.length === 0 && !cluster.isMoving,
  );
  if (unhealthy.length > 0) {
    // If some replicas are down, the message names only those. Why: the other replicas may be unhealthy only
    // as a result of that outage.
    const causes = (watch.down.length > 0 ? watch.down : unhealthy).join(" ");
    if (!leave.aborted) {
      note(
        `copies are not compared: ${causes} did not become healthy within ${healthyMs / 1000} s ` +
          "(see status). The history cannot show whether a write was lost",
      );
    }
    return "skipped";
  }
  const untilMs = history.nowMs() + raised(READ_WITHIN_MS);
  for (const key of ends.keys) {
    const level = ends.isStrong ? "LINEARIZABLE" : "ALL";
    const request = { op: "get", keyspace: ends.keyspace, key, level } as const;
    await until(
      { ...polling, withinMs: untilMs - history.nowMs() },
      () => clients.ask(CLIENT_AFTER, caller, request),
      ({ outcome }) => outcome === "ok",
    );
  }
  const isEqual = await until({ ...polling, withinMs: raised(EQUAL_WITHIN_MS) }, async () => {
    const view = await look(ends);
    const atMs = history.nowMs();
    for (const id of view.replicas) {
      if (view.holders!.any.has(id) && !view.failures.has(id)) {
        history.write(encodeSnapshot(snapshotOf(view, id, atMs)));
      }
    }
    return view.failures.size === 0 && view.keys.every((key) => key.isEqual);
  });
  return isEqual ? "equal" : "different";
}

function look({ caller, cluster, keyspace, keys }: WorkloadEnds): Promise<HoldingsView> {
  return askHoldings(caller, cluster.members, keyspace, keys.map(String), cluster.holders);
}

/** The distinct versions of a key, each with the replicas that hold it. */
function versionsOf(
  key: WireKey,
  held: ReadonlyMap<string, Held["versions"]>,
): { key: WireKey; version: Held["versions"][number]; acked: string[] }[] {
  const byName = new Map<string, { key: WireKey; version: Held["versions"][number]; acked: string[] }>();
  for (const [replica, versions] of held) {
    for (const version of versions) {
      const name = `${version.stamp} ${version.origin}`;
      const entry = byName.get(name) ?? { key, version, acked: [] };
      entry.acked.push(replica);
      byName.set(name, entry);
    }
  }
  return [...byName.values()];
}

/** Builds a snapshot of the versions that one replica holds. */
export function snapshotOf({ keys }: HoldingsView, replica: string, atMs: number): Snapshot {
  const state = new Map<string, HeldKey>();
  for (const { key, held } of keys) {
    const [first, ...others] = (held.get(replica) ?? []).map(
      ({ stamp, origin, value = null }): HeldVersion => ({ stamp, origin, value }),
    );
    if (first) state.set(String(key), heldKey([first, ...others]));
  }
  return { replica, atMs, state: state satisfies FinalState };
}
