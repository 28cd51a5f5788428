/** Tests of `src/start/live_members.ts`: what a server without a cluster file tells the others. @module */
import { assert } from "@std/assert";
import type { Agreement } from "../../src/config/cluster.ts";
import { LiveMembers, type ViewOptions } from "../../src/start/live_members.ts";
import { configOf, ReplicaStage } from "../harness/replica_stage.ts";

Deno.test("A server that stores a value or a tombstone does not call itself empty", async () => {
  const stage = ReplicaStage.whole({ memberCount: 1 });
  // `describe` needs neither a clock nor other servers.
  const members = new LiveMembers({ self: "127.0.0.1:8001" } as ViewOptions);
  members.serve({
    config: { ...configOf({ memberCount: 1 }), agreement: { number: 0 } as Agreement },
    selfId: stage.id,
    ask: (request) => Promise.resolve(stage.reply(stage.request(request))!),
    status: () => stage.status(),
  });
  const isEmpty = async (): Promise<boolean> => (await members.describe() as { empty: boolean }).empty;
  assert(await isEmpty());
  stage.put(7, "x");
  assert(!await isEmpty());
  stage.delete(7);
  assert(!await isEmpty());
});
