/**
 * Chooses the keys of a workload, so that it overwrites no value that a workload has not written.
 *
 * A run gets text keys of its own. A keyspace has only 256 byte keys, so runs share these with each other and with
 * applications, and recognize the values of earlier runs by a prefix.
 * @module
 */
import { counted } from "../../base/counted.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Caller } from "../../client/caller.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { WireKey } from "../../protocol/request.ts";
import { UsageError } from "../text/arguments.ts";
import { askHoldings, type HoldingsView, type KeyView } from "../view/cluster.ts";
import { KeyHolders } from "../view/holders.ts";
import { BYTE_KEYS_MAX } from "./plan.ts";

const BYTE_VALUE_PREFIX = "workload-";

/** The values in byte keys: the prefix, the id of the run, a counter, and the padding of `requestOf`. */
const BYTE_VALUE = new RegExp(`^${BYTE_VALUE_PREFIX}[0-9a-f]{8}\\.[0-9]+[.\u0001]*$`);

/** The text with which each value of a run begins. */
export function valuePrefix(run: string, { keys }: KeyspaceConfig): string {
  return keys === "byte" ? BYTE_VALUE_PREFIX + run : run;
}

/**
 * Chooses `count` keys: new text keys, or the lowest byte keys that are free. Fails if a replica does not answer,
 * because it may have the only copy of a value. Throws `UsageError` if too few byte keys are free.
 */
export async function chooseKeys(
  caller: Caller,
  { config: { members }, keyspace, count, run }: {
    readonly config: ClusterConfig;
    readonly keyspace: KeyspaceConfig;
    readonly count: number;
    readonly run: string;
  },
): Promise<Result<WireKey[], Failure>> {
  if (keyspace.keys === "text") return ok(Array.from({ length: count }, (_, index) => `${run}-${index}`));
  const holders = new KeyHolders(keyspace, members);
  const unread = Array.from({ length: BYTE_KEYS_MAX }, (_, key) => key);
  const free: number[] = [];
  while (free.length < count && unread.length > 0) {
    const keys = unread.splice(0, count - free.length);
    const view = await askHoldings(caller, members, keyspace.name, keys.map(String), holders);
    const failure = unreadFailure(view);
    if (failure !== undefined) return fail(failure);
    const taken = view.keys.filter(hasForeignValue).map(({ key }) => Number(key));
    free.push(...keys.filter((key) => !taken.includes(key)));
  }
  if (free.length === count) return ok(free);
  const fewer = free.length === 0 ? "" : `use --keys ${free.length}, or `;
  throw new UsageError(
    `workload needs ${counted(count, "key")}, but ${BYTE_KEYS_MAX - free.length} of the ${BYTE_KEYS_MAX} ` +
      `keys of "${keyspace.name}" have values that it would overwrite; ${fewer}choose another keyspace with --keyspace`,
  );
}

/** The failure of a workload on byte keys, if a replica has not reported its existing values. */
export function unreadFailure({ failures: [silent] }: HoldingsView): Failure | undefined {
  if (silent === undefined) return undefined;
  const [id, { code, message }] = silent;
  return {
    code,
    message: `cannot read the existing values from ${id}: ${message}; a workload on byte keys needs them. ` +
      "A workload on text keys uses new keys, and does not need to read any",
    definite: true,
  };
}

/** Whether any copy or sibling of the key has a value that no workload has written. */
function hasForeignValue({ held }: KeyView): boolean {
  return [...held.values()].flat().some(({ value }) => value !== undefined && !BYTE_VALUE.test(value));
}
