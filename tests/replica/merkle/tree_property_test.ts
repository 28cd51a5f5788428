/** Properties of `src/replica/merkle/tree.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { LeafTable } from "../../../src/replica/merkle/leaf_table.ts";
import { type DifferingRange, MerkleTree, MerkleWalk } from "../../../src/replica/merkle/tree.ts";

/** Digests of records, by cell: a simple model of a replica. */
type Cells = ReadonlyMap<number, readonly [number, number][]>;

interface Sides {
  readonly cellCount: number;
  readonly shared: readonly number[];
  readonly ours: Cells;
  readonly theirs: Cells;
}

function treeOf({ cellCount, shared }: Sides, cells: Cells): MerkleTree {
  const leaves = new LeafTable(cellCount);
  for (const [cell, digests] of cells) {
    for (const [upper, lower] of digests) leaves.toggle(cell, upper, lower);
  }
  return new MerkleTree(leaves, Uint32Array.from(shared));
}

/** Random sets that have much in common, over cells that are all shared, or only some of them. */
function draw(random: Random): Sides {
  const cellCount = random.pick([256, 65_536]);
  const perMille = random.pick([1000, 1000, 500, 10]);
  const shared = Array.from({ length: cellCount }, (_, cell) => cell).filter(() => random.chance(perMille));
  const ours = new Map<number, [number, number][]>();
  const theirs = new Map<number, [number, number][]>();
  const add = (cells: Map<number, [number, number][]>, cell: number, digest: [number, number]): void =>
    void cells.set(cell, [...cells.get(cell) ?? [], digest]);
  const count = random.pick([0, 1, 30, 1000]);
  const lost = random.pick([0, 10, 500]);
  const [lostHere, lostThere] = [random.pick([0, lost, 1000]), random.pick([0, lost, 1000])];
  for (let i = 0; i < count; i++) {
    const cell = random.below(random.pick([cellCount, 40]));
    const digest: [number, number] = [random.uint32(), random.uint32()];
    if (!random.chance(lostHere)) add(ours, cell, digest);
    if (!random.chance(lostThere)) add(theirs, cell, digest);
    else if (random.chance(300)) add(theirs, cell, [random.uint32(), random.uint32()]);
  }
  return { cellCount, shared, ours, theirs };
}

function walk(sides: Sides, bucketCount: number): {
  readonly spans: DifferingRange[];
  readonly hashCount: number;
} {
  const ours = treeOf(sides, sides.ours);
  const theirs = treeOf(sides, sides.theirs);
  const walk = new MerkleWalk(ours, bucketCount);
  let hashCount = 0;
  for (let split = walk.question(); split !== undefined; split = walk.question()) {
    assertEquals(walk.question(), split, "a question stays the same until it is answered");
    const hashes = ours.hashesOf(split);
    hashCount += hashes.length / 11;
    assert(hashes.length < 48 * 1024);
    const comparison = theirs.compare(split, hashes);
    assert(comparison !== undefined);
    walk.onCompared(comparison);
  }
  return { spans: walk.found(), hashCount };
}

function differing({ shared, ours, theirs }: Sides): number[] {
  return shared.filter((cell) => JSON.stringify(ours.get(cell)) !== JSON.stringify(theirs.get(cell)));
}

Deno.test("A Merkle walk finds the same differences as a full comparison, for any sets, cells and buckets", () => {
  let foundCount = 0;
  let lackingCount = 0;
  for (let seed = 0; seed < 150; seed++) {
    const random = new Random(seed);
    const sides = draw(random);
    const bucketCount = 2 ** random.between(4, 16);
    const { spans } = walk(sides, bucketCount);
    const message = `seed ${seed}`;
    const differ = differing(sides);
    const width = Math.max(1, sides.cellCount / bucketCount);
    const isIn = (cell: number): boolean => spans.some(({ begin, end }) => begin <= cell && cell < end);
    assertEquals(differ.filter((cell) => !isIn(cell)), [], message);
    for (const [i, { begin, end, isPeerEmpty }] of spans.entries()) {
      assert(i === 0 || spans[i - 1]!.end <= begin, message);
      assertEquals([begin % width, end % width], [0, 0], message);
      const here = sides.shared.filter((cell) => begin <= cell && cell < end);
      assertEquals(isPeerEmpty, here.every((cell) => !sides.theirs.has(cell)), message);
      lackingCount += isPeerEmpty ? 1 : 0;
      // Equal keys are listed only in buckets with a difference, and in ranges that are empty on one side.
      const isOneSided = isPeerEmpty || here.every((cell) => !sides.ours.has(cell));
      for (let bucket = begin; !isOneSided && bucket < end; bucket += width) {
        assert(differ.some((cell) => bucket <= cell && cell < bucket + width), message);
      }
    }
    foundCount += differ.length;
  }
  assert(foundCount > 1000 && lackingCount > 20, `${foundCount}, ${lackingCount}`);
});

Deno.test("A Merkle walk needs one hash for equal trees, and some dozens if one key differs", () => {
  const random = new Random(1);
  const sides = { ...draw(random), cellCount: 65_536, shared: Array.from({ length: 65_536 }, (_, i) => i) };
  const ours = new Map(Array.from({ length: 65_536 }, (_, cell) => [cell, [[cell, cell + 1]]] as const));
  const equal = { ...sides, ours, theirs: ours } as unknown as Sides;
  assertEquals(walk(equal, 65_536).hashCount, 1);
  const one = { ...equal, theirs: new Map([...ours, [4711, [[1, 2]]]]) } as unknown as Sides;
  assertEquals(walk(one, 65_536), {
    spans: [{ begin: 4711, end: 4712, isPeerEmpty: false }],
    hashCount: 1 + 4 * 16,
  });
});

Deno.test("A Merkle tree shows every change of its leaves", () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = new Random(seed);
    const cells = Uint32Array.from({ length: 1024 }, (_, cell) => cell).filter(() => random.chance(700));
    const leaves = new LeafTable(1024);
    const tree = new MerkleTree(leaves, cells);
    for (let i = 0; i < 50; i++) {
      leaves.toggle(random.below(1024), random.uint32(), random.uint32());
      const split = { width: random.pick([1024, 512, 256, 64]), parts: random.pick([1, 2, 16]), ranges: [0] };
      const expected = new MerkleTree(leaves, cells).hashesOf(split);
      assertEquals(tree.hashesOf(split), expected, `seed ${seed}`);
      assertEquals(tree.rootHash, tree.hashOf({ begin: 0, end: 1024 }), `seed ${seed}`);
    }
  }
});

Deno.test("A Merkle tree refuses an invalid split", () => {
  const tree = new MerkleTree(
    new LeafTable(256),
    Uint32Array.of(1, 2),
  );
  const hash = "AAAAAAAAAAA";
  const good = { width: 16, parts: 2, ranges: [3, 15] };
  assertEquals(tree.compare(good, hash.repeat(4)), { differ: [], lacking: [] });
  for (
    const [split, hashes] of [
      [good, hash.repeat(3)],
      [{ ...good, width: 17 }, hash.repeat(4)],
      [{ ...good, width: 0 }, hash.repeat(4)],
      [{ ...good, width: 512, ranges: [0] }, hash.repeat(2)],
      [{ ...good, parts: 32 }, hash.repeat(64)],
      [{ ...good, parts: 3 }, hash.repeat(6)],
      [{ ...good, ranges: [3, 16] }, hash.repeat(4)],
      [{ ...good, ranges: [3, 3] }, hash.repeat(4)],
      [{ width: 0.5, parts: 1, ranges: [0] }, hash],
    ] as const
  ) assertEquals(tree.compare(split, hashes), undefined, JSON.stringify(split));
});
