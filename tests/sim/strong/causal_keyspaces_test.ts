/** The ways that Guarantees calls safe for an article and a comment in different keyspaces. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const EVENTUAL = { keys: "text", default_level: "QUORUM" };
const STRONG = { keys: "text", mode: "strong" };

const CASES = [
  { article: "main", comment: "notes", level: "ONE", isSafe: true },
  { article: "ledger", comment: "ledger", level: "ONE", isSafe: true },
  { article: "ledger", comment: "main", level: "LINEARIZABLE", isSafe: true },
  { article: "main", comment: "ledger", level: "QUORUM", isSafe: true },
  { article: "ledger", comment: "main", level: "ONE", isSafe: false },
  { article: "main", comment: "ledger", level: "ONE", isSafe: false },
] as const;

Deno.test("A replica that is cut off denies the article of a comment only where Guarantees says so", async () => {
  const keyspace = { main: EVENTUAL, notes: EVENTUAL, ledger: STRONG };
  await using cluster = await SimCluster.start({ replicas: 3, keyspace });
  await cluster.advance(1500);
  const near = cluster.leader!;
  const far = near === "r3" ? "r2" : "r3";
  cluster.partition([far]);
  const sessionAfter = async (request: Parameters<SimCluster["request"]>[0]): Promise<string> => {
    const result = await cluster.request(request, { through: near });
    assert(result.ok && "receipt" in result.value, JSON.stringify(result));
    return result.value.receipt.session!;
  };
  for (const [index, each] of CASES.entries()) {
    const article = { keyspace: each.article, key: `article${index}` };
    const comment = { keyspace: each.comment, key: `comment${index}` };
    const writer = await sessionAfter({ op: "put", ...article, value: "x", session: "" });
    await sessionAfter({ op: "put", ...comment, value: "x", session: writer });
    const session = await sessionAfter({ op: "get", ...comment, session: "" });
    const result = await cluster.request(
      { op: "get", ...article, level: each.level, session },
      { through: far },
    );
    const isDenied = !result.ok && result.failure.code === "not_found" && !result.failure.maybe_stale;
    assertEquals(isDenied, !each.isSafe, JSON.stringify(each));
  }
});
