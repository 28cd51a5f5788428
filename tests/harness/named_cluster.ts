/**
 * Three replicas as they are deployed: with host names, HTTP and certificate files. Each runs in a mount namespace
 * whose `resolv.conf` names mock servers. Needs Linux and root.
 * @module
 */
import { join } from "@std/path";
import { shellWord } from "../../src/base/shell_word.ts";
import { pickPlaces, type TestMember } from "../../src/testing/cluster_toml.ts";
import { quartetProgram } from "../../src/testing/quartet_command.ts";
import { AUTHORITY, Openssl } from "./certificate_sets.ts";
import { NameServer } from "./name_server.ts";
import { binaryUnderTest, LocalCluster } from "./processes.ts";

/** r2 has only an address, so a dial to it needs no lookup. */
const NAMES = ["r1.quartet.test", "r3.quartet.test"];
const SECRET = "sixteen characters or more";

/** How long the resolver waits for each name server. */
export const RESOLVER_TIMEOUT_S = 2;

export interface NamedCluster {
  readonly cluster: LocalCluster;
  /** Runs `quartet` with the mock name servers. */
  readonly launcher: string;
  /** With IP addresses, because the process of the test cannot resolve the names. */
  readonly places: readonly TestMember[];
  readonly secret: string;
  readonly authority: string;
  /** The two name servers of r1. The other replicas share a third. */
  readonly nameServers: readonly NameServer[];
}

/** Starts the cluster, with the keyspaces `main` and `ledger`. Disposing of `stack` removes it. */
export async function startNamedCluster(stack: AsyncDisposableStack): Promise<NamedCluster> {
  const places = pickPlaces(3);
  const address = places[0]!.host;
  const startServer = async (): Promise<NameServer> => stack.use(await NameServer.start(address));
  const nameServers = [await startServer(), await startServer()];
  const directory = stack.adopt(Deno.makeTempDirSync(), (path) => Deno.remove(path, { recursive: true }));
  const launcher = writeLauncher(directory, { r1: nameServers, others: [await startServer()] });
  const cluster = stack.use(
    await LocalCluster.create({
      hosts: NAMES.toSpliced(1, 0, address),
      http: true,
      launcher,
      top: { secret: SECRET, tls_certificate: "{id}.pem", tls_key: "all.key", tls_authority: "ca.pem" },
      keyspaces: { main: { keys: "text", replication: 3 }, ledger: { keys: "text", mode: "strong" } },
      settings: { tls: "preferred" },
    }),
  );
  const authority = await writeCertificates(cluster, address);
  await Promise.all(cluster.ids.map((id) => cluster.start(id)));
  return { cluster, launcher, places, secret: SECRET, authority, nameServers };
}

function writeLauncher(directory: string, servers: Record<"r1" | "others", readonly NameServer[]>): string {
  for (const [name, list] of Object.entries(servers)) {
    const lines = list.map(({ host }) => `nameserver ${host}\n`).join("");
    Deno.writeTextFileSync(
      join(directory, name),
      `${lines}options timeout:${RESOLVER_TIMEOUT_S} attempts:1\n`,
    );
  }
  const program = quartetProgram(binaryUnderTest()).map((word) => shellWord(word)).join(" ");
  const script = `#!/bin/sh
case "$*" in *"--id r1"*) file=r1 ;; *) file=others ;; esac
exec unshare --mount sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' "$(dirname "$0")/$file" ${program} "$@"
`;
  const path = join(directory, "launcher");
  Deno.writeTextFileSync(path, script, { mode: 0o700 });
  return path;
}

/** Returns the certificate of the authority. */
async function writeCertificates({ directory, ids }: LocalCluster, address: string): Promise<string> {
  const openssl = new Openssl(directory);
  const by = await openssl.issue("authority", { extensions: AUTHORITY });
  const extensions = [`subjectAltName=IP:${address},${NAMES.map((name) => `DNS:${name}`)}`];
  const { pem, key } = await openssl.issue("replica", { by, extensions });
  Deno.writeTextFileSync(join(directory, "ca.pem"), by.pem);
  Deno.writeTextFileSync(join(directory, "all.key"), key, { mode: 0o600 });
  for (const id of ids) Deno.writeTextFileSync(join(directory, `${id}.pem`), pem);
  return by.pem;
}
