/** The configuration that the simulator expects of all members at the end of a run. @module */
import { assert, assertEquals } from "@std/assert";
import { parseClusterConfig } from "../../../src/config/cluster.ts";
import type { Known } from "../../../src/messages/configuration.ts";
import { afterForce } from "../../../src/placement/changes.ts";
import { ConfigurationWatch } from "../../../src/sim/configuration_watch.ts";

const config = parseClusterConfig({
  cluster: "test",
  replica: [1, 2, 3].map((number) => ({ id: `r${number}`, address: `127.0.0.1:741${number}` })),
  keyspace: { main: { keys: "text", replication: 3 } },
});
assert(config.ok, JSON.stringify(config));
const first = config.value;
const value = { content: first.content };
const AGREED = { number: 1, value };
const FORCED = afterForce(1, value, { by: "r1", wallMs: 5000 });

/** The expected number after all members have stored `AGREED`, and then these configurations. */
function expectedAfter(...votes: [id: string, chosen: Known, directory: number][]): number {
  const watch = new ConfigurationWatch(first, (sentence) => {
    throw new Error(sentence);
  });
  for (const { id } of first.members) watch.onVote(id, { chosen: AGREED }, 0);
  for (const [id, chosen, directory] of votes) watch.onVote(id, { chosen, abstains: true }, directory);
  watch.dropLostBranch();
  return watch.newest.number;
}

Deno.test("A forced change is not expected after its only directory is lost", () => {
  assertEquals(expectedAfter(["r1", FORCED, 0], ["r1", AGREED, 1]), AGREED.number);
});

Deno.test("A forced change is expected as long as one directory that has stored it remains", () => {
  assertEquals(expectedAfter(["r1", FORCED, 0], ["r1", AGREED, 0]), FORCED.number);
  assertEquals(expectedAfter(["r1", FORCED, 0], ["r2", FORCED, 0], ["r1", AGREED, 1]), FORCED.number);
});

Deno.test("A change that a majority has chosen is expected even after the loss of a directory", () => {
  assertEquals(expectedAfter(["r1", { number: 2, value }, 0], ["r1", AGREED, 1]), 2);
});

Deno.test("A new directory may vote on a branch that the lost one has jumped over, but not on that one's own", () => {
  const complaintsAfter = (chosen: Known): number => {
    let count = 0;
    const watch = new ConfigurationWatch(first, () => void count++);
    for (const known of [AGREED, FORCED]) watch.onVote("r1", { chosen: known }, 1);
    watch.onVote("r1", { chosen }, 2);
    return count;
  };
  assertEquals([AGREED, { number: 2, value }, FORCED].map(complaintsAfter), [1, 0, 1]);
});
