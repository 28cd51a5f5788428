/** The events of an HTTP watch for entries that are not atomic, and the cursors inside them. @module */
import { assert, assertEquals } from "@std/assert";
import { batchEvents } from "../../../src/http/routes/watch_events.ts";
import type { Changes } from "../../../src/protocol/reply.ts";
import type { Request, WatchRequest } from "../../../src/protocol/request.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("The events of a batch have short lines, and each resumes on every replica, also on one without a copy", () => {
  const cluster = new StagedCluster({
    memberCount: 4,
    main: { keys: "text", mode: "strong", replication: 3 },
  });
  cluster.tick(1000);
  const ask = (request: Request, through = "r2"): unknown => {
    const stage = cluster.stage(through);
    const id = stage.request(request);
    cluster.carry();
    while (stage.reply(id) === undefined) cluster.tick(20);
    const result = stage.reply(id)!;
    assert(result.ok, JSON.stringify(result));
    return result.value.kind === "changes" && result.value.changes;
  };
  const poll = (asked: Omit<WatchRequest, "op">, through?: string): Changes =>
    ask({ op: "watch", prefix: "a/", wait_ms: 0, ...asked }, through) as Changes;
  const keys = Array.from({ length: 700 }, (_, at) => `${at % 10 === 0 ? "b" : "a"}/${999 - at}`);
  const wanted = keys.filter((key) => key.startsWith("a/"));
  const batches = [keys.map((key) => [key, "x".repeat(40)] as const), keys.map((key) => [key] as const)];
  for (const entries of batches) {
    const { next: after } = poll({});
    ask({ op: "put_many", entries });
    cluster.tick(200);
    for (const through of cluster.stages.keys()) {
      const { changes, next } = poll({ after, numbered: true }, through);
      const events = [...batchEvents({ changes, next, isReset: false, isStale: false }, after)].map(String);
      assert(events.length > 1 && events.every(({ length }) => length < 64 * 1024), through);
      let count = 0;
      for (const event of events) {
        assert(!event.includes("position"));
        const data = JSON.parse(/^data: (.*)$/m.exec(event)![1]!);
        count += data.changes.length;
        assertEquals(poll({ after: data.next }).changes.map(({ key }) => key), wanted.slice(count), through);
      }
    }
  }
});
