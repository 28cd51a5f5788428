import { assert, assertEquals } from "@std/assert";
import { Pace } from "../../src/backup/pace.ts";
import { ok } from "../../src/base/failure.ts";
import type { Status } from "../../src/protocol/status.ts";

/** The time of 500 pages of 10 ms, beside this many requests a second. */
async function durationBeside(perSecond: number): Promise<number> {
  let [nowMs, pages] = [0, 0];
  const status = (): unknown => ({ uptime_ms: nowMs, requests: [{ ok: pages + perSecond * nowMs / 1000 }] });
  const pace = new Pace({
    live: ["r1", "silent"],
    nowMs: () => nowMs,
    pause: (ms) => Promise.resolve(void (nowMs += ms)),
    send: (_, id) =>
      new Promise((resolve) => id === "r1" && resolve(ok({ kind: "status", status: status() as Status }))),
  });
  for (; pages < 500; pages++, nowMs += 10) await pace.rest();
  return nowMs;
}

Deno.test("A backup rests only while others use the cluster, and then for at most three quarters of its time", async () => {
  assertEquals(await durationBeside(0), 5000);
  const [light, heavy] = [await durationBeside(50), await durationBeside(50_000)];
  assert(light > 5000 && light < 7000 && heavy > 18_000 && heavy <= 20_000, `${light} ${heavy}`);
});
