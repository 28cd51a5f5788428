/** Scans of simulated clusters whose copies differ, so that some digests match and others do not. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { scanPages } from "../../../src/client/pages.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

for (const replicas of [3, 5]) {
  Deno.test(`With copies that differ on ${replicas} replicas, a scan at QUORUM or ALL shows every write at QUORUM`, async () => {
    const answers = { same: 0, whole: 0 };
    await using cluster = await SimCluster.start({
      replicas,
      keyspace: {
        main: {
          keys: "text",
          partitioner: "consistent-hash",
          replication: 3,
          hinted_handoff: false,
          anti_entropy: false,
        },
      },
      meter: {
        onSent: (message) => message.type === "scanned" && answers[message.same ? "same" : "whole"]++,
        onCommitted: () => {},
      },
    });
    const random = new Random(replicas);
    const expected = new Map<string, string>();
    for (let round = 0; round <= replicas; round++) {
      if (round > 0) cluster.fault({ kind: "kill", replicas: [`r${round}`] });
      await cluster.advance(100);
      for (let count = round === 0 ? 60 : 4; count > 0; count--) {
        const key = `k${random.below(60)}`;
        if (random.chance(300)) expected.delete(key);
        else expected.set(key, `v${round}`);
        await (expected.has(key) ? cluster.put(key, expected.get(key)!) : cluster.delete(key));
      }
      cluster.heal();
      await cluster.advance(1500);
    }
    for (let turn = 0; turn < 30; turn++) {
      const [level, limit] = [random.pick(["QUORUM", "ALL"] as const), random.pick([2, 5, 11, undefined])];
      const [through, keys_only] = [`r${1 + turn % replicas}`, random.chance(300) || undefined];
      const reverse = turn % 2 === 1 || undefined;
      const found = [];
      for await (
        const page of scanPages((last) =>
          cluster.request(
            { op: "scan", level, limit, keys_only, reverse, [reverse ? "before" : "after"]: last },
            { through },
          )
        )
      ) {
        assert(page.ok);
        found.push(...page.value.entries.map(({ key, value }) => [key, value]));
      }
      assertEquals(
        reverse ? found.reverse() : found,
        [...expected.keys()].sort().map((key) => [key, keys_only ? undefined : expected.get(key)]),
      );
    }
    assert(answers.same > 50 && answers.whole > 50, JSON.stringify(answers));
  });
}
