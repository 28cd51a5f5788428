/** The library, that of the previous release, and HTTP share their locks. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { hostname } from "node:os";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi } from "../../harness/abilities.ts";
import { Installation, LAST_RELEASE, whyNoRelease } from "../../harness/last_release.ts";
import { LocalCluster, runCommand, runQuartetProcess } from "../../harness/processes.ts";

const OPTIONS = { replicas: 3, http: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };

/** Takes the lock "a". Resolves to a function that releases it, or to undefined if the lock is held. */
type Take = (options: { readonly waits: boolean }) => Promise<(() => Promise<unknown>) | undefined>;

function throughLibrary(kv: KvClient): Take {
  return async ({ waits }) => {
    const lock = await (waits ? kv.lock("a", { ttl: "1h" }) : kv.tryLock("a", { ttl: "1h" }));
    return lock && (async () => assert(await lock.release()));
  };
}

/** Acquires, renews and releases through three different replicas. */
function throughHttp(cluster: LocalCluster): Take {
  const post = async (id: string, action: string) => {
    const { host, httpPort } = cluster.places.find((place) => place.id === id)!;
    const response = await fetch(`http://${host}:${httpPort}/v1/keyspaces/ledger/locks/a/${action}`, {
      method: "POST",
    });
    return { status: response.status, body: await response.json() };
  };
  return async ({ waits }) => {
    const { status, body } = await post("r1", `acquire?ttl=1h&wait=${waits ? "60s" : "0"}`);
    if (status === 409) return undefined;
    assertMatch(body.key, /^lock\/a\/~\d{16}$/);
    assertEquals((await post("r2", `renew?holder=${body.holder}`)).status, 200);
    return async () => assertEquals((await post("r3", `release?holder=${body.holder}`)).status, 200);
  };
}

Deno.test({
  ...requiredInCi(
    await whyNoRelease(LAST_RELEASE),
    "lock: old libraries, new ones and HTTP exclude each other",
  ),
  async fn(): Promise<void> {
    await using installation = await Installation.make(LAST_RELEASE);
    await using cluster = await LocalCluster.start(OPTIONS);
    const options = { config: cluster.config, timeout_ms: 30_000 };
    await using kv = await connect(options);
    await using old = await (await installation.library()).connect(options);
    const takers = Object.entries({
      old: throughLibrary(old),
      new: throughLibrary(kv),
      http: throughHttp(cluster),
    });
    for (const [holder, takeFirst] of takers) {
      for (const [rival, takeSecond] of takers) {
        const release = (await takeFirst({ waits: true }))!;
        assertEquals(await takeSecond({ waits: false }), undefined, `${rival} overlooks ${holder}`);
        const waiting = takeSecond({ waits: true });
        await eventually(async () => await kv.count("lock/a/~") === 2, {
          withinMs: 30_000,
          what: "two in line",
        });
        const last = (await Array.fromAsync(kv.keys("lock/a/"))).at(-1)!;
        assertEquals(last.split("@")[1], holder === "http" ? undefined : `${hostname()}:${Deno.pid}`);
        await release();
        await (await waiting)!();
      }
    }
    assertEquals(await kv.count("lock/"), 0);
  },
});

Deno.test("lock: the verb names its process, and so does a program that may not ask for its host", async () => {
  await using cluster = await LocalCluster.start({ ...OPTIONS, replicas: 1 });
  const verb = [
    "client",
    "--config",
    cluster.config,
    "lock",
    "a",
    "--",
    "sh",
    "-c",
    "echo $QUARTET_LOCK_KEY $PPID",
  ];
  assertMatch((await runQuartetProcess(verb)).stdout, /^lock\/a\/~\d{16}@[^:]+:(\d+) \1\n$/);
  const { host, port } = cluster.places[0]!;
  const program = join(cluster.directory, "program.js");
  await Deno.writeTextFile(
    program,
    `import { connect } from "${import.meta.resolve("../../../src/client/library/exports.ts")}";
    await using kv = await connect({ addresses: "${host}:${port}", timeout_ms: 30_000 });
    console.log(await kv.withLock("a", ({ key }) => key), Deno.pid);`,
  );
  const { stdout, stderr } = await runCommand(Deno.execPath(), [
    "run",
    "-q",
    "--allow-net",
    "-c",
    "deno.json",
    program,
  ]);
  assertMatch(stdout, /@unknown:(\d+) \1\n$/, stderr);
});
