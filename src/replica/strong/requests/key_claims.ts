/**
 * Says which writes must stay behind those that wait. Two writes keep their order if either changes a key that the
 * other one changes, tests or reads. Reads have no order among writes that are not yet acknowledged.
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

/** The keys of some writes. */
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
      // A lease would expire if its renewal waited for the transactions that it guards.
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

/** The value that a lease's renewal writes: it only puts one key with a time to live, provided that the key exists. */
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

/** Whether a condition asks only what a renewal with this value leaves as it is. */
function isLeaseGuard(observer: "reads" | Condition, value: string): boolean {
  if (observer === "reads") return false;
  return "exists" in observer || ("value" in observer && observer.value === value);
}
