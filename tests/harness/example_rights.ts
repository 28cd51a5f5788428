/** Three tokens for the keyspace `carts`, in a cluster whose keyspace `payroll` none of them may see. @module */
import type { Grant } from "../../src/protocol/agreed.ts";
import type { Bearer, Rules } from "../../src/protocol/rights.ts";
import type { Status } from "../../src/protocol/status.ts";
import { bearerOf } from "../../src/transport/secret_proof.ts";

export function tokenNamed(name: string): string {
  return `quartet-token.${name}.${String(name.charCodeAt(0)).padStart(64, "0")}`;
}

export function bearerNamed(name: string): Bearer {
  return bearerOf(tokenNamed(name))!;
}

export function exampleRules(): Rules & { readonly agreement: { readonly tokens: Record<string, Grant> } } {
  const grant = (name: string, rights: Partial<Grant>): [string, Grant] => [
    name,
    { hash: bearerNamed(name).hash, read: [], write: [], monitor: false, ...rights },
  ];
  const tokens = Object.fromEntries([
    grant("reader", { read: ["carts", "removed"] }),
    grant("writer", { write: ["carts"] }),
    grant("monitor", { monitor: true }),
  ]);
  return {
    defaultKeyspace: "payroll",
    keyspaces: new Map([["carts", {}], ["payroll", {}]]),
    agreement: { tokens },
  };
}

const GROUP = {
  role: "leader",
  voter: true,
  term: 1,
  commit: 1,
  applied: 1,
  last: 1,
  log: 1,
  members: [],
} as const;

/** The status of a replica with a warning. */
export const STATUS: Status = {
  ...{ id: "r1", cluster: "lab", identity: "a.1", epoch: "ab", version: "0.2.0", uptime_ms: 1, wall_ms: 1 },
  ...{ ready: true, recovering: false, disk_full: false, counters: { held_keys_payroll: 1 } },
  peers: [{ id: "r2", address: "127.0.0.1:7412", alive: true, recovering: false, hints: 3, hint_bytes: 9 }],
  digest: { members: "r1,r2", "keyspace.carts": "", "keyspace.payroll": "" },
  groups: [{ keyspace: "carts", ...GROUP }, { keyspace: "payroll", ...GROUP }],
  warnings: [{ name: "damage", text: "payroll is damaged" }],
};
