/** The cluster with which a run begins, and its file. @module */
import type { Random } from "../../base/random.ts";
import type { ClusterTable } from "../../config/agreed.ts";
import { type ClusterConfig, parseClusterConfig } from "../../config/cluster.ts";

/** The name of a keyspace says its kind. */
export const KINDS: Readonly<Record<string, ClusterTable>> = {
  items: { keys: "text" },
  carts: { keys: "text", siblings: true },
  ledger: { keys: "text", mode: "strong" },
  locks: { keys: "text", mode: "strong" },
  shelf: { keys: "text", partitioner: "all" },
};

export const SETTINGS = { segment_bytes: 65_536, store_memory_bytes: 65_536, value_bytes_max: 1024 };
const SPARE_COUNT = 2;

/** The cluster with which a run begins. */
export interface Plan {
  /** The numbers in the ids and addresses of the machines, the founders first. */
  readonly ids: readonly number[];
  readonly founderCount: number;
  /** `K` of a cluster without a file. */
  readonly copies?: number | undefined;
  /** The keyspaces of a file, each with its number of copies. */
  readonly keyspaces: Readonly<Record<string, number>>;
}

/** Undefined if the content is invalid. */
export function fileOf(content: ClusterTable): ClusterConfig | undefined {
  const parsed = parseClusterConfig(content);
  return parsed.ok ? parsed.value : undefined;
}

export function addressOf({ host }: { readonly host: string }): string {
  return `${host}:7411`;
}

export function drawPlan(random: Random): Plan {
  const founderCount = random.pick([1, 1, 2, 2, 3, 3, 3, 3, 4, 5]);
  const names = random.shuffle(Object.keys(KINDS)).slice(0, random.between(1, 3));
  return {
    founderCount,
    copies: random.chance(200) ? random.between(1, 3) : undefined,
    ids: random.shuffle(Array.from({ length: founderCount + SPARE_COUNT }, (_, index) => index + 1)),
    keyspaces: Object.fromEntries(
      names.map((name) => [name, Math.min(founderCount, random.pick([1, 2, 3, 3]))]),
    ),
  };
}

export function firstFile(
  founders: readonly { readonly id: string; readonly host: string }[],
  keyspaces: Plan["keyspaces"],
): ClusterConfig {
  const names = Object.keys(keyspaces);
  const tables = names.map((name) => [name, { ...KINDS[name], replication: keyspaces[name] }]);
  return fileOf({
    cluster: "lab",
    ...(names.length > 1 && { default_keyspace: names[0] }),
    replica: founders.map((each) => ({ id: each.id, address: addressOf(each) })),
    keyspace: Object.fromEntries(tables),
    settings: SETTINGS,
  })!;
}
