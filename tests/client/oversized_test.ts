/** A request that is too large for a replica fails with `too_large`, and is not encoded again and again. @module */
import { assertEquals } from "@std/assert";
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import type { Request } from "../../src/protocol/request.ts";
import { RECEIPT, ScriptedReplica } from "./library/scripted_replica.ts";

/** Sends a request whose every encoding seems to take a second. Resolves to its error and the number of encodings. */
async function sendSlowly(request: Request): Promise<[string | undefined, number]> {
  await using replica = new ScriptedReplica(() => RECEIPT);
  const replicas = [{ id: "r1", host: "127.0.0.1", port: Number(replica.address.split(":")[1]) }];
  const caller = new Caller({ link: new TcpLink({}), replicas, areAllMembers: true, timeoutMs: 60_000 });
  let count = 0;
  const toJSON = (): Request => {
    count++;
    return request;
  };
  const now = performance.now.bind(performance);
  performance.now = () => now() + 1000 * Math.min(count, 5);
  try {
    const { result } = await caller.request(Object.assign({ toJSON }, request));
    return [result.ok ? undefined : result.failure.code, count];
  } finally {
    Reflect.deleteProperty(performance, "now");
    caller.close();
  }
}

Deno.test("Values that cannot fit into a line are refused without being encoded", async () => {
  const put = { op: "put", key: "k", value: "x".repeat(40_000) } as const;
  assertEquals(await sendSlowly({ ...put, value: put.value.repeat(2) }), ["too_large", 0]);
  assertEquals(await sendSlowly({ op: "txn", if: [], then: [put], else: [put] }), ["too_large", 0]);
});

Deno.test("A request that is too large only when encoded tries one new connection", async () => {
  assertEquals(await sendSlowly({ op: "put", key: "k", value: "\0".repeat(40_000) }), ["too_large", 2]);
});
