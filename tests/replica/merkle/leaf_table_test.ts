/** Tests of `src/replica/merkle/leaf_table.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { LeafTable } from "../../../src/replica/merkle/leaf_table.ts";

Deno.test("A table of leaves equals a plain array, with few cells and with many", () => {
  const random = new Random(1);
  const table = new LeafTable(1024);
  const cells = Array.from({ length: 1024 }, (_, cell) => cell);
  const most = Uint32Array.from(cells.filter((cell) => cell % 3 !== 2));
  for (const changeCount of [100, 20]) {
    const expected = cells.map(() => [0, 0]);
    for (let count = 0; count < changeCount; count++) {
      const cell = random.below(random.pick([4, 1024]));
      const [high, low] = expected[cell]! as [number, number];
      // Some changes make their cell empty again.
      const [upper, lower] = random.chance(300) ? [high, low] : [random.uint32(), random.uint32()];
      table.toggle(cell, upper, lower);
      expected[cell] = [(high ^ upper) >>> 0, (low ^ lower) >>> 0];
      assertEquals(cells.map((each) => [table.high(each), table.low(each)]).join(), expected.join());
      const filled = cells.filter((each) => expected[each]!.some((half) => half !== 0));
      assertEquals(table.filledCells(), filled);
      const some = Uint32Array.from(cells.filter(() => random.chance(30)));
      assertEquals(table.hasKeysIn(some), some.some((each) => filled.includes(each)));
      const among = table.filledAmong(most);
      const listed = Array.from({ length: among.length }, (_, at) => among.at(at));
      assertEquals(listed, filled.filter((each) => most.includes(each)));
    }
    table.clear();
    assert(table.isBlank);
  }
});
