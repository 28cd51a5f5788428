/**
 * Compares the copies of keys on all members. Each member is asked with `inspect` for its own copies, so
 * nothing is repaired, and a key is found even if only one member has it.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { compareKeys } from "../../protocol/key_order.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";
import type { Held, Sibling } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import { compareVersions, descends } from "../../versions/version.ts";
import type { Backend } from "../routes/route.ts";
import { errorBody } from "../server/exchange.ts";

/** Timeout for the answer of another member. */
export const MEMBER_MS = 1000;

/** In a page of keys, values are truncated to this many characters. */
export const VALUE_CHARS_LISTED = 200;

/** A page ends early after this many deleted keys. */
const SKIPPED_MAX = 2000;

/** Error codes that mean the request is invalid or not allowed. Such an error from any member is returned. */
const REQUEST_ERRORS: ReadonlySet<string> = new Set([
  "malformed_request",
  "key_out_of_range",
  "unknown_keyspace",
  "too_large",
  "forbidden",
]);

/** `value_length` is set if `value` is truncated. */
export type ListedVersion = Sibling & { readonly value_length?: number };

export interface Copy {
  readonly id: string;
  readonly is_replica: boolean;
  readonly state: "current" | "stale" | "missing" | "no_answer" | "not_a_replica";
  readonly versions?: readonly ListedVersion[];
  readonly error?: ReturnType<typeof errorBody>;
}

export interface KeyCopies {
  readonly key: WireKey;
  /** The versions that the replicas will agree on, the greatest first. */
  readonly newest: readonly ListedVersion[];
  readonly copies: readonly Copy[];
}

export interface CopiesPage {
  readonly entries: readonly KeyCopies[];
  readonly more: boolean;
  /** With `more`: the key after which the next page begins. */
  readonly last?: WireKey | undefined;
  /** The number of deleted keys that were left out. */
  readonly skipped?: number;
  /** The members that did not answer. Keys that only they have are not listed. */
  readonly silent: readonly string[];
}

export interface CopiesRange {
  readonly keyspace: string;
  readonly prefix: string;
  readonly after: string | undefined;
  readonly limit: number;
}

type Entries = Result<readonly Held[], Failure>;

interface ReplicaEntries {
  readonly id: string;
  readonly result: Entries;
}

export async function copiesOfKey(
  backend: Backend,
  keyspace: string,
  key: string,
): Promise<Result<KeyCopies, Failure>> {
  const answers = await askAll(backend, (id) => inspect(backend, id, { keyspace, keys: [key] }));
  if (!answers.ok) return answers;
  const placed = keyspaceOf(backend, keyspace);
  if (!placed.ok) return placed;
  const parsed = placed.value.parseKey(key);
  if (!parsed.ok) return parsed;
  const [copies] = await compare(backend, placed.value, [placed.value.wireKey(parsed.value)], answers.value);
  return ok(copies!);
}

export async function copiesPage(backend: Backend, range: CopiesRange): Promise<Result<CopiesPage, Failure>> {
  const answers = await askAll(backend, (id) => firstEntries(backend, id, range));
  if (!answers.ok) return answers;
  const placed = keyspaceOf(backend, range.keyspace);
  if (!placed.ok) return placed;
  if (placed.value.hasByteKeys && range.prefix !== "") {
    const message = `keyspace "${range.keyspace}" has numbers as keys, which have no prefix; use "after"`;
    return fail({ code: "malformed_request", message });
  }
  const found = answers.value.flatMap(({ result }) => result.ok ? result.value.map(({ key }) => key) : []);
  const keys = [...new Set(found)].sort(compareKeys);
  return ok({
    entries: await compare(backend, placed.value, keys.slice(0, range.limit), answers.value),
    more: keys.length > range.limit,
    last: keys.length > range.limit ? keys[range.limit - 1] : undefined,
    silent: answers.value.filter(({ result }) => !result.ok).map(({ id }) => id),
  });
}

/** A page without the keys of which no member has a value. */
export async function livePage(backend: Backend, range: CopiesRange): Promise<Result<CopiesPage, Failure>> {
  const patient = { ...backend, askMember: askingUntilFailure(backend) };
  const entries: KeyCopies[] = [];
  let { after } = range;
  let skipped = 0;
  while (true) {
    const limit = Math.min(PAGE_COUNT_MAX, range.limit + 1 + skipped);
    const page = await copiesPage(patient, { ...range, after, limit });
    if (!page.ok) return page;
    const { more, last, silent } = page.value;
    for (const row of page.value.entries) {
      if (!hasValue(row)) skipped++;
      else if (entries.length < range.limit) entries.push(row);
      else return ok({ entries, more: true, last: entries.at(-1)!.key, silent, skipped });
    }
    if (!more || skipped >= SKIPPED_MAX) return ok({ entries, more, last, silent, skipped });
    after = String(last);
  }
}

function hasValue({ copies }: KeyCopies): boolean {
  return copies.some(({ versions = [] }) => versions.some(({ value }) => value !== undefined));
}

/**
 * Wraps `askMember` so that a member that has failed once is not asked again, and its failure is returned instead.
 * An unresponsive member then costs only one timeout.
 */
function askingUntilFailure({ askMember }: Backend): Backend["askMember"] {
  const failures = new Map<string, Failure>();
  return async (id, request, timeoutMs) => {
    const result = failures.has(id) ? fail(failures.get(id)!) : await askMember(id, request, timeoutMs);
    if (!result.ok) failures.set(id, result.failure);
    return result;
  };
}

function keyspaceOf({ config }: Backend, name: string): Result<Keyspace, Failure> {
  const keyspace = keyspacesOf(config).get(name);
  const message = `there is no keyspace ${JSON.stringify(name)}`;
  return keyspace === undefined ? fail({ code: "unknown_keyspace", message }) : ok(keyspace);
}

async function askAll(
  { config }: Backend,
  ask: (id: string) => Promise<Entries>,
): Promise<Result<ReplicaEntries[], Failure>> {
  const answers = await Promise.all(config.members.map(async ({ id }) => ({ id, result: await ask(id) })));
  for (const { result } of answers) {
    if (!result.ok && REQUEST_ERRORS.has(result.failure.code)) return result;
  }
  return ok(answers);
}

async function inspect(
  { askMember }: Backend,
  id: string,
  fields: { keyspace: string; keys?: WireKey[]; after?: WireKey; limit?: number },
): Promise<Entries & { readonly more?: boolean }> {
  const result = await askMember(id, { op: "inspect", clocks: true, ...fields }, MEMBER_MS);
  if (!result.ok) return result;
  const reply = result.value;
  return reply.kind === "held"
    ? { ...ok(reply.entries), more: reply.more }
    : fail({ code: "internal", message: `the replica sent an unexpected answer: "${reply.kind}"` });
}

/** The first keys of a range on one member. One key beyond the limit shows that there is another page. */
async function firstEntries(backend: Backend, id: string, range: CopiesRange): Promise<Entries> {
  const { keyspace, prefix, limit } = range;
  const entries: Held[] = [];
  let after: WireKey | undefined = range.after;
  // Fetch the key that equals the prefix separately. `inspect` has no prefix option, so the listing starts after
  // the prefix, which would skip that key.
  if (prefix !== "" && (after === undefined || compareKeys(after, prefix) < 0)) {
    const exact = await inspect(backend, id, { keyspace, keys: [prefix] });
    if (!exact.ok) return exact;
    entries.push(...exact.value.filter(({ versions }) => versions.length > 0).map(truncated));
    after = prefix;
  }
  // Keep reading pages until there are enough keys, because `inspect` returns short pages if values are large.
  while (entries.length <= limit) {
    const page = await inspect(backend, id, {
      keyspace,
      after,
      limit: Math.min(PAGE_COUNT_MAX, limit + 1 - entries.length),
    });
    if (!page.ok) return page;
    const inRange = page.value.filter(({ key }) => String(key).startsWith(prefix));
    entries.push(...inRange.map(truncated));
    after = page.value.at(-1)?.key;
    if (!page.more || after === undefined || inRange.length < page.value.length) break;
  }
  return ok(entries);
}

function truncated({ key, versions }: Held): Held {
  return {
    key,
    versions: versions.map((version): ListedVersion => {
      const { value = "" } = version;
      if (value.length <= VALUE_CHARS_LISTED) return version;
      return {
        ...version,
        value: value.slice(0, VALUE_CHARS_LISTED).toWellFormed(),
        value_length: value.length,
      };
    }),
  };
}

async function compare(
  backend: Backend,
  keyspace: Keyspace,
  keys: readonly WireKey[],
  answers: readonly ReplicaEntries[],
): Promise<KeyCopies[]> {
  const rows = keys.map((key) => compareKey(keyspace, key, answers, []));
  const isAnyMissing = rows.some(({ copies }) => copies.some(({ state }) => state === "missing"));
  if (keyspace.config.mode !== "strong" || !isAnyMissing) return rows;
  // Let the members that have applied the most log entries decide. A strong keyspace keeps no tombstones, so the
  // copies alone do not show whether one member has missed a put or another has missed a delete.
  const ahead = await furthestInLog(backend, keyspace.name, answers);
  return keys.map((key) => compareKey(keyspace, key, answers, ahead));
}

/** The members that have applied the most entries of a strong keyspace. */
async function furthestInLog(
  { askMember }: Backend,
  keyspace: string,
  answers: readonly ReplicaEntries[],
): Promise<string[]> {
  const ids = answers.filter(({ result }) => result.ok).map(({ id }) => id);
  const applied = await Promise.all(ids.map(async (id) => {
    const result = await askMember(id, { op: "status" }, MEMBER_MS);
    const groups = result.ok && result.value.kind === "status" ? result.value.status.groups : undefined;
    return groups?.find((group) => group.keyspace === keyspace)?.applied ?? -1;
  }));
  return ids.filter((_, index) => applied[index] === Math.max(...applied));
}

/**
 * Compares the copies of one key. If `ahead` names members, only their copies decide which versions are the newest.
 */
function compareKey(
  keyspace: Keyspace,
  key: WireKey,
  answers: readonly ReplicaEntries[],
  ahead: readonly string[],
): KeyCopies {
  const parsed = keyspace.parseKey(key);
  const replicas = parsed.ok ? keyspace.replicasOf(parsed.value) : [];
  const copies = answers.map(({ id, result }) => ({
    id,
    is_replica: replicas.includes(id),
    versions: result.ok ? result.value.find((entry) => entry.key === key)?.versions ?? [] : undefined,
    error: result.ok ? undefined : errorBody(result.failure),
  }));
  const deciding = copies.filter(({ id, is_replica }) => ahead.length > 0 ? ahead.includes(id) : is_replica);
  const newest = newestOf(deciding.flatMap(({ versions = [] }) => versions), keyspace);
  return {
    key,
    newest: newest.map(withoutClock),
    copies: copies.map((copy) => ({
      ...copy,
      state: copy.is_replica ? stateOf(copy.versions, newest) : "not_a_replica",
      versions: copy.versions?.map(withoutClock),
    })),
  };
}

/** Merges versions as `versions/resolve.ts` does. */
function newestOf(versions: readonly Sibling[], { config }: Keyspace): Sibling[] {
  const sorted = versions.toSorted((a, b) => compareVersions(b, a));
  if (!config.siblings) return sorted.slice(0, 1);
  const distinct = sorted.filter((each, at) => at === 0 || compareVersions(each, sorted[at - 1]!) !== 0);
  return distinct.filter((each) => !distinct.some((other) => other !== each && descends(other, each)));
}

function stateOf(versions: readonly Sibling[] | undefined, newest: readonly Sibling[]): Copy["state"] {
  if (versions === undefined) return "no_answer";
  const isEqual = versions.length === newest.length &&
    versions.every((version, at) => compareVersions(version, newest[at]!) === 0);
  if (isEqual) return "current";
  return versions.length === 0 ? "missing" : "stale";
}

function withoutClock({ seen: _seen, deps: _deps, ...version }: Sibling): Sibling {
  return version;
}
