/** A partition outside the code of quartet: a cable between network namespaces is unplugged. @module */
import { unless } from "../harness/abilities.ts";
import { NamespaceCluster, whyNoNamespaces } from "../harness/namespaces.ts";
import { partitionStory } from "./partition_story.ts";

Deno.test(
  unless(await whyNoNamespaces(), "After an unplugged cable, all copies become equal without reads"),
  async () => {
    await using cluster = await NamespaceCluster.start({ keyspace: { default_level: "ONE" } });
    await partitionStory(cluster);
  },
);
