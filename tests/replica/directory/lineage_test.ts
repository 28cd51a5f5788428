/** Tests of `src/replica/directory/lineage.ts`: what a replica does when a peer has started again. @module */
import { assertEquals } from "@std/assert";
import { decodeText } from "../../../src/base/bytes.ts";
import type { Heartbeat, Start } from "../../../src/messages/heartbeat.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import { Lineage, type LineageRecord } from "../../../src/replica/directory/lineage.ts";
import { stampOf } from "../../../src/versions/stamp.ts";

const FIRST: Start = { epoch: "e2", number: 1, token: 11, ceiling: 0 };
const SECOND: Start = { ...FIRST, number: 2, token: 22 };

/** The lineage of r1, which knows the first start of r2, and the records that it has stored. No time passes. */
function knowingR2(
  onForgotten = (_stamp: number): void => {},
): { readonly lineage: Lineage; readonly records: LineageRecord[] } {
  const records: LineageRecord[] = [];
  const apply = (writes: StoreWrite[]): void =>
    void records.push(JSON.parse(decodeText(writes.at(-1)!.value)));
  const lineage = new Lineage({
    core: {
      epoch: "e1",
      store: { get: () => undefined },
      queue: { now: { monotonicMs: 0, wallMs: 0 }, apply },
      config: { keyspaces: new Map(), settings: { clockSkewMaxMs: 10_000 } },
    } as never,
    entropy: { uint32: () => 7 },
    ...{ onForgotten, onWentBack: () => [], exclude: () => [], onSuperseded: () => [] },
  });
  lineage.recover();
  hear(lineage, { start: FIRST });
  return { lineage, records };
}

function hear(lineage: Lineage, fields: Partial<Heartbeat>): void {
  lineage.onHeartbeat("r2", {
    type: "heartbeat",
    epoch: "e2",
    known_epochs: [],
    wall_ms: 0,
    recovering: false,
    ...fields,
  });
}

Deno.test("H32: a peer that has started again is ignored in Raft until it has checked its past", () => {
  const { lineage } = knowingR2();
  hear(lineage, { start: SECOND });
  const types = ["group", "vote", "voted", "written"] as const;
  assertEquals(types.filter((type) => lineage.accepts("r2", type)), ["written"]);
  hear(lineage, { start: SECOND, checked: FIRST.token });
  assertEquals(types.filter((type) => lineage.accepts("r2", type)), [...types]);
});

Deno.test("H32: the new start of a peer is stored at once", () => {
  const { lineage, records } = knowingR2();
  hear(lineage, { start: SECOND, checked: FIRST.token });
  assertEquals(records.at(-1)!.peers.r2, SECOND);
});

Deno.test("H9: an old copy skips past the clock of a peer, unless that is far ahead", () => {
  const adopts = (wall_ms: number): boolean => {
    const stamps: number[] = [];
    const { lineage } = knowingR2((stamp) => void stamps.push(stamp));
    hear(lineage, { wall_ms, known_start: { epoch: "e1", number: 5, token: 55, ceiling: 0 } });
    return stamps.some((stamp) => stamp >= stampOf(wall_ms));
  };
  assertEquals([adopts(10_000), adopts(10_001)], [true, false]);
});
