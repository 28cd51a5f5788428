/** Finds out what a replica with a cluster file starts with. @module */
import { join } from "@std/path";
import { fail, ok, type Result } from "../../base/failure.ts";
import { isWithout } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { configIn, knownIn, MemberClient } from "../../host/member_client.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import {
  CONFIGURATION_FILE,
  type ConfigurationStart,
  decodeStored,
  startOf,
  type StoredConfiguration,
} from "../../replica/configuration/stored.ts";
import type { Known } from "../../replica/messages/configuration.ts";
import { MANIFEST } from "../../storage/manifest.ts";
import { UsageError } from "../text/arguments.ts";

/** Delay between requests to a cluster that does not know the replica yet. */
const ASK_INTERVAL_MS = 500;

/** Timeout for a configuration request to another member before the replica starts. */
const JOIN_MS = 1000;

/** Approximate time limit for a replica that is not yet a member to wait for `member add`. */
const ADDED_WITHIN_MS = 10_000;

/** Why a replica cannot start. With `mayPass`, a later attempt may succeed. */
export interface StartProblem {
  readonly message: string;
  readonly mayPass?: true;
}

/** The stored configuration; undefined if the file is missing or unreadable. Throws `UsageError`. */
export async function readStored(directory: string): Promise<StoredConfiguration | undefined> {
  const path = join(directory, CONFIGURATION_FILE);
  // An unreadable directory is reported later during startup.
  const bytes = await Deno.readFile(path).catch(() => undefined);
  const stored = bytes && decodeStored(bytes);
  if (bytes === undefined || stored !== undefined) return stored;
  throw new UsageError(
    `${path} is damaged; remove it to start with the cluster file, and to learn later changes from the other replicas`,
  );
}

/** Whether a directory has a store. What else lies in it means nothing. */
export function hasStore(directory: string): Promise<boolean> {
  return Deno.stat(join(directory, MANIFEST)).then(() => true, () => false);
}

/**
 * Reads the stored configuration. A new directory asks the members in the file first, because the cluster may have
 * changed since the file was written. `isRebuilt` means that the directory will be new.
 */
export async function findStart(
  { id, file, directory, isRebuilt, onWait }: {
    readonly id: ReplicaId;
    readonly file: ClusterConfig;
    readonly directory: string;
    readonly isRebuilt: boolean;
    /** Called when the replica begins to wait for `member add`. */
    readonly onWait: (forMs: number) => void;
  },
): Promise<Result<ConfigurationStart, StartProblem>> {
  const stored = isRebuilt ? undefined : await readStored(directory);
  const isNew = isRebuilt || !await hasStore(directory);
  const isListed = file.members.some((member) => member.id === id);
  const joined = stored === undefined && (isNew || !isListed)
    ? await findCluster(id, file, onWait)
    : ok(undefined);
  if (!joined.ok) return joined;
  const start = startOf({ id, file, stored, isNew, joined: joined.value });
  return start.ok ? start : fail({ message: start.failure });
}

/**
 * The newest changed configuration with this replica that the members in the file report; undefined if there is none,
 * and the file lists the replica. Otherwise waits a limited time for `member add`.
 */
async function findCluster(
  id: ReplicaId,
  file: ClusterConfig,
  onWait: (forMs: number) => void,
): Promise<Result<Known | undefined, StartProblem>> {
  const members = new MemberClient(file);
  const others = file.members.map((member) => member.id).filter((other) => other !== id);
  const isListed = others.length < file.members.length;
  const endMs = performance.now() + ADDED_WITHIN_MS;
  try {
    for (let isFirst = true;; isFirst = false) {
      const replies = await Promise.all(
        others.map((other) => members.ask(other, { op: "config", whole: true }, JOIN_MS)),
      );
      const known = replies.flatMap((reply) => configIn(reply) ?? []).map(knownIn).sort((a, b) =>
        b.number - a.number
      );
      const [newest] = known;
      if (newest !== undefined && newest.number > 0 && !isWithout(newest.value, id)) return ok(newest);
      // The files of the others may be edited next; the replica is then told when that is agreed.
      if (isListed) return ok(undefined);
      if (newest === undefined) {
        const message =
          `no replica "${id}" in the file (known: ${others.join(" ")}), and none of these answers; ` +
          `if ${id} is being added, start it again when the cluster runs`;
        return fail({ message, mayPass: true });
      }
      if (performance.now() > endMs) {
        const message =
          `the cluster has no replica ${id}; add it with quartet client member add ${id}, and start it again`;
        return fail({ message, mayPass: true });
      }
      if (isFirst) onWait(ADDED_WITHIN_MS);
      await new Promise((resolve) => setTimeout(resolve, ASK_INTERVAL_MS));
    }
  } finally {
    members.close();
  }
}
