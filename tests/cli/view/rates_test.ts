/** Tests of `src/view/rates.ts`: the rates between two reports of the replicas. @module */
import { assertEquals } from "@std/assert";
import { type Look, rateRows, ratesByKeyspace, requestsPerSecond } from "../../../src/view/rates.ts";
import type { RequestStatus, Status } from "../../../src/protocol/status.ts";

/** Successful puts in the bucket of 1 ms, and failed ones in that of 2.5 s, as `status` reports them. */
function look(
  atMs: number,
  { ok, failed, uptimeMs = atMs }: { ok: number; failed: number; uptimeMs?: number },
): Look {
  const times = Array.from({ length: 15 }, (_, index) => index === 1 ? ok : index === 11 ? failed : 0);
  const requests: RequestStatus[] = [{ keyspace: "main", ok, failed, times }];
  return { atMs, status: { uptime_ms: uptimeMs, requests } as unknown as Status };
}

Deno.test("Requests per second, failures and latencies are those between two reports, over all replicas", () => {
  const before = new Map([
    ["r1", look(1000, { ok: 100, failed: 0 })],
    ["r2", look(1000, { ok: 10, failed: 3 })],
  ]);
  const now = new Map([
    ["r1", look(3000, { ok: 300, failed: 0 })],
    ["r2", look(3000, { ok: 10, failed: 7 })],
    ["r3", look(3000, { ok: 999, failed: 999 })],
  ]);
  assertEquals(rateRows(ratesByKeyspace(before, now)), [
    ["keyspace", "requests/s", "failed/s", "p50", "p99"],
    ["main", "102", "2", "≤ 1 ms", "≤ 2500 ms"],
  ]);
  assertEquals(requestsPerSecond(before.get("r1"), now.get("r1")!), 100);
  assertEquals(requestsPerSecond(undefined, now.get("r3")!), undefined, "seen once");
});

Deno.test("A replica that was restarted counts from 0, and a keyspace at rest has no latency", () => {
  const before = new Map([["r1", look(10_000, { ok: 500, failed: 0 })]]);
  const restarted = new Map([["r1", look(11_000, { ok: 20, failed: 0, uptimeMs: 400 })]]);
  assertEquals(rateRows(ratesByKeyspace(before, restarted))[1], ["main", "20", "0", "≤ 1 ms", "≤ 1 ms"]);
  const idle = new Map([["r1", look(11_000, { ok: 500, failed: 0 })]]);
  assertEquals(rateRows(ratesByKeyspace(before, idle))[1], ["main", "0", "0", "", ""]);
});
