/** Tests of the stored floors, on records that release 0.11.0 has written. @module */
import { assertEquals } from "@std/assert";
import { decodeText, encodeText } from "../../../src/base/bytes.ts";
import { decodeFloors, encodeFloors } from "../../../src/replica/feed/floor_record.ts";

const RAISED = '{"promise":3584000071010304,"keyspaces":{"main":{"own":3584000070608896,' +
  '"proven":3584000070057984,"floor":3584000069871616,"most":3584000069877760,' +
  '"holding":"main b7561ec00a3d85cf","layout":"8b6315ca77df4027"}}}';

const RECONFIGURED = '{"promise":3584000045490177,"keyspaces":{"main":{"floor":0,"most":0,' +
  '"holding":"main 75c43a21eea39dc5","proven":3584000043370495,"own":3584000043763711,' +
  '"layout":"2139cee0759d5377"}}}';

const EMPTY = '{"promise":3584000003694591,"keyspaces":{}}';

Deno.test("Each stored floor is decoded with its meaning", () => {
  const record = decodeFloors(encodeText(RAISED));
  const floors = record.keyspaces.main!;
  assertEquals(record.lowestPosition, 3584000071010304);
  assertEquals(floors.localFloor, 3584000070608896);
  assertEquals(floors.commonFloor, 3584000070057984);
  assertEquals(floors.keptFloor, 3584000069871616);
  assertEquals(floors.highestKeptFloor, 3584000069877760);
  assertEquals(floors.holding, "main b7561ec00a3d85cf");
  assertEquals(floors.layout, "8b6315ca77df4027");
});

Deno.test("Stored floors are encoded to the same bytes, also without optional fields or for a keyspace named like one", () => {
  const withoutOptional = RAISED.replace(/"own":\d+,"proven":\d+,/, "").replace(/,"layout":"\w+"/, "");
  for (const text of [RAISED, RECONFIGURED, EMPTY, withoutOptional, RAISED.replace('"main":', '"own":')]) {
    assertEquals(decodeText(encodeFloors(decodeFloors(encodeText(text)))), text);
  }
});
