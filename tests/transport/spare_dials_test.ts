/** How soon a link comes up when greetings are late or lost. @module */
import { assert, assertEquals } from "@std/assert";
import { ScriptedPeer } from "./scripted_peer.ts";

async function assertUpWithin(limitMs: number, peer: ScriptedPeer): Promise<void> {
  const tookMs = await peer.linkMs();
  assert(tookMs <= limitMs, `up after ${tookMs} ms instead of ${limitMs}`);
  assertEquals([...peer.open], [peer.kept]);
}

Deno.test("After a peer's slow start, lost welcomes do not wait for a timeout", async () => {
  for (const startMs of [300, 900, 2500]) {
    const peer = new ScriptedPeer((_, nowMs) => ({
      helloMs: Math.max(5, startMs - nowMs),
      welcomeMs: nowMs < startMs + 200 ? Infinity : 5,
    }));
    await assertUpWithin(startMs + 300, peer);
  }
});

Deno.test("After a slow welcome, lost hellos do not wait for a timeout", async () => {
  const peer = new ScriptedPeer((index) => ({
    helloMs: index < 2 || index > 5 ? 5 : Infinity,
    welcomeMs: [300, Infinity][index] ?? 5,
  }));
  await assertUpWithin(600, peer);
});

Deno.test("Spare dials do not delay a slow link", async () => {
  for (const helloMs of [60, 200, 600]) {
    for (const welcomeMs of [helloMs / 2, 2 * helloMs]) {
      await assertUpWithin(helloMs + welcomeMs, new ScriptedPeer(() => ({ helloMs, welcomeMs })));
    }
  }
});

Deno.test("A peer whose welcomes are all slow gets its link", async () => {
  for (const welcomeMs of [150, 400, 1200]) {
    await assertUpWithin(2 * welcomeMs + 100, new ScriptedPeer(() => ({ helloMs: 5, welcomeMs })));
  }
});

Deno.test("A peer that sends no hello, or no welcome, gets 24 spare dials and then one a second", async () => {
  for (const helloMs of [Infinity, 5]) {
    const peer = new ScriptedPeer(() => ({ helloMs, welcomeMs: Infinity }));
    assertEquals(await peer.linkMs(10_000), Infinity);
    assert(peer.dialCount <= 24 + 10, `${peer.dialCount} dials`);
    assert(peer.open.size <= 1, `${peer.open.size} dials`);
  }
});
