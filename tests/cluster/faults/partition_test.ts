/**
 * Partitions: by injected faults, and outside the code of quartet, by a cable between network namespaces.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { unless } from "../../harness/abilities.ts";
import { NamespaceCluster, whyNoNamespaces } from "../../harness/namespaces.ts";
import { clusterTest, type CommandResult } from "../../harness/processes.ts";

/** A cluster that can be partitioned into {r1 r2} and {r3 r4}. */
interface Halves {
  /** Runs `quartet client` on the side of this replica. */
  client(id: string, args: readonly string[], input?: string): Promise<CommandResult>;
  cut(): Promise<void>;
  heal(): Promise<void>;
}

interface Answer {
  readonly session: string;
  readonly value?: string;
  readonly maybe_stale?: true;
  readonly error?: string;
}

/** Writes on both sides of a partition, and checks that all copies become equal afterwards without reads. */
async function partitionStory(halves: Halves): Promise<void> {
  const script = async (id: string, lines: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await halves.client(id, ["--coordinator", id], lines.join("\n"));
    assertEquals(code, 0, stderr);
    return stdout;
  };
  const step = async (id: string, ...words: string[]): Promise<Answer> =>
    JSON.parse((await halves.client(id, ["--json", ...words, "--coordinator", id])).stdout);
  const range = (first: number, last: number): number[] =>
    Array.from({ length: last - first + 1 }, (_, index) => first + index);

  await script("r1", range(0, 99).map((key) => `put ${key} before ALL`));
  await halves.cut();
  // Each side writes three quarters of the keys. Half of the keys are written on both sides.
  await Promise.all([
    script("r1", range(0, 74).map((key) => `put ${key} left ONE`)),
    script("r3", range(25, 99).map((key) => `put ${key} right ONE`)),
  ]);
  const own = [`get 10 ONE`, `get 90 ONE`];
  assertEquals(await script("r1", own), "left\nbefore\n");
  assertEquals(await script("r4", own), "before\nright\n");

  // On one side, a session reads t and then writes u.
  const t = await step("r1", "put", "200", "t", "ONE", "--session", "new");
  const seen = await step("r2", "get", "200", "ONE", "--session", t.session);
  assertEquals(seen.value, "t");
  const u = await step("r2", "put", "201", "u", "ONE", "--session", seen.session);
  // The session continues on the other side, where u is missing. Its next write must be later than t.
  const over = await step("r3", "get", "201", "ONE", "--session", u.session);
  assertEquals([over.error, over.maybe_stale], ["not_found", true]);
  const later = await step("r3", "put", "200", "after u", "ONE", "--session", u.session);
  assert(later.session > u.session && u.session > seen.session && seen.session > t.session);

  await halves.heal();
  const waited = await halves.client("r1", ["wait", "converged", "--timeout", "30s"]);
  assertEquals(waited.code, 0, waited.stderr);

  const all = [...range(0, 99), 200, 201].map((key) => `get ${key} ONE`);
  const held = await script("r1", all);
  for (const id of ["r2", "r3", "r4"]) assertEquals(await script(id, all), held, `${id} as r1`);
  const values = held.trimEnd().split("\n");
  assertEquals(values.slice(0, 25), range(0, 24).map(() => "left"));
  assertEquals(values.slice(75, 100), range(75, 99).map(() => "right"));
  assert(values.slice(25, 75).every((value) => value === "left" || value === "right"));
  assertEquals(values.slice(100), ["after u", "u"], "a write wins over a version that its session has seen");
}

clusterTest(
  "After a partition by faults, all copies become equal without reads",
  { inProcess: true, keyspace: { default_level: "ONE" }, top: { faults: true } },
  (cluster) => {
    const expectOk = async (...words: string[]): Promise<void> => {
      const { code, stderr } = await cluster.client(...words);
      assertEquals(code, 0, stderr);
    };
    return partitionStory({
      client: (_, args, input = "") => cluster.clientWithInput(input, ...args),
      cut: () => expectOk("fault", "partition", "r1,r2", "r3,r4", "--for", "10m"),
      heal: () => expectOk("fault", "heal"),
    });
  },
);

Deno.test(
  unless(await whyNoNamespaces(), "After an unplugged cable, all copies become equal without reads"),
  async () => {
    await using cluster = await NamespaceCluster.start({ keyspace: { default_level: "ONE" } });
    await partitionStory(cluster);
  },
);
