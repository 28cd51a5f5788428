/**
 * Makes the condition of a lease fail once another lease has taken its key, even with the same value.
 *
 * The replicated state cannot tell the two apart: they have the same value, and each renewal changes the version. So the
 * leader decides, from the leases that it has applied or logged, and replaces the condition with one on the version.
 * The entry is then an ordinary transaction, which all members apply alike.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import type { Condition, TransactionRequest } from "../../../protocol/request.ts";
import type { Group } from "../group.ts";

/** No value has this version. */
const NO_VERSION = 0;

/**
 * The conditions to evaluate in place of `conditions`, which are those of the request with canonical keys. Requires:
 * they are evaluated now, or, if `isLogged`, proposed before any other command.
 */
export function decideLeases(
  conditions: readonly Condition[],
  { lease_stamps }: TransactionRequest,
  group: Group,
  { isLogged }: { readonly isLogged: boolean },
): readonly Condition[] {
  if (lease_stamps === undefined) return conditions;
  return conditions.map((condition, at) => {
    const own = lease_stamps[at] ?? undefined;
    if (own === undefined || !("value" in condition)) return condition;
    const { key, value } = condition;
    const holder = group.state.leases?.leaseStampOf(key) ?? own;
    if (holder > own) {
      mark("strong requests: another lease has taken the key of a condition");
      return { key, version: NO_VERSION };
    }
    const writes = isLogged ? group.unappliedLeases(key) : [];
    if (writes.every(({ leaseStamp }) => leaseStamp === own)) return condition;
    // The other lease's write has conditions of its own, and may yet fail. So expect the version that the key has if it
    // does: that of the last renewal.
    const stored = group.state.get(key);
    if (stored?.value !== value) return { key, version: NO_VERSION };
    const renewal = writes.findLast(({ leaseStamp }) => leaseStamp === own);
    return { key, version: (renewal ?? stored).stamp };
  });
}
