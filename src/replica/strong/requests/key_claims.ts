/**
 * Decides whether a write must stay behind earlier writes that are queued. Two writes keep their order if
 * either changes a key that the other changes, tests or reads. A read never has to wait, because it need not
 * see writes that are not yet acknowledged. A range delete changes every key that its range could hold.
 * @module
 */
import type { ByteString } from "../../../base/bytes.ts";
import { isInRange } from "../../../placement/store_pages.ts";
import type { KeyRange } from "../../../ports.ts";
import {
  type Condition,
  isWrite,
  type Operation,
  type Transaction,
  type WireKey,
} from "../../../protocol/request.ts";
import { keyRangeOf } from "../../core/pages.ts";
import type { StrongAsked } from "../asked.ts";

/** What a write does with one store key, or the range that it deletes. */
export type KeyUse = OneKeyUse | KeyRange;

interface OneKeyUse {
  readonly key: ByteString;
  readonly how: "changes" | "reads" | Condition;
  /** If the write renews the key's lease, the value that it puts. */
  readonly renews?: string;
}

interface Claimant {
  readonly keyUses: readonly KeyUse[];
}

/** The keys that a set of queued writes change, test or read. */
export class KeyClaims {
  readonly #changed = new Set<ByteString>();
  readonly #observed = new Map<ByteString, ("reads" | Condition)[]>();
  readonly #deleted: KeyRange[] = [];

  add({ keyUses }: Claimant): void {
    for (const use of keyUses) {
      if ("begin" in use) this.#deleted.push(use);
      else if (use.how === "changes") this.#changed.add(use.key);
      else this.#observed.getOrInsert(use.key, []).push(use.how);
    }
  }

  /** Whether a later request must stay behind one of these writes. */
  holdsBack({ keyUses }: Claimant): boolean {
    return keyUses.some((use) => "begin" in use ? this.#claimsPartOf(use) : this.#claimsKey(use));
  }

  #claimsPartOf(range: KeyRange): boolean {
    if (this.#deleted.some(({ begin, end }) => begin < range.end && range.begin < end)) return true;
    const isInside = (key: ByteString): boolean => isInRange(range, key);
    return this.#changed.keys().some(isInside) || this.#observed.keys().some(isInside);
  }

  #claimsKey({ key, how, renews }: OneKeyUse): boolean {
    if (this.#changed.has(key) || this.#deleted.some((range) => isInRange(range, key))) return true;
    const observers = how === "changes" ? this.#observed.get(key) ?? [] : [];
    // Let the renewal of a lease overtake the transactions that only test that the lease is still held.
    // Otherwise the lease could expire while its renewal waits behind them.
    return observers.some((each) => renews === undefined || !isLeaseGuard(each, renews));
  }
}

export function keyUsesOf({ request, keyspace, key }: StrongAsked): KeyUse[] {
  if (!isWrite(request)) return [];
  if (request.op === "delete_range") return [keyRangeOf(keyspace, request)];
  if (request.op !== "txn" && request.op !== "put_many") {
    return [{ key: keyspace.storeKey(key), how: "changes" }];
  }
  const use = (given: WireKey, how: OneKeyUse["how"], renews?: string): KeyUse[] => {
    const parsed = keyspace.parseKey(given);
    return parsed.ok ? [{ key: keyspace.storeKey(parsed.value), how, renews }] : [];
  };
  if (request.op === "put_many") return request.entries.flatMap(([each]) => use(each, "changes"));
  const renews = isRenewal(request);
  const usesOf = (each: Operation): KeyUse[] => {
    if (each.op === "delete_range") return [keyRangeOf(keyspace, each)];
    if (each.op === "get") return use(each.key, "reads");
    return use(each.key, "changes", renews && each.op === "put" ? each.value : undefined);
  };
  return [
    ...request.if.flatMap((condition) => use(condition.key, condition)),
    ...[...request.then, ...request.else].flatMap(usesOf),
  ];
}

/**
 * Whether the request renews leases: it only puts keys with a TTL, each on the condition that the key exists. The
 * library joins the renewals of a burst into one such transaction (`client/library/lease_writes.ts`).
 * `lease_requests_test.ts` fails if the library sends another shape.
 */
function isRenewal(request: Transaction): boolean {
  if (request.else.length > 0) return false;
  return request.then.every((put) => {
    if (put.op !== "put" || put.ttl_ms === undefined) return false;
    const provesExistence = (condition: Condition): boolean => {
      if ("value" in condition) return condition.value === put.value;
      return "exists" in condition || "version" in condition;
    };
    return request.if.some((each) => each.key === put.key && provesExistence(each));
  });
}

/**
 * Whether a condition tests only what a renewal does not change: that the key exists, or that it has `value`.
 */
function isLeaseGuard(observer: "reads" | Condition, value: string): boolean {
  if (observer === "reads") return false;
  return "exists" in observer || ("value" in observer && observer.value === value);
}
