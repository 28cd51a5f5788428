/** TLS on real replicas: switching it on, changing the secret, and an operator's own certificates. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { readConfigFile } from "../../../src/config/file/config_file.ts";
import { Certificates } from "../../../src/host/certificates.ts";
import type { SecurityStatus } from "../../../src/protocol/status.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { authorityCertificate, replicaCertificate } from "../../../src/transport/tls/issue.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import {
  answered,
  clusterTest,
  LocalCluster,
  runCommand,
  runQuartet,
  withLogs,
} from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const SECRET = generateSecret();
const KEYSPACES = {
  main: { keys: "text", replication: 3, default_level: "QUORUM" },
  ledger: { keys: "text", mode: "strong", replication: 3 },
};

/** Runs a command line that must end with this exit code. Returns its output, or else its error. */
async function run(cluster: LocalCluster, line: string, exit = 0): Promise<string> {
  const { stdout, stderr } = await cluster.expectExit(line, exit);
  return (exit === 0 ? stdout : stderr).trim();
}

/** Asks until all replicas have answered, because `status` waits only briefly for each. */
function securityOf(cluster: LocalCluster): Promise<SecurityStatus[]> {
  return eventually(async () => {
    const all = (await run(cluster, "status --json")).match(/(?<="security":)\{[^}]*\}/g) ?? [];
    return all.length === cluster.ids.length && all.map((text): SecurityStatus => JSON.parse(text));
  }, { withinMs: 30_000, what: "all replicas report their status" });
}

async function plainCount(cluster: LocalCluster): Promise<number> {
  return (await securityOf(cluster)).reduce((sum, { plain }) => sum + plain, 0);
}

async function plainFallsTo(cluster: LocalCluster, count: number): Promise<void> {
  await eventually(async () => await plainCount(cluster) <= count, {
    withinMs: 30_000,
    what: `at most ${count} connections are plain`,
  });
}

async function edit({ config }: LocalCluster, change: (text: string) => string): Promise<void> {
  await Deno.writeTextFile(config, change(await Deno.readTextFile(config)));
}

/** The failures that a restart or a busy machine can cause. A failure of TLS or of the token is `unauthorized`. */
const PASSING = ["unavailable", "timeout", "no_leader", "connection_lost"];

/** Repeats a call until it has an answer. */
async function answerTo<T>(call: () => Promise<T>): Promise<T> {
  const attempt = await eventually(async () => {
    const [attempt] = await Promise.allSettled([call()]);
    if (attempt.status === "rejected" && PASSING.includes(attempt.reason.code)) throw attempt.reason;
    return attempt;
  }, { withinMs: 30_000, what: "a call of the application gets an answer" });
  if (attempt.status === "rejected") throw attempt.reason;
  return attempt.value;
}

/** Writes and reads until `signal`, and for more than ten rounds. */
async function work(kv: KvClient, signal: AbortSignal): Promise<void> {
  for (let round = 0; !signal.aborted || round <= 10; round++) {
    await answerTo(() => kv.put(`k${round}`, `v${round}`));
    assertEquals(await answerTo(() => kv.get(`k${round}`)), `v${round}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

clusterTest(
  "tls: off, preferred, required and a new secret, while an application works",
  {
    inProcess: true,
    replicas: 3,
    http: true,
    keyspaces: KEYSPACES,
    top: { secret: SECRET },
    settings: PATIENT_PEERS,
  },
  async (cluster) => {
    const [{ host, httpPort }] = cluster.places as [LocalCluster["places"][0]];
    const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
    const token = await run(cluster, "token create shop --write main,ledger --monitor");
    using client = Deno.createHttpClient({
      caCerts: [await run(cluster, "certificate")],
      poolMaxIdlePerHost: 0,
    });
    const statusAt = async (scheme: string, path: string): Promise<number> => {
      const response = await fetch(`${scheme}://${host}:${httpPort}${path}`, {
        client,
        headers: { authorization: `Bearer ${token}` },
      });
      await response.body?.cancel();
      return response.status;
    };
    await using main = await answerTo(() => connect({ addresses, token }));
    await using ledger = await answerTo(() => connect({ addresses, token, keyspace: "ledger" }));
    const ending = new AbortController();
    using _ending = { [Symbol.dispose]: () => ending.abort() };
    const working = Promise.allSettled([work(main, ending.signal), work(ledger, ending.signal)]);
    const restartAll = async (): Promise<void> => {
      for (const id of cluster.ids) await cluster.stop(id).then(() => cluster.startAll());
    };

    assertStringIncludes(await run(cluster, "get a --tls", 8), "offers no TLS");
    await run(cluster, "setting tls preferred");
    assertEquals([await statusAt("http", "/v1/status"), await statusAt("https", "/v1/status")], [200, 200]);
    // A client whose replica was slow has also connected to others, and keeps those connections.
    await plainFallsTo(cluster, [main, ledger].length * addresses.length);
    assert(await plainCount(cluster) > 0, "the application is still connected");
    await run(cluster, "setting tls required");
    await plainFallsTo(cluster, 0);
    assertEquals(
      await Promise.all(["/v1/status", "/", "/healthz", "/readyz"].map((path) => statusAt("http", path))),
      [403, 403, 200, 200],
    );

    const next = await run(cluster, "secret");
    await edit(cluster, (text) => text.replace("secret =", `secret = "${next}"\nold_secret =`));
    await restartAll();
    const withOld = () =>
      answered(["client", "--connect", addresses[0]!, "get", "k0"], { QUARTET_SECRET: SECRET });
    assertEquals((await withOld()).stdout, "v0\n");
    assert((await securityOf(cluster))[0]!.old_secret!.some((user) => user.startsWith("127.")));
    await edit(cluster, (text) => text.replace(/old_secret.*\n/, ""));
    await restartAll();
    assertEquals((await withOld()).code, 8);
    for (let unused = 0; unused < 5; unused++) await run(cluster, "secret");
    const asHolder = await answered(["client", "--config", cluster.config, "secret"], {
      QUARTET_TOKEN: token,
    });
    assertEquals([asHolder.code, asHolder.stdout], [8, ""]);
    assertStringIncludes(await run(cluster, "setting tls off", 2), "set it to preferred first");
    assertEquals(await statusAt("https", "/v1/status"), 200, "the token and the saved certificate survive");

    ending.abort();
    for (const result of await working) {
      if (result.status === "rejected") throw result.reason;
    }
  },
);

clusterTest("tls: with preferred, all links between replicas change over", {
  inProcess: true,
  replicas: 3,
  top: { secret: SECRET },
}, async (cluster) => {
  await eventually(async () => (await securityOf(cluster)).filter(({ plain }) => plain >= 3).length === 3, {
    withinMs: 30_000,
    what: "each replica has plain connections from both peers and from the status command",
  });
  await run(cluster, "setting tls preferred");
  await plainFallsTo(cluster, 0);
});

clusterTest("tls: a secret that can be guessed gives no certificate", {
  inProcess: true,
  replicas: 1,
  top: { secret: "sixteen characters or more" },
}, async (cluster) => {
  assertStringIncludes(await run(cluster, "setting tls preferred", 2), "TLS needs a generated secret");
});

Deno.test("tls: init for other machines writes a generated secret and requires TLS", async () => {
  const init = async (...hosts: string[]) =>
    (await runQuartet(["client", "init", "--stdout", ...hosts])).stdout;
  const text = await init("192.0.2.1", "192.0.2.2:7500");
  for (const line of [/^secret = "quartet-secret\.\w{64}"$/m, /^tls = "required"/m, /"192.0.2.2:8500"/]) {
    assert(line.test(text), text);
  }
  assert(!/^(secret|tls) =/m.test(await init("127.0.0.1", "127.0.0.1")));
});

Deno.test(
  requiredInCi(
    await whyNoProgram("openssl"),
    "tls: an operator's certificate files are checked, and renewed without a restart",
  ),
  async () => {
    const top = {
      secret: "sixteen characters or more",
      tls_certificate: "{id}.pem",
      tls_key: "{id}.key",
      tls_authority: "ca.pem",
    };
    await using cluster = await LocalCluster.create({
      inProcess: true,
      replicas: 2,
      top,
      settings: { tls: "required" },
    });
    const [{ host, port }] = cluster.places as [LocalCluster["places"][0]];
    const at = (name: string): string => join(cluster.directory, name);
    const openssl = async (line: string): Promise<void> => {
      const { code, stderr } = await runCommand(
        "openssl",
        line.split(" ").map((word) => /\.(pem|key)$/.test(word) ? at(word) : word),
      );
      assertEquals(code, 0, stderr);
    };
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
    const issue = (id: string, address: string, days = 30) =>
      openssl(
        `${request} -days ${days} -CA ca.pem -CAkey ca.key -keyout ${id}.key -out ${id}.pem -subj /CN=${id} -addext subjectAltName=IP:${address} -addext basicConstraints=CA:false`,
      );
    const config = await readConfigFile(cluster.config);
    assert(config.ok);
    const problem = async () => (await Certificates.open(config.value, "r1")).problem?.message ?? "none";

    const own = await replicaCertificate(SECRET, { id: "r1", hosts: [host], nowMs: Date.now() });
    const old = await replicaCertificate(SECRET, {
      id: "r1",
      hosts: [host],
      nowMs: Date.parse("2021-01-01"),
    });
    const files = {
      "ca.pem": await authorityCertificate(SECRET),
      "r1.pem": own.certificate,
      "r1.key": own.key,
    };
    for (const [name, text] of Object.entries(files)) await Deno.writeTextFile(at(name), text);
    await openssl("verify -x509_strict -CAfile ca.pem r1.pem");
    await Deno.writeTextFile(at("r1.pem"), old.certificate);
    assertStringIncludes(await problem(), "belongs to another key");
    await Deno.writeTextFile(at("r1.key"), old.key);
    assertStringIncludes(await problem(), "has expired");
    await openssl(`${request} -days 30 -keyout ca.key -out ca.pem -subj /CN=ours`);
    await issue("r1", "192.0.2.1");
    assertStringIncludes(await problem(), `is for another name than ${host}`);

    for (const id of cluster.ids) await issue(id, host, 2);
    await cluster.startAll();
    await withLogs(cluster, async () => {
      await run(cluster, "put 1 one ALL");
      const get = (env: Record<string, string>, ...flags: string[]) =>
        answered(["client", "--connect", `${host}:${port}`, ...flags, "get", "1"], env);
      assertStringIncludes(
        (await get({ QUARTET_SECRET: top.secret })).stderr,
        "its authority is unknown here",
      );
      assertEquals((await get({ QUARTET_SECRET: top.secret }, "--authority", at("ca.pem"))).stdout, "one\n");
      assertEquals(
        (await get({ QUARTET_TOKEN: await run(cluster, "token create shop --read main") })).stdout,
        "one\n",
      );
      const warns = async () => {
        const status = await run(cluster, "status --json");
        assertEquals(
          status.split('"security":').length - 1,
          cluster.ids.length,
          "all replicas have answered",
        );
        return status.includes("the certificate of r1 expires");
      };
      await eventually(warns, { withinMs: 20_000, what: "r1 warns" });
      await issue("r1", host);
      await eventually(async () => !await warns(), { withinMs: 20_000, what: "r1 takes the new files" });
    });
  },
);
