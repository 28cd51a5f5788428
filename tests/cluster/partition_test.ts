/** A partition that replicas cause themselves, by injected faults. @module */
import { assertEquals } from "@std/assert";
import { clusterTest } from "../harness/processes.ts";
import { partitionStory } from "./partition_story.ts";

clusterTest(
  "After a partition by faults, all copies become equal without reads",
  { inProcess: true, keyspace: { default_level: "ONE" }, top: { faults: true } },
  (cluster) => {
    const expectOk = async (...words: string[]): Promise<void> => {
      const { code, stderr } = await cluster.client(...words);
      assertEquals(code, 0, stderr);
    };
    return partitionStory({
      client: (_, args, input = "") => cluster.clientWithInput(input, ...args),
      cut: () => expectOk("fault", "partition", "r1,r2", "r3,r4", "--for", "10m"),
      heal: () => expectOk("fault", "heal"),
    });
  },
);
