/**
 * Computes the steps from one agreed configuration to the next, without side effects; see `config/agreed.ts`.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import { type ClusterTable, configOf, isWithout, membersOf, memberTables } from "../config/agreed.ts";
import { type ClusterConfig, parseClusterConfig, placeText } from "../config/cluster.ts";
import { withoutUnusedKeys } from "../config/edits.ts";
import { problemsText } from "../config/table.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Agreed, Grant } from "../protocol/agreed.ts";
import { TOKENS_MAX } from "../protocol/limits.ts";
import { droppedAfter, droppedProblem, stillDropped, withDropped } from "./dropped.ts";
import { keyspacesOf } from "./keyspace.ts";

/** A change of the configuration. */
export interface Change {
  readonly content: ClusterTable;
  /** Replicas that are permanently lost. No step of a move waits for them. */
  readonly gone?: readonly ReplicaId[] | undefined;
  /** Dropped keyspaces whose data is deleted. */
  readonly purge?: readonly string[] | undefined;
  /** Dropped keyspaces that are created again although they may have lost writes. */
  readonly accept_loss?: readonly string[] | undefined;
  /** By keyspace: the name of a restore that begins, or null for a restore that ends. */
  readonly restores?: Readonly<Record<string, string | null>> | undefined;
  /** By name: the rights of a token to create or update, or null to revoke the token. */
  readonly tokens?: Readonly<Record<string, Grant | null>> | undefined;
  readonly certificates?: readonly string[] | undefined;
  /** The data format to which the cluster is raised. */
  readonly format?: number | undefined;
}

/** A configuration and its number. */
interface Numbered {
  readonly number: number;
  readonly value: Agreed;
}

/**
 * The configuration after a change. During the step `copy`, a change replaces the target of the move.
 *
 * During the step `hand over`, a change that moves keys again is refused. The exception is a change that declares a
 * member gone, because the step might wait for that member forever. The price of this exception is that the former
 * replicas can no longer hand over writes that were never acknowledged.
 */
export function afterChange(agreed: Agreed, change: Change): Result<Agreed, string> {
  const { purge = [] } = change;
  const content = withoutUnusedKeys(change.content);
  const { step, former = agreed.content, moved } = agreed;
  const before = step === "copy" ? former : agreed.content;
  const configs: ClusterConfig[] = [];
  for (const table of [former, before, content]) {
    const parsed = parseClusterConfig(table);
    if (!parsed.ok) return fail(problemsText(parsed.failure));
    configs.push(parsed.value);
  }
  const [first, counting, next] = configs as [ClusterConfig, ClusterConfig, ClusterConfig];
  const problem = droppedProblem(agreed, next, change);
  if (problem !== undefined) return fail(problem);
  const old = withDropped(counting, next, agreed);
  const dropped = droppedAfter(agreed, next, purge);
  const isAgain = (name: string): boolean => Object.hasOwn(dropped, name) && next.keyspaces.has(name);
  const revived = [...new Set([...agreed.revived ?? [], ...Object.keys(dropped).filter(isAgain)])];
  const beside = besideContent(agreed, change, next);
  if (Object.keys(beside.tokens ?? {}).length > TOKENS_MAX) {
    return fail(`a cluster has at most ${TOKENS_MAX} tokens; revoke some`);
  }
  const lasting = { ...lastingOf({ ...agreed, ...beside }), ...(revived.length > 0 && { revived }) };
  const moves = movesKeys(old, next) ||
    Object.keys(dropped).some((name) => isAgain(name) && dropped[name]!.stray);
  if (step === undefined && !moves && purge.length === 0) {
    // `moved` lists the keyspaces in which former replicas may delete their keys. Take dropped keyspaces off that
    // list: if such a keyspace is created again, some of its keys may exist only on former replicas.
    const still = moved && { moved: moved.filter((name) => next.keyspaces.has(name)) };
    return ok({ content, ...still, ...stillDropped(dropped, content), ...lasting });
  }
  // Keep a replica in `gone` only while it is not a member, so that a replica that is added again is waited for
  // again.
  const isLeaving = (id: ReplicaId): boolean => !next.members.some((member) => member.id === id);
  const gone = [...new Set([...agreed.gone ?? [], ...change.gone ?? []])].filter(isLeaving);
  const rest = {
    ...(gone.length > 0 && { gone }),
    ...(Object.keys(dropped).length > 0 && { dropped }),
    ...lasting,
  };
  const isHandingOver = step === "hand over" && movesKeys(withDropped(first, counting, agreed), old);
  const movingFrom = (table: ClusterTable): Agreed => ({ content, former: table, ...rest });
  if (isHandingOver && !moves) return ok({ ...movingFrom(former), step, ...leavingOf(agreed) });
  if (isHandingOver && !change.gone?.some((id) => counting.members.some((member) => member.id === id))) {
    return fail(
      "the last move has not ended: former replicas are still handing over their writes; " +
        "quartet client config shows what it waits for",
    );
  }
  const leaving = leavingOf(agreed, isHandingOver ? memberTables(former) : []);
  // Go through `hand over` even if no keys move. Keys that a cancelled move has already copied are deleted only
  // after that step.
  if (!moves) return ok({ ...movingFrom(before), step: "hand over", ...leaving });
  return ok({ ...movingFrom(withCreated(before, next, dropped)), step: "copy", ...leaving });
}

/** The configuration remembers this many purged names. */
const PURGES_MAX = 256;

/**
 * The configuration after the current step of a move. `silent` are the replicas that did not answer, and that the
 * step did not wait for. Those of them that were removed are recorded as absent since `wallMs`.
 */
export function afterStep(
  { number, value }: Numbered,
  { silent = [], wallMs = 0 }: { readonly silent?: readonly ReplicaId[]; readonly wallMs?: number } = {},
): Agreed {
  const { joint, ...agreed } = value;
  const { content, step, dropped = {} } = agreed;
  if (joint) return { ...agreed, step: "hand over", settled: number };
  if (step === "copy") return { ...agreed, joint: true };
  const isKept = (name: string): boolean => !Object.hasOwn(dropped, name) || !dropped[name]!.purge;
  const absent = { ...agreed.absent };
  for (const id of membersOf(agreed)) delete absent[id];
  for (const member of [...memberTables(agreed.former!), ...agreed.leaving ?? []]) {
    const id = String(member.id);
    if (silent.includes(id) && isWithout({ content }, id)) absent[id] = { at_ms: Math.floor(wallMs), member };
  }
  const purges = Object.keys(dropped).filter((name) => !isKept(name)).map((name) => [name, number] as const);
  const earlier = Object.entries(agreed.purged ?? {}).filter(([name]) => isKept(name)).sort(([, a], [, b]) =>
    a - b
  );
  const purged = purges.length > 0
    ? Object.fromEntries([...earlier, ...purges].slice(-PURGES_MAX))
    : agreed.purged;
  const lasting = lastingOf({
    ...agreed,
    purged,
    absent: Object.keys(absent).length > 0 ? absent : undefined,
  });
  return {
    content,
    moved: Object.keys(content.keyspace as ClusterTable),
    ...stillDropped(Object.fromEntries(Object.entries(dropped).filter(([name]) => isKept(name))), content),
    ...lasting,
    ...(lasting.revived && { revived: lasting.revived.filter(isKept) }),
  };
}

/**
 * The configuration that lets a removed member hand over its writes when it comes back: a step `hand over`, in
 * which this member is a former replica of all keys.
 */
export function afterReturn(agreed: Agreed, member: ClusterTable): Agreed {
  const { content, moved: _moved, ...rest } = agreed;
  const keyspaces = Object.entries(content.keyspace as Record<string, ClusterTable>)
    .map(([name, { replication: _count, ...table }]) => [name, table]);
  const replica = [...memberTables(content), member];
  return {
    ...rest,
    content,
    former: { ...content, replica, keyspace: Object.fromEntries(keyspaces) },
    step: "hand over",
  };
}

/**
 * The configuration with which a move goes back from the step `joint`, in which requests need both the old and the new
 * replicas, to the step `copy`, in which they need only the old ones.
 */
export function beforeJoint({ joint: _joint, ...agreed }: Agreed): Agreed {
  return agreed;
}

/**
 * The gap between the configuration numbers that different members choose for a change without a majority, if they
 * cannot use the time (`afterForce`). It should exceed the number of changes that one side of a partition makes before
 * the sides meet again, so that the two sides do not reach the same number.
 */
const BRANCH_NUMBERS = 32;

/**
 * Numbers a forced change, which one replica makes without a majority. The number is normally the wall-clock time in
 * milliseconds, so that the later of two forced changes wins. If the clock is behind `after`, the number of the
 * previous configuration, each member adds a different multiple of `BRANCH_NUMBERS` to `after`. Otherwise two members
 * could force different configurations with the same number, and neither would replace the other.
 */
export function afterForce(
  after: number,
  value: Agreed,
  { by, wallMs }: { readonly by: ReplicaId; readonly wallMs: number },
): Numbered {
  const number = Math.max(after + BRANCH_NUMBERS * (membersOf(value).indexOf(by) + 2), Math.floor(wallMs));
  return { number, value: { ...value, forced: { number, after, by } } };
}

/**
 * Why a request must not make this change; undefined if it may. Refuses to rename the cluster, and to change the
 * address of a running replica, which could not listen on the new address if that belongs to another machine.
 */
export function addressProblem(
  before: Agreed,
  after: Agreed,
  isRunning: (id: ReplicaId) => boolean,
): string | undefined {
  const old = configOf(before);
  const next = configOf(after);
  if (!old.ok || !next.ok) return "the configuration is invalid";
  if (old.value.cluster !== next.value.cluster) {
    return "the name of the cluster cannot change, because the data directories contain it";
  }
  for (const member of next.value.members) {
    const was = old.value.members.find(({ id }) => id === member.id) ?? member;
    const changed = placeText(was) !== placeText(member)
      ? "address"
      : was.http && (!member.http || placeText(was.http) !== placeText(member.http)) && "HTTP address";
    if (changed && isRunning(member.id)) {
      return `the ${changed} of ${member.id} cannot change while it runs; stop it first`;
    }
  }
  return undefined;
}

/**
 * The restores, tokens and certificates after a change. They are agreed on too, but are not part of the cluster
 * file.
 */
function besideContent(
  agreed: Agreed,
  change: Change,
  { keyspaces }: ClusterConfig,
): Pick<Agreed, "restores" | "tokens" | "certificates"> {
  return {
    restores: withoutNull({ ...agreed.restores, ...change.restores }, (name) => keyspaces.has(name)),
    tokens: withoutNull({ ...agreed.tokens, ...change.tokens }),
    certificates: change.certificates ?? agreed.certificates,
  };
}

function withoutNull<T>(
  table: Record<string, T | null>,
  isKept = (_name: string) => true,
): Record<string, T> | undefined {
  const kept = Object.entries(table).filter((entry): entry is [string, T] =>
    entry[1] !== null && isKept(entry[0])
  );
  return kept.length === 0 ? undefined : Object.fromEntries(kept);
}

/** The fields that outlast a move. */
const LASTING: readonly (keyof Agreed)[] = [
  "revived",
  "purged",
  "settled",
  "forced",
  "absent",
  "restores",
  "tokens",
  "certificates",
  "format",
  "identity",
  "founders",
];

function lastingOf(agreed: Agreed): Partial<Agreed> {
  return Object.fromEntries(
    LASTING.filter((name) => agreed[name] !== undefined).map((name) => [name, agreed[name]]),
  );
}

function leavingOf(agreed: Agreed, more: readonly ClusterTable[] = []): Pick<Agreed, "leaving"> {
  const members = membersOf(agreed);
  const tables = new Map([...agreed.leaving ?? [], ...more].map((table) => [String(table.id), table]));
  const leaving = [...tables].filter(([id]) => members.includes(id)).map(([, table]) => table);
  return leaving.length === 0 ? {} : { leaving };
}

/**
 * Adds the keyspaces that are created during a move to `former`, the configuration from which the move began. Such a
 * keyspace starts on the former members, because only they remain if the move is cancelled. It then moves like all
 * other keyspaces.
 */
function withCreated(former: ClusterTable, next: ClusterConfig, dropped: object): ClusterTable {
  const count = memberTables(former).length;
  const known = former.keyspace as ClusterTable;
  const all = next.content.keyspace as Record<string, ClusterTable>;
  const created = [...next.keyspaces.values()]
    .filter(({ name }) => !Object.hasOwn(known, name) && !Object.hasOwn(dropped, name))
    .map(({ name, replication }) => {
      const { replication: _given, default_level: _level, ...rest } = all[name]!;
      return [name, replication <= count ? all[name]! : rest] as const;
    });
  if (created.length === 0) return former;
  const keyspace = { ...known, ...Object.fromEntries(created) };
  return { default_keyspace: Object.keys(known)[0], ...former, keyspace };
}

/** Whether a change needs a move: members join or leave, or keys get other replicas. */
function movesKeys(old: ClusterConfig, next: ClusterConfig): boolean {
  const idsOf = ({ members }: ClusterConfig): string => members.map(({ id }) => id).join();
  if (idsOf(old) !== idsOf(next)) return true;
  const former = keyspacesOf(old);
  return [...keyspacesOf(next).values()].some(({ name, countingName }) =>
    countingName !== (former.get(name)?.countingName ?? countingName)
  );
}
