/**
 * Decides whether a write must stay behind earlier writes that are queued. Two writes keep their order if
 * either changes a key that the other changes, tests or reads. A read never has to wait, because it need not
 * see writes that are not yet acknowledged.
 * @module
 */
import { type Condition, isWrite, type StrongRequest, type WireKey } from "../../../protocol/request.ts";
import type { StrongAsked } from "../asked.ts";

/** What a write does with one key. The key includes its keyspace. */
export interface KeyUse {
  readonly key: string;
  readonly how: "changes" | "reads" | Condition;
}

interface Claimant {
  readonly asked: StrongAsked;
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
  holdsBack({ asked, keyUses }: Claimant): boolean {
    const renewed = renewedValue(asked.request);
    return keyUses.some(({ key, how }) => {
      if (this.#changed.has(key)) return true;
      const observers = how === "changes" ? this.#observed.get(key) ?? [] : [];
      // Let the renewal of a lease overtake the transactions that only test that the lease is still held.
      // Otherwise the lease could expire while its renewal waits behind them.
      return observers.some((each) => renewed === undefined || !isLeaseGuard(each, renewed));
    });
  }
}

export function keyUsesOf({ request, keyspace, key }: StrongAsked): KeyUse[] {
  if (!isWrite(request)) return [];
  if (request.op !== "txn") return [{ key: `${keyspace.name} ${key}`, how: "changes" }];
  const use = (given: WireKey, how: KeyUse["how"]): KeyUse[] => {
    const parsed = keyspace.parseKey(given);
    return parsed.ok ? [{ key: `${keyspace.name} ${parsed.value}`, how }] : [];
  };
  return [
    ...request.if.flatMap((condition) => use(condition.key, condition)),
    ...[...request.then, ...request.else].flatMap((each) =>
      use(each.key, each.op === "get" ? "reads" : "changes")
    ),
  ];
}

/**
 * If the request renews a lease, the value that it writes; otherwise undefined. A renewal is a transaction
 * that only puts one key with a TTL, on the condition that the key exists.
 */
function renewedValue(request: StrongRequest): string | undefined {
  if (request.op !== "txn" || request.then.length !== 1 || request.else.length > 0) return undefined;
  const put = request.then[0]!;
  if (put.op !== "put" || put.ttl_ms === undefined) return undefined;
  const provesExistence = (condition: Condition): boolean => {
    if ("value" in condition) return condition.value === put.value;
    return !("absent" in condition);
  };
  return request.if.some((each) => each.key === put.key && provesExistence(each)) ? put.value : undefined;
}

/**
 * Whether a condition tests only what a renewal does not change: that the key exists, or that it has `value`.
 */
function isLeaseGuard(observer: "reads" | Condition, value: string): boolean {
  if (observer === "reads") return false;
  return "exists" in observer || ("value" in observer && observer.value === value);
}
