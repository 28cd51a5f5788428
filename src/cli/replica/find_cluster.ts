/** Asks a running cluster for its configuration, before the replica starts. @module */
import { type Agreed, isWithout } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { Chosen } from "../../consensus/register.ts";
import { MemberClient } from "../../host/member_client.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { ConfigStatus } from "../../protocol/reply.ts";
import { LOCK_FILE } from "../../storage/identity.ts";
import { OLD } from "./set_aside.ts";

/** Delay between requests to a cluster that does not know the replica yet. */
const ASK_INTERVAL_MS = 500;

/** Timeout for a configuration request to another member before the replica starts. */
const JOIN_MS = 1000;

/** Approximate time limit for a replica that is not yet a member to wait for `member add`. */
const ADDED_WITHIN_MS = 10_000;

/** An agreed configuration and its number. */
export type Known = Chosen<Agreed>;

/**
 * Asks the members listed in the cluster file for the newest configuration that contains this replica,
 * ignoring the initial configuration. If this replica does not seem to be a member, waits a limited time for
 * `member add`, and returns `left out` if the replica is not added. Returns undefined if no member answers,
 * or if the file lists this replica and the configuration has never changed.
 */
export async function findCluster(
  id: ReplicaId,
  file: ClusterConfig,
  onWait: (forMs: number) => void,
): Promise<Known | "left out" | undefined> {
  const members = new MemberClient(file);
  const others = file.members.filter((member) => member.id !== id);
  const isMember = others.length < file.members.length;
  const endMs = performance.now() + ADDED_WITHIN_MS;
  let newest: Known | undefined;
  let isLeftOut = false;
  for (let isFirst = true;; isFirst = false) {
    const replies = await Promise.all(
      others.map((other) => members.ask(other.id, { op: "config" }, JOIN_MS)),
    );
    const known = replies.flatMap((reply) =>
      reply.ok && reply.value.kind === "config" ? [knownIn(reply.value.config)] : []
    );
    for (const each of known) {
      if (each.number > (newest?.number ?? 0) && !isWithout(each.value, id)) newest = each;
    }
    // If no member answers, the members may be restarting, and their last answers still count.
    if (known.length > 0) {
      isLeftOut = newest === undefined && known.some(({ number }) => number > 0 || !isMember);
    }
    if (!isLeftOut || performance.now() > endMs) break;
    if (isFirst) onWait(ADDED_WITHIN_MS);
    await new Promise((resolve) => setTimeout(resolve, ASK_INTERVAL_MS));
  }
  members.close();
  return isLeftOut ? "left out" : newest;
}

/** Extracts the agreed configuration from a reply. */
export function knownIn({ number, content, former, step, gone, moved, dropped }: ConfigStatus): Known {
  const value = { content, former, step, gone, moved, dropped };
  return { number, value: JSON.parse(JSON.stringify(value)) };
}

/** Whether a directory exists and contains anything. */
export async function hasFiles(directory: string): Promise<boolean> {
  try {
    for await (const { name } of Deno.readDir(directory)) {
      if (name !== LOCK_FILE && name !== "lost+found" && !name.startsWith(OLD)) return true;
    }
  } catch {
    // The directory does not exist or cannot be read. A read error is reported during startup.
  }
  return false;
}
