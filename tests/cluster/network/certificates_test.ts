/** The operator's certificate files: our verdicts beside those of `openssl verify`, and a change of the authority. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { writeModules } from "../../../scripts/package/modules.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { checkFiles, type Papers } from "../../../src/host/certificate_files.ts";
import { encodeToken } from "../../../src/protocol/rights.ts";
import { encodeHello } from "../../../src/transport/hello.ts";
import { certificatesIn, parseCertificate } from "../../../src/transport/tls/certificate.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import {
  AUTHORITY,
  type FileSet,
  type Issued,
  makeSets,
  NAMES,
  Openssl,
} from "../../harness/certificate_sets.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { derOf, Impostor } from "../../harness/impostor.ts";
import { LocalCluster, runCommand, runQuartet, withLogs } from "../../harness/processes.ts";
import { REPLICA_PROTOCOL_VERSION } from "../../../src/protocol/protocol_version.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const NO_OPENSSL = await whyNoProgram("openssl");
const SECRET = "sixteen characters or more";
const FILES = { secret: SECRET, tls_certificate: "{id}.pem", tls_key: "{id}.key", tls_authority: "ca.pem" };
const PATIENCE_MS = 60_000;

function take({ certificate, key, authority, host }: FileSet): Promise<Papers> {
  const file = (text: string) => ({ path: "FILE", text });
  return checkFiles({ certificate: file(certificate), key: file(key), authority: file(authority) }, host);
}

/** A server with the files of a set, and what dialling sides have done with it. */
interface Server {
  readonly set: FileSet;
  readonly id: string;
  readonly address: string;
  /** What clients know: the authority's file, or a token. */
  readonly credentials: { readonly secret: string; readonly authority?: string };
  /** For each connection that has ended: whether the other side went on after the handshake. */
  readonly accepted: boolean[];
}

/** One server that shows the files as they are, or two that show what a replica makes of them. */
async function serversOf(
  set: FileSet,
  index: number,
  stack: AsyncDisposableStack,
  cluster: string,
): Promise<Server[]> {
  const papers = await take(set).catch((error) => {
    assertStringIncludes(error.message, set.refusal ?? "no refusal", set.name);
  });
  assertEquals(papers === undefined, set.refusal !== undefined, set.name);
  const { chain = [set.certificate], authorities = certificatesIn(set.authority) } = papers ?? {};
  const { fingerprint } = parseCertificate(authorities[0]!)!;
  const token = encodeToken({ name: "shop", random: "ab".repeat(32), fingerprint, requiresTls: true });
  const all = [{ secret: SECRET, authority: set.authority }, ...papers ? [{ secret: token }] : []];
  return await Promise.all(all.map(async (credentials) => {
    const [id, accepted] = [`s${index}`, [] as boolean[]];
    const tls = { authorities, until_ms: 0, required: true } as const;
    const hello = encodeHello({
      cluster,
      id,
      epoch: "ab",
      nonce: "0".repeat(32),
      auth: true,
      line_bytes_max: 9999,
      replicas: REPLICA_PROTOCOL_VERSION,
      tls,
    });
    const { port } = stack.use(
      await Impostor.listen(() => ({
        hello: `${hello}\n`,
        chain: derOf(chain.join("")),
        key: papers?.key ?? set.key,
        onEnd: ({ line }) => accepted.push(line.includes('"hello"')),
      })),
    );
    return { set, id, address: `${set.host}:${port}`, credentials, accepted };
  }));
}

/** Whether a server has yet to be dialled or, if it is valid, accepted. */
function isWaiting({ set, accepted }: Server): boolean {
  return set.refusal === undefined ? !accepted.some(Boolean) : accepted.length === 0;
}

/** On a busy machine some handshakes time out. Dials those servers again for as long as that makes progress. */
async function dialAll(
  servers: readonly Server[],
  dial: (waiting: readonly Server[]) => Promise<void>,
): Promise<void> {
  while (servers.some(isWaiting)) {
    const waiting = servers.filter(isWaiting);
    await eventually(async () => {
      await dial(waiting);
      return !waiting.every(isWaiting);
    }, {
      withinMs: PATIENCE_MS,
      what: `one of these is dialled or accepted: ${waiting.map(({ set }) => set.name)}`,
    });
  }
}

function optionsOf({ address, credentials }: Server): Parameters<typeof connect>[0] {
  return { addresses: address, ...credentials, timeout_ms: 5000 };
}

Deno.test(
  requiredInCi(
    NO_OPENSSL ?? await whyNoProgram("node"),
    "tls: nobody accepts a server that openssl rejects, and everybody one whose files a replica takes",
  ),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    // A process, because the replica is stopped in the middle of many dials, which may leave a socket open.
    const cluster = stack.use(
      await LocalCluster.create({ replicas: 1, top: FILES, settings: { tls: "required" } }),
    );
    const openssl = new Openssl(cluster.directory);
    const sets = await makeSets(openssl);
    const name = /^cluster = "(.*)"/m.exec(Deno.readTextFileSync(cluster.config))![1]!;
    const servers = (await Promise.all(sets.map((set, index) => serversOf(set, index, stack, name)))).flat();

    const verdicts = await Promise.all(sets.map((set) => openssl.accepts(set)));
    const differing = sets.filter((set, index) => verdicts[index] !== (set.refusal === undefined));
    // Deno's TLS can use neither the first nor the last, and `openssl verify` sees no key.
    assertEquals(differing.map(({ name }) => name), ["an authority as server", "another key", "version 1"]);
    const invalid = sets.filter((set, index) => !verdicts[index] || set.name === "another key");

    const judge = (who: string, dialled: readonly Server[], dial: () => Promise<unknown>) =>
      t.step(who, async () => {
        for (const { accepted } of dialled) accepted.length = 0;
        await dial();
        await eventually(() => {
          assertEquals(dialled.filter(isWaiting).map(({ set }) => set.name), []);
          return true;
        }, { withinMs: PATIENCE_MS, what: "all are dialled, and the valid ones accepted" });
        const wrong = dialled.filter(({ set, accepted }) => accepted.some(Boolean) && invalid.includes(set));
        assertEquals(wrong.map(({ set }) => set.name), []);
      });

    await judge("the command line", servers, () =>
      dialAll(servers, async (waiting) => {
        for (const { address, credentials: { secret, authority } } of waiting) {
          const flags = authority === undefined ? [] : ["--authority", openssl.file(authority)];
          const env = { [authority === undefined ? "QUARTET_TOKEN" : "QUARTET_SECRET"]: secret };
          await runQuartet(["client", "--connect", address, ...flags, "get", "k"], "", env);
        }
      }));

    await writeModules(cluster.directory);
    await Deno.writeTextFile(join(cluster.directory, "package.json"), '{ "type": "module" }');
    const program = join(cluster.directory, "dial.mjs");
    await Deno.writeTextFile(
      program,
      `import { connect } from "./esm/client.js";
      await Promise.allSettled(JSON.parse(process.env.OPTIONS).map(connect));`,
    );
    const env = { NODE_TLS_REJECT_UNAUTHORIZED: "0" };
    for (const [command, ...words] of [["node"], [Deno.execPath(), "run", "-A", "--no-config"]]) {
      await judge(
        `the library on ${words.length > 0 ? "Deno" : "Node"}`,
        servers,
        () =>
          dialAll(servers, async (waiting) => {
            const OPTIONS = JSON.stringify(waiting.map(optionsOf));
            const { code, stderr } = await runCommand(command!, [...words, program], "", { ...env, OPTIONS });
            assertEquals(code, 0, stderr);
          }),
      );
    }

    const peers = servers.filter(({ credentials }) => credentials.authority !== undefined);
    await judge("a dialling replica", peers, async () => {
      const root = await openssl.issue("own root", { extensions: AUTHORITY });
      await writeFiles(cluster, "r1", await issueFor(openssl, cluster, root));
      await Deno.writeTextFile(
        join(cluster.directory, "ca.pem"),
        root.pem + sets.map(({ authority }) => authority).join(""),
      );
      const tables = peers.map(({ id, address }) => `\n[[replica]]\nid = "${id}"\naddress = "${address}"\n`);
      await Deno.writeTextFile(
        cluster.config,
        Deno.readTextFileSync(cluster.config).replace(/partitioner.*\n/, "") + tables.join(""),
      );
      await cluster.start("r1");
    });
  },
);

Deno.test(requiredInCi(NO_OPENSSL, "tls: a wildcard covers one label"), async () => {
  await using cluster = await LocalCluster.create({ inProcess: true, replicas: 1 });
  const openssl = new Openssl(cluster.directory);
  const root = await openssl.issue("root", {
    extensions: [...AUTHORITY, "nameConstraints=permitted;DNS:kv.test"],
  });
  const { pem, key } = await openssl.issue("kv", { by: root, extensions: ["subjectAltName=DNS:*.kv.test"] });
  for (
    const [host, isValid] of [["r1.kv.test", true], ["kv.test", false], ["a.r1.kv.test", false]] as const
  ) {
    const set = { name: host, host, certificate: pem, key, authority: root.pem, refusal: undefined };
    assertEquals(
      [await openssl.accepts(set), await take(set).then(() => true, () => false)],
      [isValid, isValid],
    );
  }
});

function issueFor(openssl: Openssl, { places }: LocalCluster, by: Issued, days = 30): Promise<Issued> {
  return openssl.issue("replica", {
    by,
    days,
    extensions: [`${NAMES},${places.map(({ host }) => `IP:${host}`)}`],
  });
}

async function writeFiles({ directory }: LocalCluster, id: string, { pem, key }: Issued): Promise<void> {
  await Deno.writeTextFile(join(directory, `${id}.key`), key, { mode: 0o600 });
  await Deno.writeTextFile(join(directory, `${id}.pem`), pem);
}

Deno.test(
  requiredInCi(NO_OPENSSL, "tls: the steps of the manual change the authority, and no call fails"),
  async () => {
    await using cluster = await LocalCluster.create({
      inProcess: true,
      replicas: 3,
      http: true,
      top: FILES,
      keyspace: { keys: "text" },
      settings: { tls: "required", ...PATIENT },
    });
    const openssl = new Openssl(cluster.directory);
    const [former, next] = [
      await openssl.issue("former", { extensions: AUTHORITY }),
      await openssl.issue("next", { extensions: AUTHORITY, days: 60 }),
    ];
    const trust = (text: string) => Deno.writeTextFile(join(cluster.directory, "ca.pem"), text);
    const run = async (line: string): Promise<string> => (await cluster.expectExit(line)).stdout.trim();
    // `status` waits only briefly for each replica, and one that is missing shows no warning.
    const isComplete = (status: string): boolean => status.split('"security":').length === 4;
    const until = (what: string, holds: (status: string) => boolean) =>
      eventually(async () => {
        const status = await run("status --json");
        return isComplete(status) && holds(status);
      }, { withinMs: PATIENCE_MS, what });
    const untilAllTrust = (names: readonly string[]) =>
      until(
        `all trust ${names}`,
        (status) =>
          status.replaceAll(/ \(\w{8}\)"/g, '"').split(`"authorities":${JSON.stringify(names)}`).length === 4,
      );
    await trust(former.pem);
    for (const id of cluster.ids) {
      await writeFiles(cluster, id, await issueFor(openssl, cluster, former, 2));
    }
    await cluster.startAll();
    await withLogs(cluster, async () => {
      const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
      let options = {
        addresses,
        token: await run("token create shop --write main"),
        authority: undefined as string | undefined,
      };
      const ending = new AbortController();
      using _ending = { [Symbol.dispose]: () => ending.abort() };
      let round = 0;
      // One client stays connected, and a new one connects for each round.
      const working = Promise.allSettled([
        (async () => {
          await using lasting: KvClient = await connect(options);
          for (; !ending.signal.aborted; round++) {
            await using fresh = await connect({ ...options, timeout_ms: PATIENCE_MS });
            await fresh.put(`k${round}`, `v${round}`, { level: "ALL" });
            assertEquals(await lasting.get(`k${round}`), `v${round}`);
          }
        })().finally(() => ending.abort()),
      ]);
      const someRounds = (from = round) =>
        eventually(() => round > from + 5 || ending.signal.aborted, {
          withinMs: PATIENCE_MS,
          what: "calls go on",
        });
      await until("r1 warns", (status) => status.includes("the certificate of r1 expires"));

      await trust(former.pem + next.pem);
      await untilAllTrust(["former", "next"]);
      options = { ...options, authority: former.pem + next.pem };
      await someRounds();
      const stale = await openssl.issue("stale", { extensions: AUTHORITY });
      await writeFiles(cluster, "r1", await issueFor(openssl, cluster, stale));
      await until("r1 keeps its certificate", (status) => status.includes("is not signed by its authority"));
      for (const id of cluster.ids) {
        await writeFiles(cluster, id, await issueFor(openssl, cluster, next));
        await until(
          `${id} takes the files`,
          (status) => !status.includes(`the certificate of ${id} expires`) && !status.includes('"problem"'),
        );
        await someRounds();
      }
      options = { addresses, token: await run("token create shop2 --write main"), authority: undefined };
      await trust(next.pem);
      await untilAllTrust(["next"]);
      await someRounds();
      ending.abort();
      const [result] = await working;
      if (result.status === "rejected") {
        throw result.reason;
      }

      await cluster.stop("r3").then(() => cluster.startAll());
      await run("wait up");
      await run("put last one ALL");
      using client = Deno.createHttpClient({ caCerts: [await run("certificate")] });
      const { host, httpPort } = cluster.places[0]!;
      const metrics = await (await fetch(`https://${host}:${httpPort}/metrics`, {
        client,
        headers: { authorization: `Bearer ${SECRET}` },
      })).text();
      const days = (Number(/^quartet_certificate_expiry_timestamp_seconds\S* (\S+)$/m.exec(metrics)?.[1]) -
        Date.now() / 1000) / 86_400;
      assert(days > 29 && days <= 30, `${days} days`);
    });
  },
);
