/** Tests of passes with several requests in flight: `src/replica/repair/lists.ts` and `pass.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { type Carried, StagedCluster } from "../../harness/staged_cluster.ts";

const PAGES = ["list", "listed", "give", "given"];

/** Two replicas with small pages. Each key is equal, or missing or outdated on one of them. */
function differing(
  random: Random,
  { count, keys }: { readonly count: number; readonly keys: "text" | "byte" },
): { readonly cluster: StagedCluster; readonly unequal: () => unknown[] } {
  const cluster = new StagedCluster({
    memberCount: 2,
    main: { keys, read_repair: "off", hinted_handoff: false },
    settings: { value_bytes_max: 1024, merkle_buckets: random.pick([16, 65_536]) },
  });
  const all = Array.from({ length: count }, (_, i) => keys === "byte" ? i : `key ${i}`.padEnd(100, "."));
  const expected = all.map((key) => {
    const ages = random.pick([[2, 2], [2, 1], [1, 2], [2, 0], [0, 2], [0, 2]]);
    const value = "x".repeat(random.pick([1, 1, 100, 900]));
    ages.forEach((age, i) => {
      const version = { stamp: stampOf(STAGE_WALL_MS) + age, origin: "r1.e1", value: value + age };
      if (age > 0) cluster.stage(`r${i + 1}`).plant(key, [version]);
    });
    return [`r1=${value}2`, `r2=${value}2`];
  });
  const unequal = () => all.filter((key, i) => String(cluster.values(key)) !== String(expected[i]));
  return { cluster, unequal };
}

function deliver(cluster: StagedCluster, { from, to, message }: Carried): void {
  cluster.stage(to).deliver(from, structuredClone(message));
}

for (
  const [seed, keys, isOld] of [
    [1, "text", false],
    [2, "text", true],
    [3, "byte", false],
    [4, "text", false],
  ] as const
) {
  const peer = isOld ? "a peer that ignores bytes_max" : "a peer";
  Deno.test(`A pass with ${peer} agrees only on equal copies, though pages are lost, repeated and reordered (${seed})`, () => {
    const random = new Random(seed);
    const { cluster, unequal } = differing(random, { count: keys === "byte" ? 256 : 700, keys });
    let held: Carried[] = [];
    let heldMax = 0;
    let unequalAtEnd: unknown[] | undefined;
    cluster.isCarried = (carried) => {
      const { message } = carried;
      if (message.type === "passed" && message.agreed) unequalAtEnd ??= unequal();
      if (!PAGES.includes(message.type)) return true;
      const sent = isOld && message.type === "list" ? { ...message, bytes_max: undefined } : message;
      if (!random.chance(50)) held.push({ ...carried, message: sent });
      return false;
    };
    for (let i = 0; i < 2000 && unequalAtEnd === undefined; i++) {
      cluster.tick(10);
      heldMax = Math.max(heldMax, held.length);
      const due = held.filter(() => random.chance(500));
      held = held.filter((carried) => !due.includes(carried) || random.chance(100));
      for (const carried of due.reverse()) deliver(cluster, carried);
    }
    assertEquals(unequalAtEnd, []);
    assert(heldMax >= 4, `only ${heldMax} pages were in flight together`);
  });
}

for (const type of ["list", "give"]) {
  Deno.test(`A pass fails if one ${type} among many is never answered, and the next pass repairs its keys`, () => {
    const { cluster, unequal } = differing(new Random(5), { count: 300, keys: "text" });
    const rounds = new Set<number>();
    const ends: [boolean, number][] = [];
    cluster.isCarried = ({ message }) => {
      if (message.type === "passed") ends.push([message.agreed, Math.sign(unequal().length)]);
      if (message.type !== type || !("round" in message)) return true;
      rounds.add(message.round);
      return message.round !== [...rounds][2];
    };
    for (let i = 0; i < 400 && ends.length < 2; i++) cluster.tick(50);
    assertEquals(ends, [[false, 1], [true, 0]]);
  });
}
