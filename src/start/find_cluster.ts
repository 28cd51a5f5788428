/** Finds the configuration with which a replica starts. @module */
import { advised, type Problem, ProblemError } from "../base/problem.ts";
import { join } from "@std/path";
import { fail, ok, type Result } from "../base/failure.ts";
import type { Caller } from "../client/caller.ts";
import { pause } from "../client/clock.ts";
import { isWithout, memberTables } from "../config/agreed.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { configIn, knownIn } from "../host/member_client.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import { rebuild, type Remedy } from "../protocol/remedy.ts";
import type { Reply } from "../protocol/reply.ts";
import { type ConfigurationStart, startOf } from "../replica/configuration/configuration_start.ts";
import { CONFIGURATION_FILE, isUnjoined, type StoredConfiguration } from "../replica/configuration/stored.ts";
import type { Known } from "../messages/configuration.ts";
import { readConfiguration } from "../replica/configuration_file.ts";
import { MANIFEST } from "../storage/manifest.ts";
import { statusesIn } from "../view/statuses.ts";
import { askStatuses } from "../view/ask_statuses.ts";
import { namesAt, ownerAt, requireLost, type Site, unreadableAt } from "./site.ts";

/** Delay between requests to a cluster that does not know the replica yet. */
const ASK_INTERVAL_MS = 500;

/** Timeout for a configuration request to another member before the replica starts. */
const JOIN_MS = 1000;

/**
 * Timeout for asking the members a second time, if the file does not list this replica, which then cannot start
 * without an answer. It is long, because the members may be far away or busy.
 */
const SLOW_JOIN_MS = 10_000;

/** Approximate time limit for a replica that is not yet a member to wait for `member add`. */
const ADDED_WITHIN_MS = 10_000;

/** Why a replica cannot start. With `isRetryable`, a later attempt may succeed. */
export interface StartProblem extends Problem {
  readonly isRetryable?: true;
  readonly remedy?: Remedy | undefined;
}

export class DamagedConfigurationError extends ProblemError {}

/** A replica that is about to start. */
export interface Starting {
  readonly id: ReplicaId;
  readonly file: ClusterConfig;
  readonly site: Site;
  /** Whether `--rebuild` will replace the data directory with an empty one. */
  readonly isRebuilt: boolean;
  /** Called when the replica begins to wait for `member add`. */
  readonly onWait: (forMs: number) => void;
  /** Without a cluster file: the members that version 0.1.0 has stored, or why they cannot be used. */
  readonly oldView?: Result<Known, string> | undefined;
}

/** The stored configuration; undefined if the file is missing. Throws `DamagedConfigurationError` or `UnreadableError`. */
export async function readStored(site: Site): Promise<StoredConfiguration | undefined> {
  if (!await hasFile(site, CONFIGURATION_FILE)) return undefined;
  try {
    return await readConfiguration(site.disk);
  } catch (cause) {
    throw unreadableAt(site, cause, CONFIGURATION_FILE) ?? new DamagedConfigurationError(
      advised(
        `${join(site.directory, CONFIGURATION_FILE)} is damaged`,
        "remove it to start with the cluster file or VIEW, and to learn later changes from the other replicas",
      ),
    );
  }
}

/** Like `readStored`, but for `--rebuild`: also returns undefined if the file is damaged, or its disk is failing. */
export function readStoredUnlessLost(site: Site): Promise<StoredConfiguration | undefined> {
  return readStored(site).catch((cause) =>
    cause instanceof DamagedConfigurationError ? undefined : requireLost(site, cause)
  );
}

async function hasFile(site: Site, name: string): Promise<boolean> {
  return (await namesAt(site))?.includes(name) ?? false;
}

/**
 * Reads the stored configuration. A new directory asks the members in the file first, because the cluster may have
 * changed since the file was written.
 */
export async function findStart(
  { id, file, site, isRebuilt, onWait, oldView }: Starting,
): Promise<Result<ConfigurationStart, StartProblem>> {
  const stored = isRebuilt ? undefined : await readStored(site);
  // A directory without the store's manifest counts as new, whatever other files it contains.
  const isNew = isRebuilt || !await hasFile(site, MANIFEST);
  const format = isNew ? undefined : (await ownerAt(site))?.format;
  if (file.isFromEnvironment) {
    // Use the members in `view.json`, the file of version 0.1.0, unless a change of the initial configuration (number
    // 0) is stored. After a downgrade to 0.1.0, `view.json` may be newer than a stored configuration 0.
    const view = (stored?.vote.chosen.number ?? 0) === 0 ? oldView : undefined;
    if (view?.ok === false) return fail({ message: view.failure });
    return startOf({ id, file, isNew, format, stored: view ? undefined : stored, joined: view?.value });
  }
  const isListed = file.members.some((member) => member.id === id);
  const joined = isUnjoined(stored) && (isNew || stored !== undefined || !isListed)
    ? await findCluster(id, file, site, onWait)
    : ok(undefined);
  if (!joined.ok) return joined;
  const start = startOf({ id, file, stored, isNew, format, ...joined.value });
  const isRemoved = stored !== undefined && isWithout(stored.vote.chosen.value, id);
  return start.ok ? start : fail({ ...start.failure, remedy: isRemoved ? rebuild(id) : undefined });
}

/**
 * Asks the other members in the file for their configurations, and returns the newest one if it includes this
 * replica and is later than number 0. Otherwise returns undefined if the file lists this replica. If the file does
 * not list it either, waits a limited time for `member add`.
 */
async function findCluster(
  id: ReplicaId,
  file: ClusterConfig,
  site: Site,
  onWait: (forMs: number) => void,
): Promise<Result<{ readonly joined: Known; readonly isReaddressed: boolean } | undefined, StartProblem>> {
  const members = site.callerOf(file);
  const others = file.members.map((member) => member.id).filter((other) => other !== id);
  const isListed = others.length < file.members.length;
  const endMs = members.clock.nowMs() + ADDED_WITHIN_MS;
  try {
    for (let isFirst = true;; isFirst = false) {
      let replies = await askMembers(members, others, JOIN_MS);
      if (!isListed && newestIn(replies) === undefined) {
        replies = await askMembers(members, others, SLOW_JOIN_MS);
      }
      const newest = newestIn(replies);
      if (newest !== undefined && newest.number > 0 && !isWithout(newest.value, id)) {
        return ok({ joined: newest, isReaddressed: await isReaddressed(id, file, newest, members) });
      }
      // Start with the file if it lists this replica, even if the cluster does not. The operator may be about to
      // edit the other members' files, and this replica learns of the change once it is agreed.
      if (isListed) return ok(undefined);
      if (newest === undefined) {
        for (const reply of replies) {
          if (!reply.ok && reply.failure.code === "unsupported_version") return reply;
        }
        const problem = advised(
          `no replica "${id}" in the file (known: ${others.join(" ")}), and none of these answers`,
          `if ${id} is being added, start it again when the cluster runs; ` +
            `if all members have lost their data, use a file that lists ${id}`,
        );
        return fail({ ...problem, isRetryable: true });
      }
      if (members.clock.nowMs() > endMs) {
        const problem = advised(
          `the cluster has no replica ${id}`,
          `add it with quartet client member add ${id} HOST:PORT, and start it again`,
        );
        return fail({ ...problem, isRetryable: true });
      }
      if (isFirst) onWait(ADDED_WITHIN_MS);
      await pause(members.clock, ASK_INTERVAL_MS);
    }
  } finally {
    members.close();
  }
}

/** Asks these members for their configurations. */
function askMembers(
  members: Caller,
  ids: readonly ReplicaId[],
  timeoutMs: number,
): Promise<Result<Reply, Failure>[]> {
  return Promise.all(
    ids.map(async (id) => (await members.ask(id, { op: "config", whole: true }, timeoutMs)).result),
  );
}

/** The newest configuration in the replies; undefined if all are failures. */
function newestIn(replies: readonly Result<Reply, Failure>[]): Known | undefined {
  return replies.flatMap((reply) => configIn(reply) ?? []).map(knownIn).sort((a, b) =>
    b.number - a.number
  )[0];
}

/**
 * Whether the operator has changed this replica's address: its file has another address than the agreed
 * configuration, and at least one other member already uses the address from the file.
 */
async function isReaddressed(
  id: ReplicaId,
  file: ClusterConfig,
  { value }: Known,
  members: Caller,
): Promise<boolean> {
  const [own, agreed] = [file.content, value.content].map((content) =>
    memberTables(content).find((each) => each.id === id)?.address
  );
  if (own === undefined || own === agreed) return false;
  const statuses = statusesIn(
    await askStatuses(members, file.members.filter((each) => each.id !== id), JOIN_MS),
  );
  return statuses.some(({ peers }) => peers.some((peer) => peer.id === id && peer.address === own));
}
