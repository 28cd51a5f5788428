/**
 * Decides whether a write must stay behind earlier writes that are queued. Two writes keep their order if
 * either changes a key that the other changes, tests or reads. A read never has to wait, because it need not
 * see writes that are not yet acknowledged.
 * @module
 */
import { type Condition, isWrite, type Transaction, type WireKey } from "../../../protocol/request.ts";
import type { StrongAsked } from "../asked.ts";

/** What a write does with one key. The key includes its keyspace. */
export interface KeyUse {
  readonly key: string;
  readonly how: "changes" | "reads" | Condition;
  /** If the write renews the key's lease, the value that it puts. */
  readonly renews?: string;
}

interface Claimant {
  readonly keyUses: readonly KeyUse[];
}

/** The keys that a set of queued writes change, test or read. */
export class KeyClaims {
  readonly #changed = new Set<string>();
  readonly #observed = new Map<string, ("reads" | Condition)[]>();

  add({ keyUses }: Claimant): void {
    for (const { key, how } of keyUses) {
      if (how === "changes") this.#changed.add(key);
      else if (this.#observed.has(key)) this.#observed.get(key)!.push(how);
      else this.#observed.set(key, [how]);
    }
  }

  /** Whether a later request must stay behind one of these writes. */
  holdsBack({ keyUses }: Claimant): boolean {
    return keyUses.some(({ key, how, renews }) => {
      if (this.#changed.has(key)) return true;
      const observers = how === "changes" ? this.#observed.get(key) ?? [] : [];
      // Let the renewal of a lease overtake the transactions that only test that the lease is still held.
      // Otherwise the lease could expire while its renewal waits behind them.
      return observers.some((each) => renews === undefined || !isLeaseGuard(each, renews));
    });
  }
}

export function keyUsesOf({ request, keyspace, key }: StrongAsked): KeyUse[] {
  if (!isWrite(request)) return [];
  if (request.op !== "txn" && request.op !== "put_many") {
    return [{ key: `${keyspace.name} ${key}`, how: "changes" }];
  }
  const use = (given: WireKey, how: KeyUse["how"], renews?: string): KeyUse[] => {
    const parsed = keyspace.parseKey(given);
    return parsed.ok ? [{ key: `${keyspace.name} ${parsed.value}`, how, renews }] : [];
  };
  if (request.op === "put_many") return request.entries.flatMap(([each]) => use(each, "changes"));
  const renews = isRenewal(request);
  return [
    ...request.if.flatMap((condition) => use(condition.key, condition)),
    ...[...request.then, ...request.else].flatMap((each) =>
      use(
        each.key,
        each.op === "get" ? "reads" : "changes",
        renews && each.op === "put" ? each.value : undefined,
      )
    ),
  ];
}

/**
 * Whether the request renews leases: it only puts keys with a TTL, each on the condition that the key exists. The
 * library joins the renewals of a burst into one such transaction (`client/library/lease_writes.ts`).
 */
function isRenewal(request: Transaction): boolean {
  if (request.else.length > 0) return false;
  return request.then.every((put) => {
    if (put.op !== "put" || put.ttl_ms === undefined) return false;
    const provesExistence = (condition: Condition): boolean => {
      if ("value" in condition) return condition.value === put.value;
      return !("absent" in condition);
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
