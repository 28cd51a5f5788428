/** Starts a replica on data directories with truncated files or flipped bits. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { basename, join } from "@std/path";
import { StartError } from "../../../src/cli/local/replica_process.ts";
import { Random } from "../../../src/base/random.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { blankFrom, copyDirectory, flipBit, type LogFile, newestLog } from "../../harness/damage.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";

const FLIPS_PER_FILE = sized(1, 3);
const SEAL_CUTS = sized(4, 8);
const RECORD_CUTS = sized(4, 8);

/** A copy of the data directory of r1 after a kill, with a table and a log, and its content. */
interface Evidence {
  readonly directory: string;
  readonly values: Readonly<Record<string, string>>;
  readonly log: LogFile;
  /** The key of the last put, and the earlier value of this key. */
  readonly last: { readonly key: number; readonly before: string };
}

async function leaveEvidence(cluster: LocalCluster): Promise<Evidence> {
  const values: Record<string, string> = {};
  const put = async (client: ClusterClient, key: number, value: string): Promise<void> => {
    await client.expect("r1", { op: "put", key, value, level: "ONE" });
    values[key] = value;
  };
  {
    using client = new ClusterClient(cluster);
    for (let key = 0; key < 60; key++) await put(client, key, `first ${key}`);
    await cluster.stop("r1");
  }
  // After the restart, these values are in a table.
  await cluster.start("r1");
  using client = new ClusterClient(cluster);
  for (let key = 99; key >= 40; key--) await put(client, key, `second ${key}`);
  const directory = cluster.dataDirectory("r1");
  await eventually(async () => (await newestLog(directory)).frames.at(-1)!.writeCount === 0, {
    withinMs: 5000,
    what: "the idle log is closed by a frame without writes",
  });
  await cluster.kill9("r1");
  const kept = join(cluster.directory, "evidence");
  await copyDirectory(directory, kept);
  return { directory: kept, values, log: await newestLog(kept), last: { key: 40, before: "first 40" } };
}

/**
 * Starts r1 on a damaged copy. The replica must either serve exactly one of `allowed`, or end with exit code
 * 9 and name the file and the offset. Returns the outcome.
 */
async function startOnDamage(
  cluster: LocalCluster,
  evidence: Evidence,
  { damage, allowed, what }: {
    readonly damage: (directory: string) => Promise<void>;
    readonly allowed: readonly Readonly<Record<string, string>>[];
    readonly what: string;
  },
): Promise<"served" | "refused"> {
  const directory = cluster.dataDirectory("r1");
  await Deno.remove(directory, { recursive: true });
  await copyDirectory(evidence.directory, directory);
  await damage(directory);
  try {
    await cluster.start("r1");
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    assertMatch(error.message, /ended with exit code 9 before/, what);
    assertMatch(
      error.message,
      new RegExp(`error ${directory}/\\S+ is damaged at byte \\d+: expected `),
      what,
    );
    return "refused";
  }
  using client = new ClusterClient(cluster);
  let values: Awaited<ReturnType<typeof client.values>>;
  try {
    values = await client.values("r1");
  } catch {
    // A start does not read the tables, so the first get may find the damage.
    assertEquals(await cluster.ended("r1"), "ended with exit code 9", what);
    return "refused";
  }
  assert(
    allowed.some((candidate) => JSON.stringify(candidate) === JSON.stringify(values)),
    `${what}: the replica serves wrong values: ${JSON.stringify(values)}`,
  );
  await cluster.kill9("r1");
  return "served";
}

clusterTest(
  "After a truncated log or a flipped bit, a replica never serves a wrong value",
  { replicas: 1 },
  async (cluster) => {
    const evidence = await leaveEvidence(cluster);
    const { directory, values, log, last } = evidence;
    const name = basename(log.path);
    const seal = log.frames.at(-1)!;
    const record = log.frames.findLast(({ writeCount }) => writeCount > 0)!;
    assertEquals(
      await startOnDamage(cluster, evidence, {
        damage: async () => {},
        allowed: [values],
        what: "no damage",
      }),
      "served",
    );

    for (let i = 0; i < SEAL_CUTS; i++) {
      const end = seal.offset + Math.floor(i * seal.length / SEAL_CUTS);
      const damage = (copy: string): Promise<void> => blankFrom(join(copy, name), end);
      const outcome = await startOnDamage(cluster, evidence, {
        damage,
        allowed: [values],
        what: `${name} ends at ${end}`,
      });
      assertEquals(outcome, "served", "there is no acknowledged write after this offset");
    }
    // Without a later frame, an incomplete last record looks like a write that was never acknowledged.
    const withoutLast = { ...values, [last.key]: last.before };
    for (let i = 0; i < RECORD_CUTS; i++) {
      const end = record.offset + Math.floor(i * record.length / RECORD_CUTS);
      const damage = (copy: string): Promise<void> => blankFrom(join(copy, name), end);
      const what = `${name} ends at ${end}`;
      await startOnDamage(cluster, evidence, { damage, allowed: [values, withoutLast], what });
    }
    assertMatch(await cluster.log("r1"), /warn ignored an incomplete write .* file=log-\d+ offset=\d+ /);

    const random = new Random(4);
    const files = [...Deno.readDirSync(directory)].map((entry) => entry.name).filter((file) =>
      /^(table-\d+|manifest|identity|identity\.copy)$/.test(file) || file === name
    );
    assertEquals(files.length, 5);
    const refusals = new Map<string, number>();
    for (const file of files) {
      // The rest of the log file is unused.
      const size = file === name ? seal.offset : (await Deno.stat(join(directory, file))).size;
      for (let i = 0; i < FLIPS_PER_FILE; i++) {
        const offset = random.below(size);
        const bit = random.below(8);
        const damage = (copy: string): Promise<void> => flipBit(join(copy, file), offset, bit);
        const what = `bit ${bit} of byte ${offset} of ${file} flipped`;
        const outcome = await startOnDamage(cluster, evidence, { damage, allowed: [values], what });
        if (outcome === "refused") refusals.set(file, (refusals.get(file) ?? 0) + 1);
      }
    }
    // One intact copy of the identity is enough, and damage to a table does not always affect an entry.
    const expected = files.filter((file) => !/^(identity|table)/.test(file)).map((
      file,
    ) => [file, FLIPS_PER_FILE]);
    assertEquals([...refusals].filter(([file]) => !file.startsWith("table")).sort(), expected.sort());

    const free = seal.offset + seal.length + 1000;
    const damage = (copy: string): Promise<void> => flipBit(join(copy, name), free);
    const outcome = await startOnDamage(cluster, evidence, {
      damage,
      allowed: [values],
      what: "a flipped bit in the unused part",
    });
    assertEquals(outcome, "served");
  },
);
