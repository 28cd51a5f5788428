/** Tests of `src/host/local_client.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ok } from "../../src/base/failure.ts";
import { LocalClient } from "../../src/host/local_client.ts";
import { HTTP_REQUESTS_MAX } from "../../src/protocol/limits.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { RequestId } from "../../src/protocol/request.ts";

const REPLY: Reply = { kind: "faults", replica: "r1", faults: [] };

Deno.test("A local request gets the reply to its id, and replies for the transport are not accepted", async () => {
  const ids: RequestId[] = [];
  const local = new LocalClient((id) => void ids.push(id));
  const first = local.ask({ op: "status" });
  const second = local.ask({ op: "status" });
  assert(ids.every((id) => id < 0), "a transport numbers from 1");
  assertEquals([local.onReply(1, ok(REPLY)), local.onReply(ids[1]!, ok(REPLY))], [false, true]);
  assertEquals(await second, ok(REPLY));
  assertEquals([local.onReply(ids[1]!, ok(REPLY)), local.waitingCount], [true, 1]);
  local.onReply(ids[0]!, ok(REPLY));
  assertEquals(await first, ok(REPLY));
});

Deno.test("A reply may arrive before the request was completely passed on", async () => {
  const local: LocalClient = new LocalClient((id) => void local.onReply(id, ok(REPLY)));
  assertEquals(await local.ask({ op: "status" }), ok(REPLY));
});

Deno.test("The number of local requests in flight is limited", async () => {
  const ids: RequestId[] = [];
  const local = new LocalClient((id) => void ids.push(id));
  for (let i = 0; i < HTTP_REQUESTS_MAX; i++) local.ask({ op: "status" });
  const refused = await local.ask({ op: "status" });
  assert(!refused.ok);
  assertEquals([refused.failure.code, ids.length], ["overloaded", HTTP_REQUESTS_MAX]);
  local.onReply(ids[0]!, ok(REPLY));
  local.ask({ op: "status" });
  assertEquals(ids.length, HTTP_REQUESTS_MAX + 1);
});

Deno.test("When the replica ends, requests in flight fail with an unknown outcome, and later ones are refused", async () => {
  const ids: RequestId[] = [];
  const local = new LocalClient((id) => void ids.push(id));
  const open = local.ask({ op: "status" });
  local.end("r1");
  const [failed, refused] = [await open, await local.ask({ op: "status" })];
  assert(!failed.ok && !refused.ok);
  assertEquals([failed.failure.code, refused.failure.code, ids.length], ["timeout", "unavailable", 1]);
});
