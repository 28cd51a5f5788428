/** The names in the certificate that a replica issues to itself. @module */
import { assert, assertEquals } from "@std/assert";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import { Certificates } from "../../src/host/certificates.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { REPLICA_NAME } from "../../src/transport/tls/authority.ts";
import { AcceptedSocket } from "../../src/transport/tls/sockets.ts";

/** Those of `names` under which a client accepts r2, if only r1 has `http_hosts`. */
async function acceptedNames(httpHosts: readonly string[], names: readonly string[]): Promise<string[]> {
  const config = parseClusterConfig({
    cluster: "test",
    replica: [{ id: "r1", address: "one:7411", http_hosts: httpHosts }, { id: "r2", address: "two:7411" }],
    keyspace: { main: { keys: "text", partitioner: "consistent-hash", replication: 2 } },
    settings: { tls: "required" },
  });
  assert(config.ok);
  const certificates = await Certificates.open({ ...config.value, secret: generateSecret() }, "r2");
  assertEquals(certificates.problem?.message, undefined);
  const { context, hello } = certificates.offer!;
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const accepted: string[] = [];
  for (const hostname of names) {
    const plain = await Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port });
    const server = new AcceptedSocket(await listener.accept(), context, () => {});
    const reading = server.read(new Uint8Array(1)).catch(() => null);
    const client = await Deno.startTls(plain, { hostname, caCerts: [...hello.authorities] });
    await client.handshake().then(() => accepted.push(hostname), () => {});
    client.close();
    await reading;
    server.close();
  }
  return accepted;
}

Deno.test("A certificate has the http_hosts of another replica, but not its address", async () => {
  const names = ["kv.example.com", "10.0.0.9", "two"];
  assertEquals(await acceptedNames(["kv.example.com", "10.0.0.9"], [...names, "one"]), names);
});

Deno.test("A mistyped IP address in http_hosts leaves no replica without a certificate", async () => {
  const names = [REPLICA_NAME, "two", "kv"];
  assertEquals(await acceptedNames(["10.0.0.256", "10.0.0", "8411", "kv"], names), names);
});
