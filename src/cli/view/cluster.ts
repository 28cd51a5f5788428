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
import { compareKeys } from "../../protocol/key_order.ts";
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
  /** The number of keys with equal copies that `keys` leaves out. */
  readonly omittedCount?: number;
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

/** Which copies to compare. */
export interface HoldingsQuery {
  readonly replicas: readonly ReplicaAddress[];
  readonly keyspace: string | undefined;
  /** Empty for all keys of the keyspace. */
  readonly keys: readonly string[];
  /** Other replicas are not asked, because any data they still have is left over from an earlier placement. */
  readonly holders?: KeyHolders | undefined;
  /** Ends the comparison after one page from each replica. */
  readonly isFirstPageOnly?: boolean;
}

/** How a comparison has ended. */
export interface HoldingsEnd extends Pick<HoldingsView, "replicas" | "holders" | "failures"> {
  /** Whether `isFirstPageOnly` has left keys out. */
  readonly isCut: boolean;
}

/** Like `visitHoldings`, but collects all keys with their values. Requires: they fit into memory. */
export async function askHoldings(
  caller: Pick<Caller, "ask">,
  replicas: readonly ReplicaAddress[],
  keyspace: string | undefined,
  keys: readonly string[],
  holders?: KeyHolders,
): Promise<HoldingsView> {
  const views: KeyView[] = [];
  const end = await visitHoldings(caller, { replicas, keyspace, keys, holders }, (view) => views.push(view));
  return { ...end, keys: views };
}

/**
 * Asks each replica for its versions, and calls `visit` for each key, in key order. Of a whole keyspace, keeps at most
 * two pages for each replica in memory. A replica that fails is left out of the keys that are visited from then on.
 */
export async function visitHoldings(
  caller: Pick<Caller, "ask">,
  query: HoldingsQuery,
  visit: (view: KeyView) => void,
): Promise<HoldingsEnd> {
  const { holders, isFirstPageOnly = false } = query;
  const replicas = query.replicas.map(({ id }) => id);
  const asked = replicas.filter((id) => holders?.any.has(id) ?? true);
  const listings = asked.map((id) => new Listing(id, pagesOf(caller, id, query)));
  let hasMore: boolean;
  do {
    await Promise.all(listings.map((listing) => listing.fill()));
    const answering = listings.filter(({ failure }) => failure === undefined);
    // Stop when a listing needs its next page, because that page may have the lowest key.
    while (!answering.some(({ needsPage }) => needsPage)) {
      const [key] = answering.flatMap(({ nextKey }) => nextKey ?? []).sort(compareKeys);
      if (key === undefined) break;
      visit(takeKey(answering, key, holders?.of(key)));
    }
    hasMore = answering.some(({ needsPage }) => needsPage);
  } while (hasMore && !isFirstPageOnly);
  const failures = new Map(
    listings.flatMap(({ id, failure }) => failure === undefined ? [] : [[id, failure]]),
  );
  return { replicas, holders, failures, isCut: hasMore };
}

/** Takes a key from the start of the listings, and compares its copies. */
function takeKey(listings: readonly Listing[], key: WireKey, holders: KeyView["holders"]): KeyView {
  const held = new Map<string, Held["versions"]>();
  // Let equal copies share one list of versions, which saves memory if the view is kept.
  const distinct = new Map<string, Held["versions"]>();
  for (const listing of listings) {
    const versions = listing.take(key);
    if (holders?.has(listing.id) === false) continue;
    const form = JSON.stringify(versions);
    if (!distinct.has(form)) distinct.set(form, versions);
    held.set(listing.id, distinct.get(form)!);
  }
  return { key, holders, held, isEqual: distinct.size <= 1 };
}

type HeldPages = ReturnType<typeof inspectPages>;

/** The copies that one replica has sent, and that have not been compared yet. */
class Listing {
  readonly id: string;
  failure: Failure | undefined;
  readonly #pages: HeldPages;
  #entries: Held[] = [];
  #lastPageCount = 0;
  #hasMore = true;

  constructor(id: string, pages: HeldPages) {
    this.id = id;
    this.#pages = pages;
  }

  get nextKey(): WireKey | undefined {
    return this.#entries[0]?.key;
  }

  get needsPage(): boolean {
    return this.#hasMore && this.#entries.length === 0;
  }

  /**
   * Reads the next page, unless entries of two pages are waiting. Reading one page ahead lets replicas with different
   * keys be asked at the same time.
   */
  async fill(): Promise<void> {
    if (!this.#hasMore || this.#entries.length > this.#lastPageCount) return;
    const page = (await this.#pages.next()).value!;
    if (!page.ok) {
      this.failure = page.failure;
      this.#hasMore = false;
      return;
    }
    const { entries, more } = page.value;
    this.#entries = this.#entries.concat(entries);
    this.#lastPageCount = entries.length;
    this.#hasMore = more && entries.length > 0;
  }

  /** Removes the versions of a key, and returns them. Requires: all lower keys have been taken. */
  take(key: WireKey): Held["versions"] {
    return this.nextKey === key ? this.#entries.shift()!.versions : NOTHING;
  }
}

/** The versions on one replica, in key order. Named keys come as one page, because they have to be sorted. */
async function* pagesOf(
  caller: Pick<Caller, "ask">,
  replica: string,
  { keyspace, keys }: HoldingsQuery,
): HeldPages {
  const request = { op: "inspect" as const, keyspace };
  if (keys.length === 0) return yield* inspectPages((after) => ask(caller, replica, { ...request, after }));
  const byKey = new Map<WireKey, Held>();
  for (let at = 0; at < keys.length;) {
    const asked = keys.slice(at, at + PAGE_COUNT_MAX);
    const page = await ask(caller, replica, { ...request, keys: asked });
    if (!page.ok) return yield page;
    for (const entry of page.value.entries) byKey.set(entry.key, entry);
    // Continue after the last key that was answered. With large values an answer may lack the last keys, but it
    // always has at least one key.
    at += page.value.more ? Math.max(1, page.value.entries.length) : asked.length;
  }
  yield ok({ entries: [...byKey.values()].sort((a, b) => compareKeys(a.key, b.key)), more: false });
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
