/** Asks replicas for their status, their keyspaces, and their stored versions. @module */
import { readableId } from "../../base/readable_ids.ts";
import { typedId } from "../text/typed_id.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { spanText } from "../../base/span_text.ts";
import { plainWord } from "../../base/typed_text.ts";
import { answerTo, ask, silenceMs } from "../../client/ask.ts";
import type { Caller } from "../../client/caller.ts";
import { inspectPages } from "../../client/pages.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import type { Failure } from "../../protocol/failure.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";
import type { Held } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import type { StatusView } from "../../view/statuses.ts";
import { UsageError } from "../text/arguments.ts";
import type { Asking, Call } from "../text/verb.ts";
import { type Digest, KeyHolders, keyspacesIn, type PlacementConfig, placementIn } from "./holders.ts";

/** The copies of one key. */
export interface KeyView {
  readonly key: WireKey;
  /** The replicas of the key. Undefined if the placement is unknown; then all asked replicas are compared. */
  readonly holders?: ReadonlySet<string>;
  /** Versions by replica id, for the replicas of the key that answered. */
  readonly held: ReadonlyMap<string, Held["versions"]>;
  /** Whether all replicas in `held` have the same versions. */
  readonly isEqual: boolean;
}

/** The copies on several replicas, in key order. */
export interface HoldingsView {
  readonly replicas: readonly string[];
  /**
   * The replicas of each key. Undefined if the placement is unknown; then all asked replicas are compared.
   */
  readonly holders?: KeyHolders;
  readonly failures: ReadonlyMap<string, Failure>;
  readonly keys: readonly KeyView[];
  /** Whether a listing was truncated after `pagesMax` pages. If so, `keys` may be incomplete or wrong. */
  readonly isCut?: boolean;
}

const NOTHING: Held["versions"] = [];

/** The replicas in the comma-separated `ids`, or all members. Throws `UsageError` for an unknown id. */
export function pickReplicas(
  members: readonly ReplicaAddress[],
  ids: string | undefined,
): readonly ReplicaAddress[] {
  if (ids === undefined) return members;
  const wanted = idsIn(ids, members.map(({ id }) => id));
  return members.filter(({ id }) => wanted.includes(id));
}

/** The members named in a list such as `r1,r2`, in member order. Throws `UsageError` for an unknown id. */
export function idsIn(word: string, members: readonly string[]): string[] {
  const wanted = word.split(",").map(plainWord).map(typedId);
  const unknown = wanted.find((id) => !members.includes(id));
  if (unknown !== undefined) {
    throw new UsageError(
      `"${readableId(unknown)}" is not a replica of this cluster; known: ${members.join(",")}`,
    );
  }
  return members.filter((id) => wanted.includes(id));
}

/**
 * Finds the replicas of each key, using the configuration or else asking a replica. Returns undefined if the
 * keyspace is unknown or needs more replicas than `members`. Without a configuration, the result is also
 * undefined if no replica answers, or if no keyspace is named and the keyspaces have different placements.
 */
export async function findHolders(
  { caller, config }: Pick<Call, "caller" | "config">,
  members: readonly ReplicaAddress[],
  keyspace: string | undefined,
): Promise<KeyHolders | undefined> {
  const digest = config === undefined ? await askDigest(caller) : undefined;
  const placement = config?.keyspaces.get(keyspace ?? config.defaultKeyspace) ??
    (digest?.ok ? placementIn(digest.value, keyspace) : undefined);
  if (placement === undefined || placement.replication > members.length) return undefined;
  return new KeyHolders(placement, members);
}

/** The placement of the call's keyspace, from the configuration or else from a replica. */
export async function findPlacement(
  { caller, config, keyspace }: Pick<Call, "caller" | "config" | "keyspace">,
): Promise<Result<PlacementConfig, Failure>> {
  if (config !== undefined) {
    const name = keyspace ?? config.defaultKeyspace;
    const known = config.keyspaces.get(name);
    if (known !== undefined) return ok(known);
    const names = [...config.keyspaces.keys()].join(", ");
    return fail({
      code: "unknown_keyspace",
      message: `no keyspace ${JSON.stringify(name)}; known: ${names}`,
    });
  }
  const digest = await askDigest(caller);
  if (!digest.ok) return digest;
  const names = keyspacesIn(digest.value).map(({ name }) => name);
  // Require `--keyspace` if there are several keyspaces. Why: a replica reports how its keyspaces are placed, but not
  // which keyspace is the default.
  if (keyspace === undefined && names.length > 1) {
    const message = `several keyspaces: name one with --keyspace; known: ${names.join(", ")}`;
    return fail({ code: "malformed_request", message });
  }
  const placement = placementIn(digest.value, keyspace);
  if (placement !== undefined) return ok(placement);
  const wanted = keyspace === undefined ? "keyspace" : `keyspace ${JSON.stringify(keyspace)}`;
  const message = `the replica has no ${wanted}; known: ${names.join(", ") || "none"}`;
  return fail({ code: "unknown_keyspace", message });
}

/** Asks a replica for the digest of its configuration. */
export async function askDigest(caller: Caller): Promise<Result<Digest, Failure>> {
  const result = answerTo("status", (await caller.request({ op: "status" })).result);
  if (!result.ok) return result;
  return ok(result.value.status.digest ?? {});
}

/**
 * Asks each replica for its versions of `keys`. If `keys` is empty, asks for all keys of the keyspace, up to
 * `pagesMax` pages. Replicas outside `holders` are not asked, because any data they still have is left over
 * from an earlier placement.
 */
export async function askHoldings(
  caller: Pick<Caller, "ask">,
  replicas: readonly ReplicaAddress[],
  keyspace: string | undefined,
  keys: readonly string[],
  holders?: KeyHolders,
  { pagesMax = Infinity }: { readonly pagesMax?: number } = {},
): Promise<HoldingsView> {
  const asked = replicas.filter(({ id }) => holders?.any.has(id) ?? true);
  const failures = new Map<string, Failure>();
  let isCut = false;
  const answers = await Promise.all(asked.map(async ({ id }) => {
    const held = await askReplica(caller, id, keyspace, keys, pagesMax);
    if (!held.ok) failures.set(id, held.failure);
    else isCut ||= held.value.isCut;
    return { id, entries: held.ok ? held.value.entries : [] };
  }));
  const answered = asked.map(({ id }) => id).filter((id) => !failures.has(id));
  const byKey = new Map<WireKey, Map<string, Held["versions"]>>();
  for (const { id, entries } of answers) {
    for (const { key, versions } of entries) {
      const ids = holders?.of(key);
      const held = byKey.get(key) ??
        new Map(answered.filter((other) => ids?.has(other) ?? true).map((other) => [other, NOTHING]));
      byKey.set(key, held);
      if (ids?.has(id) ?? true) held.set(id, versions);
    }
  }
  const views = [...byKey].map(([key, held]): KeyView => {
    const forms = new Set([...held.values()].map((versions) => JSON.stringify(versions)));
    return { key, holders: holders?.of(key), held, isEqual: forms.size <= 1 };
  });
  views.sort((a, b) => compareKeys(a.key, b.key));
  return { replicas: replicas.map(({ id }) => id), holders, failures, keys: views, isCut };
}

async function askReplica(
  caller: Pick<Caller, "ask">,
  replica: string,
  keyspace: string | undefined,
  keys: readonly string[],
  pagesMax: number,
): Promise<Result<{ readonly entries: Held[]; readonly isCut: boolean }, Failure>> {
  const entries: Held[] = [];
  const request = { op: "inspect" as const, keyspace };
  for (let at = 0; at < keys.length;) {
    const asked = keys.slice(at, at + PAGE_COUNT_MAX);
    const page = await ask(caller, replica, { ...request, keys: asked });
    if (!page.ok) return page;
    entries.push(...page.value.entries);
    // Continue after the last key that was answered. With large values an answer may lack the last keys, but it
    // always has at least one key.
    at += page.value.more ? Math.max(1, page.value.entries.length) : asked.length;
  }
  if (keys.length > 0) return ok({ entries, isCut: false });
  let pageCount = 0;
  for await (const page of inspectPages((after) => ask(caller, replica, { ...request, after }))) {
    if (!page.ok) return page;
    entries.push(...page.value.entries);
    if (++pageCount >= pagesMax) {
      return ok({ entries, isCut: page.value.more && page.value.entries.length > 0 });
    }
  }
  return ok({ entries, isCut: false });
}

function compareKeys(a: WireKey, b: WireKey): number {
  if (typeof a === "number" && typeof b === "number") return a - b;
  return String(a) < String(b) ? -1 : String(a) > String(b) ? 1 : 0;
}

/**
 * Explains the timeout of a replica that `fault` has paused: such a replica only answers requests about
 * faults.
 */
export async function explainSilence(call: Asking, view: StatusView): Promise<StatusView> {
  if (view.result.ok || view.result.failure.code !== "timeout") return view;
  const result = await ask(
    call.caller,
    view.replica.id,
    { op: "fault", action: "list" },
    silenceMs(call, FAULTS_MS),
  );
  if (!result.ok) return view;
  const pause = result.value.faults.find(({ kind }) => kind === "pause");
  if (pause === undefined) return view;
  const message = `paused by a fault for another ${spanText(pause.left_ms)} ("fault heal" ends it)`;
  const failure = { ...view.result.failure, message, advice: undefined };
  return { replica: view.replica, result: fail(failure), faults: result.value.faults };
}

/** Timeout for the request that checks whether an unresponsive replica is paused. */
const FAULTS_MS = 1000;
