/**
 * Computes the steps from one agreed configuration to the next, without side effects; see `config/agreed.ts`.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import { type Agreed, type ClusterTable, isWithout } from "../config/agreed.ts";
import { type ClusterConfig, parseClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Status } from "../protocol/reply.ts";
import { droppedAfter, droppedProblem, stillDropped, withDropped } from "./dropped.ts";
import { type Keyspace, keyspacesOf } from "./keyspace.ts";

/** A change of the configuration. */
export interface Change {
  readonly content: ClusterTable;
  /** Replicas that are permanently lost. No step of a move waits for them. */
  readonly gone?: readonly ReplicaId[];
}

/**
 * The configuration after a change. During the step `copy`, a change replaces the target of the move.
 *
 * During `hand over`, the moved keys cannot move again and their keyspace cannot be dropped, because writes
 * that exist only on former replicas could be lost. This restriction does not apply after a cancelled move.
 */
export function afterChange(agreed: Agreed, { content, gone = [] }: Change): Result<Agreed, string> {
  const { step, former = agreed.content, moved } = agreed;
  const before = step === "copy" ? former : agreed.content;
  const configs: ClusterConfig[] = [];
  for (const table of [former, before, content]) {
    const parsed = parseClusterConfig(table);
    if (!parsed.ok) return fail(parsed.failure.map(({ path, message }) => `${path}: ${message}`).join("; "));
    configs.push(parsed.value);
  }
  const [first, counting, next] = configs as [ClusterConfig, ClusterConfig, ClusterConfig];
  const problem = droppedProblem(agreed, next);
  if (problem !== undefined) return fail(problem);
  const old = withDropped(counting, next, agreed);
  const move = moveBetween(old, next);
  const dropped = droppedAfter(agreed, next);
  if (step === undefined && move === "none") {
    // Removes dropped keyspaces from `moved`. Why: if such a keyspace is created again, some of its keys may
    // only be on former replicas, which must not delete them.
    const still = moved && { moved: moved.filter((name) => next.keyspaces.has(name)) };
    return ok({ content, ...still, ...stillDropped(dropped, content) });
  }
  // A replica that is added again no longer counts as gone. Why: the replica has a new directory, and the
  // move must wait until the replica has copied its keys.
  const isBack = (id: ReplicaId): boolean =>
    next.members.some((member) => member.id === id) && isWithout({ content: agreed.content }, id);
  const allGone = [...new Set([...agreed.gone?.filter((id) => !isBack(id)) ?? [], ...gone])];
  const rest = {
    ...(allGone.length > 0 && { gone: allGone }),
    ...(Object.keys(dropped).length > 0 && { dropped }),
  };
  // Adds the dropped keyspaces. Why: a keyspace that this move creates again is not in `first`.
  const earlier = withDropped(first, counting, agreed);
  if (step === "hand over" && moveBetween(earlier, old) !== "none") {
    return move === "none" && !dropsMoving(earlier, old, next) ? ok({ ...agreed, ...rest, content }) : fail(
      "the last move has not ended: former replicas are still handing over their writes; " +
        "quartet client config shows what it waits for",
    );
  }
  // A step follows even if no keys move. Why: the change may cancel a move, and the keys already copied are
  // deleted after this step.
  return ok({ content, former: before, step: move === "none" ? "hand over" : move, ...rest });
}

/**
 * The configuration after a restart with an edited cluster file. `agreed` is the previous configuration, if
 * known.
 */
export function afterEdit(agreed: Agreed | undefined, file: ClusterConfig): Agreed {
  const { content } = file;
  return { content, ...(agreed && stillDropped(droppedAfter(agreed, file), content)) };
}

/** The configuration after the current step of a move. Requires: `stepProblem` returns undefined. */
export function afterStep(agreed: Agreed): Agreed {
  const { content, step, dropped } = agreed;
  if (step === "copy") return { ...agreed, step: "hand over" };
  return {
    content,
    moved: Object.keys(content.keyspace as ClusterTable),
    ...(dropped && stillDropped(dropped, content)),
  };
}

/** The first step of the move between two configurations; `none` if no move is needed. */
function moveBetween(old: ClusterConfig, next: ClusterConfig): "copy" | "hand over" | "none" {
  const former = keyspacesOf(old);
  const isIn = (config: ClusterConfig) => ({ id }: { readonly id: ReplicaId }) =>
    config.members.some((member) => member.id === id);
  // A new member needs the step `copy` even if no keys move. Why: a new replica has no vote before starting.
  // Without its vote, there may be no majority to remove that replica or a lost replica.
  if (!next.members.every(isIn(old))) return "copy";
  let move: "hand over" | "none" = old.members.every(isIn(next)) ? "none" : "hand over";
  for (const keyspace of keyspacesOf(next).values()) {
    const before = former.get(keyspace.name);
    if (before === undefined) continue;
    // Only a recreated keyspace has `on`. Such a keyspace may need a step even if no keys move. Why: members
    // that joined after the drop do not know the keyspace, so the step must tell replicas with a new
    // directory that the keyspace already has data.
    const { on = [] } = before.config;
    const isLittleKnown = on.length > 0 && next.members.some(({ id }) => !on.includes(id));
    if (keyspace.config.mode === "eventual" && (isLittleKnown || holdsMore(keyspace, before))) return "copy";
    if (holdsMore(before, keyspace)) move = "hand over";
  }
  return move;
}

/** Whether `next` drops a keyspace whose keys moved between `earlier` and `old`. */
function dropsMoving(earlier: ClusterConfig, old: ClusterConfig, next: ClusterConfig): boolean {
  const former = keyspacesOf(earlier);
  return [...keyspacesOf(old).values()].some((keyspace) => {
    const before = next.keyspaces.has(keyspace.name) ? undefined : former.get(keyspace.name);
    return before !== undefined && (holdsMore(keyspace, before) || holdsMore(before, keyspace));
  });
}

/** Whether any replica holds a key in `one` but not in `other`. */
function holdsMore(one: Keyspace, other: Keyspace): boolean {
  // The key types differ. Replicas reject such a change.
  if (one.placeCount !== other.placeCount) return true;
  for (let place = 0; place < one.placeCount; place++) {
    const [some, others] = [one.replicasOfPlace(place), other.replicasOfPlace(place)];
    if (some !== others && some.some((id) => !others.includes(id))) return true;
  }
  return false;
}

/**
 * The reason why the current step of a move is not finished; undefined if the step is finished. `statuses`
 * holds the status of each replica that uses `config`.
 */
export function stepProblem(
  { step, gone = [] }: Agreed,
  config: ClusterConfig,
  statuses: ReadonlyMap<ReplicaId, Status>,
): string | undefined {
  const ids = config.members.map(({ id }) => id).filter((id) => !gone.includes(id));
  const keyspaces = keyspacesOf(config);
  const missing = ids.find((id) => !statuses.has(id));
  if (missing !== undefined) {
    return `waits for ${missing}, which is down or does not use this configuration yet`;
  }
  for (const id of ids) {
    const status = statuses.get(id)!;
    // The step `copy` does not wait for a recovering replica if other replicas are gone. Why: the recovering
    // replica may be waiting for their data, and can stop waiting only in the next step.
    const needsGone = step === "copy" && gone.length > 0;
    if (status.recovering && !needsGone) return `${id} copies its keys`;
    const apart = status.peers.find((peer) =>
      ids.includes(peer.id) && peer.compared !== "none" && peer.agreed_ms_ago === undefined
    );
    if (apart !== undefined) return `the copies of ${id} and ${apart.id} are not equal yet`;
    const owed = status.peers.find((peer) => ids.includes(peer.id) && peer.hints > 0);
    if (owed !== undefined) return `${id} has hints for ${owed.id}`;
    for (const group of status.groups ?? []) {
      const keyspace = keyspaces.get(group.keyspace);
      if (keyspace === undefined) return `${id} already uses a newer configuration`;
      if (keyspace.isHeldBy(id) && group.role === "outside") {
        return `${id} is not a member of the group of ${group.keyspace} yet`;
      }
      // Check every replica that stays in the group. Why: any of them may become the next leader.
      const former = keyspace.isHeldBy(id)
        ? group.members.find((member) => !keyspace.isHeldBy(member.id))
        : undefined;
      if (former !== undefined) return `${former.id} is still a member of the group of ${group.keyspace}`;
      // A new replica must also be a voter. Why: a replica without a log knows no members, and so passes the
      // check above while the former replicas still have the only votes.
      const isTakingOver = step === "hand over" && keyspace.isHeldBy(id) &&
        keyspace.formerReplicas.length > 0;
      if (isTakingOver && !group.voter) return `${id} has no vote in the group of ${group.keyspace} yet`;
    }
  }
  return undefined;
}
