/** Random changes of members, copies and keyspaces, while clients write. @module */
import { assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { sized } from "../../harness/sized.ts";

const KEYS = Array.from({ length: 20 }, (_, index) => `key ${index}`);
const MEMBERS = ["r1", "r2", "r3", "r4", "r5", "r6"];
const CHANGES = 12;

/** The members, and the options of each keyspace. */
interface Plan {
  readonly members: readonly string[];
  readonly keyspaces: Readonly<Record<string, ClusterTable>>;
}

function optionsOf(name: string, random: Random): ClusterTable {
  if (name === "ledger") return { keys: "text", mode: "strong", replication: 3 };
  const partitioner = random.pick(["all", "consistent-hash"]);
  return { keys: "text", partitioner, replication: random.between(2, 3) };
}

/** The plan after a member has joined, left or been replaced, or after a change of one keyspace. */
function changed({ members, keyspaces }: Plan, random: Random): Plan {
  if (random.chance(500)) {
    const joining = random.chance(700) ? MEMBERS.filter((id) => !members.includes(id)) : [];
    const joined = joining.length === 0 ? members : [...members, random.pick(joining)].sort();
    const leaver = joined.length > 3 && random.chance(500) ? random.pick(members) : undefined;
    return { members: joined.filter((id) => id !== leaver), keyspaces };
  }
  const name = random.pick(["main", "carts", "ledger"]);
  const { [name]: options, ...rest } = keyspaces;
  const isDropped = options !== undefined && name !== "main" && random.chance(500);
  return { members, keyspaces: isDropped ? rest : { ...rest, [name]: optionsOf(name, random) } };
}

function tableOf({ members, keyspaces }: Plan): ClusterTable {
  const replica = members.map((id) => ({ id, address: `stage:${id.slice(1)}` }));
  return { cluster: "stage", default_keyspace: "main", replica, keyspace: keyspaces, settings: {} };
}

for (let seed = 1; seed <= sized(2, 6); seed++) {
  Deno.test(`H26, H28: no acknowledged write is lost by random changes: seed ${seed}`, () => {
    const random = new Random(seed);
    let plan: Plan = {
      members: ["r2", "r3", "r4"],
      keyspaces: Object.fromEntries(
        ["main", "carts", "ledger"].map((name) => [name, optionsOf(name, random)]),
      ),
    };
    const changing = new ChangingCluster(tableOf(plan));
    const values = new Map<string, string>();
    let count = 0;
    const use = (): void => {
      for (const keyspace of Object.keys(plan.keyspaces)) {
        for (const key of KEYS) {
          const name = `${keyspace} ${key}`;
          const known = values.get(name);
          const outcome = changing.ask(random.pick(plan.members), { op: "get", keyspace, key });
          if (known !== undefined) assertEquals(outcome.split(" ")[1], known, `${name}: ${outcome}`);
          if (random.chance(700)) continue;
          const value = `v${++count}`;
          const written = changing.ask(random.pick(plan.members), { op: "put", keyspace, key, value });
          assertEquals(written.split(" ")[0], "written", `${name}: ${written}`);
          values.set(name, value);
        }
      }
    };
    use();
    for (let change = 0; change < CHANGES; change++) {
      const next = changed(plan, random);
      // A move that has not ended, or too few replicas with the data of a dropped keyspace.
      if (changing.begin(tableOf(next)) !== undefined) continue;
      plan = next;
      use();
      if (random.chance(300)) continue;
      changing.end();
      use();
    }
  });
}
