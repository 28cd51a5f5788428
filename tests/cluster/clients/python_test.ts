/** `quartet.py` on real replicas. The first `python3` in `PATH` runs it. @module */
import { assert, assertEquals } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { linesOf } from "../../../src/cli/console/script.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, type LocalCluster, runCommand } from "../../harness/processes.ts";
import {
  installClient,
  keyspacesWith,
  leaderOf,
  pythonFile,
  runExample,
  urlsOf,
} from "../../harness/python.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const WHY_NOT = await whyNoProgram("python3");

function programPath(name: string): string {
  return fromFileUrl(new URL(`testdata/${name}`, import.meta.url));
}

clusterTest(
  requiredInCi(WHY_NOT, "quartet.py works with lost answers, interrupts, threads, processes and copies"),
  { replicas: 1, http: true, keyspaces: keyspacesWith(1), settings: PATIENT },
  async (cluster) => {
    const args = [programPath("calls.py"), ...urlsOf(cluster)];
    const { code, stderr } = await runCommand("python3", args, "", await installClient(cluster));
    assertEquals(code, 0, stderr);
  },
);

Deno.test({
  ...requiredInCi(
    WHY_NOT ?? await whyNoProgram("openssl"),
    "quartet.py accepts a plain root or an intermediate as its authority, and no foreign one",
  ),
  async fn(): Promise<void> {
    const env = { PYTHONPATH: join(ROOT, "src/python") };
    const { code, stderr } = await runCommand("python3", ["-B", programPath("authorities.py")], "", env);
    assertEquals(code, 0, stderr);
  },
});

clusterTest(
  requiredInCi(
    WHY_NOT,
    "A new cache of quartet.py is current beside a cut-off replica, and loads without a majority",
  ),
  { replicas: 3, http: true, keyspaces: keyspacesWith(3), top: { faults: true } },
  async (cluster) => {
    const env = await installClient(cluster);
    const cached = async (...urls: string[]): Promise<string> => {
      const program =
        "import sys, quartet; print(quartet.Client(sys.argv[1:], 'ledger', timeout=20).cache()['pay'])";
      const { stdout, stderr } = await runCommand("python3", ["-c", program, ...urls], "", env);
      return stdout + stderr;
    };
    await cluster.expectExit("--keyspace ledger put pay on");
    await cluster.expectExit("wait converged");
    await cluster.expectExit("fault isolate r1");
    await cluster.expectExit("--keyspace ledger --coordinator r2 put pay off");
    const [cutOff = "", ...others] = urlsOf(cluster);
    assertEquals(await cached(cutOff, cutOff, ...others), "off\n");
    for (const id of ["r2", "r3"]) await cluster.kill9(id);
    // These ports accept connections and never answer, like machines that are frozen.
    using listeners = new DisposableStack();
    const silent = [1, 2, 3, 4].map(() => listeners.use(Deno.listen({ hostname: "127.0.0.1", port: 0 })));
    assertEquals(await cached(cutOff, ...silent.map(({ addr }) => `http://127.0.0.1:${addr.port}`)), "on\n");
  },
);

clusterTest(
  requiredInCi(WHY_NOT, "The groups of quartet.py's batches count once through kills of the leader"),
  { replicas: 3, http: true, keyspaces: keyspacesWith(3) },
  async (cluster) => {
    await using child = new Deno.Command("python3", {
      args: [programPath("groups.py"), ...urlsOf(cluster)],
      env: await installClient(cluster),
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    let roundCount = 0;
    const counting = (async () => {
      for await (const _ of linesOf(child.stdout)) roundCount++;
    })();
    const goOn = (): Promise<unknown> => {
      const before = roundCount;
      return eventually(() => roundCount > before + 3, { withinMs: 60_000, what: "the batches go on" });
    };
    try {
      for (let kill = 0; kill < 2; kill++) {
        await goOn();
        await cluster.kill9(await leaderOf(cluster));
        await goOn();
        await cluster.startAll();
      }
    } finally {
      await child.stdin.close();
      await counting;
    }
    assertEquals((await child.status).code, 0);
  },
);

/** What `failover.py` has done so far. */
interface Progress {
  readonly counts: readonly number[];
  readonly watched: number;
  readonly holds: number;
}

/** A process of `failover.py`. */
class Program implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #lines: AsyncIterator<string>;
  readonly #errors: Promise<string>;

  constructor(args: readonly string[], env: Record<string, string>) {
    this.#child = new Deno.Command("python3", {
      args: [programPath("failover.py"), ...args],
      env,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#lines = linesOf(this.#child.stdout);
    this.#errors = new Response(this.#child.stderr).text();
  }

  async progress(): Promise<Progress> {
    // If the program has ended, the missing answer reports that, with the program's errors.
    await this.#input.write(Uint8Array.of(10)).catch(() => {});
    const { done, value } = await this.#lines.next();
    if (done) throw new Error(await this.#errors);
    return JSON.parse(value);
  }

  /** Lets the program check its results and end. */
  async finish(): Promise<void> {
    await this.#input.close();
    assertEquals(
      { code: (await this.#child.status).code, errors: await this.#errors },
      { code: 0, errors: "" },
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child[Symbol.asyncDispose]();
    await this.#lines.return?.();
  }
}

/** Resolves when every thread has made further increments, and the watch has reported those before the call. */
async function goesOn(counting: Program, during: string): Promise<void> {
  const { counts: before } = await counting.progress();
  const total = before.reduce((sum, count) => sum + count);
  await eventually(async () => {
    const { counts, watched } = await counting.progress();
    return watched > total + 20 && counts.every((count, thread) => count > before[thread]! + 10);
  }, { withinMs: 30_000, what: `the program goes on ${during}` });
}

/** Takes the lock of `failover.py` again and again. Returns how often it has held the lock. */
async function contend(kv: KvClient, notes: string, signal: AbortSignal): Promise<number> {
  let holds = 0;
  for (; !signal.aborted; holds++) {
    await kv.withLock("shared", { ttl: "6s" }, async ({ fencing }) => {
      await Deno.writeTextFile(notes, `enter ${fencing}\n`, { append: true });
      await new Promise((resolve) => setTimeout(resolve, 20));
      await Deno.writeTextFile(notes, `leave ${fencing}\n`, { append: true });
    });
  }
  return holds;
}

/** Causes three rolling restarts, three kills of the leader, three freezes and a partition. */
async function disturb(cluster: LocalCluster, counting: Program): Promise<void> {
  for (const id of [...cluster.ids, ...cluster.ids, ...cluster.ids]) {
    await cluster.expectExit(`wait safe-to-stop ${id}`);
    await cluster.stop(id);
    await goesOn(counting, `while ${id} is stopped`);
    await cluster.startAll();
  }
  for (let round = 0; round < 3; round++) {
    const leader = await leaderOf(cluster);
    await cluster.kill9(leader);
    await goesOn(counting, `after the kill of ${leader}`);
    await cluster.startAll();
  }
  // Disturb the replicas in the order of the URLs, because the client moves on in that order. It ends at the first.
  for (const id of cluster.ids) {
    await cluster.pause(id);
    await goesOn(counting, `while ${id} is frozen`).finally(() => cluster.resume(id));
    await cluster.waitUp();
  }
  await cluster.expectExit("fault isolate r1");
  await goesOn(counting, "while r1 is cut off");
  await cluster.expectExit("fault heal");
}

clusterTest(
  requiredInCi(
    WHY_NOT,
    "quartet.py counts, watches and locks over TLS through restarts, kills, freezes and a partition",
  ),
  {
    replicas: 3,
    http: true,
    keyspaces: keyspacesWith(3),
    top: { secret: generateSecret(), faults: true },
    settings: { tls: "required" },
  },
  async (cluster) => {
    const urls = urlsOf(cluster, "https");
    const authority = join(cluster.directory, "quartet.pem");
    await Deno.writeTextFile(authority, (await cluster.expectExit("certificate")).stdout);
    const token = (await cluster.expectExit("token create shop --write ledger")).stdout.trim();
    const env = { ...await installClient(cluster), SHOP_TOKEN: token, QUARTET_AUTHORITY: authority };
    await runExample(pythonFile("secure.py"), urls, env);

    const notes = join(cluster.directory, "holders");
    const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
    await using kv = await connect({ addresses, token, keyspace: "ledger" });
    await using counting = new Program(["counting", notes, ...urls], env);
    await using second = new Program(["second", notes, ...urls], env);
    const ending = new AbortController();
    const [ownHolds] = await Promise.all([
      contend(kv, notes, ending.signal),
      disturb(cluster, counting).finally(() => ending.abort()),
    ]);
    const { watched, holds } = await counting.progress();
    const allHolds = [holds, (await second.progress()).holds, ownHolds];
    await Promise.all([counting.finish(), second.finish()]);

    const lines = (await Deno.readTextFile(notes)).trim().split("\n");
    const fencings = [...new Set(lines.map((line) => Number(line.split(" ")[1])))].sort((a, b) => a - b);
    assertEquals(lines, fencings.flatMap((fencing) => [`enter ${fencing}`, `leave ${fencing}`]));
    assert(allHolds.every((count) => count > 0), `the programs held the lock ${allHolds} times`);
    await Deno.stdout.write(
      new TextEncoder().encode(`${watched} increments; the lock was held ${allHolds} times\n`),
    );
  },
);
