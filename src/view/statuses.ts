/** The statuses of the members, from which the command line and the dashboard make the same texts. @module */
import type { Result } from "../base/failure.ts";
import { printable } from "../base/printable.ts";
import type { HostAndPort } from "../config/cluster.ts";
import type { Failure } from "../protocol/failure.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import type { Status } from "../protocol/status.ts";

/** The status of one replica, or the failure of the request. */
export interface StatusView {
  readonly replica: HostAndPort & { readonly id: string };
  readonly result: Result<Status, Failure>;
  /** Set if the client's token lacks the right `monitor`, so that the status has no warnings and no numbers. */
  readonly isLimited?: true;
  /** The injected faults of a replica that gave no status. A paused replica still lists them. */
  readonly faults?: readonly ActiveFault[] | undefined;
}

/** The statuses of the replicas that answered. */
export function statusesIn(views: readonly StatusView[]): Status[] {
  return views.flatMap(({ result }) => result.ok ? [result.value] : []);
}

/** Whether a server has answered, but with a version that this client cannot work with. */
export function isUnsupported(result: StatusView["result"]): boolean {
  return !result.ok && result.failure.code === "unsupported_version";
}

/** The state of a replica, such as `ready`, `starting` or `recovering, disk full`. */
export function stateOf(status: Status): string {
  const states: string[] = [];
  if (!status.ready) {
    const isRejected = status.warnings?.some(({ name }) => name === "rejected");
    states.push(isRejected ? "rejected" : "starting");
  }
  if (status.recovering) states.push("recovering");
  if (status.disk_full) states.push("disk full");
  return states.join(", ") || "ready";
}

/** The hints that a replica keeps for each peer, such as `3 for r2, 1 for r4`. */
export function hintsText({ peers }: Status): string {
  const waiting = peers.filter(({ hints }) => hints > 0);
  return waiting.map(({ id, hints }) => `${hints} for ${printable(id)}`).join(", ") || "none";
}

/** Orders the versions of quartet from the earliest release to the latest. */
export function compareVersions(one: string, other: string): number {
  return one.localeCompare(other, "en", { numeric: true });
}
