/**
 * Valid and invalid hellos. A hello is the handshake line that an attacker sends first on a connection.
 * @module
 */
import type { Random } from "../../src/base/random.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { clientHello, peerHello, type Self } from "../../src/transport/handshake.ts";
import { digestOf } from "../../src/config/digest.ts";
import { encodeHello, type ServerHello } from "../../src/transport/hello.ts";
import { drawNonce, hmacOf } from "../../src/transport/secret_proof.ts";
import { ABSENT_ID } from "./faults.ts";

/** The input from which a hello is computed. */
interface Meeting {
  readonly random: Random;
  readonly config: ClusterConfig;
  readonly server: ServerHello;
}

/** The handshake identity of `ABSENT_ID`, the member that is never started. */
function selfOf(config: ClusterConfig): Self {
  return {
    id: ABSENT_ID,
    cluster: config.cluster,
    epoch: "fa11",
    digest: digestOf(config),
    memberIds: new Set(config.members.map(({ id }) => id)),
    hmac: config.secret === undefined ? undefined : hmacOf(config.secret),
  };
}

/** A valid hello from a client, or from the peer `ABSENT_ID`. */
export function helloAs(role: "client" | "peer", { config, server }: Omit<Meeting, "random">): string {
  const [self, nonce] = [selfOf(config), drawNonce()];
  const hello = role === "client" ? clientHello(server, nonce, self) : peerHello(self, server, nonce);
  return `${encodeHello(hello)}\n`;
}

/** A hello that a replica must reject if the cluster has a secret. */
export function wrongHello({ random, config, server }: Meeting): string {
  const [self, nonce, wrongHmac] = [selfOf(config), drawNonce(), hmacOf("not the secret that it should be")];
  const peer = peerHello(self, server, nonce);
  const hello = random.pick([
    clientHello(server, nonce, { hmac: wrongHmac }),
    clientHello(server, nonce, {}),
    peerHello({ ...self, hmac: wrongHmac }, server, nonce),
    peerHello({ ...self, cluster: "another" }, server, nonce),
    { ...peer, id: server.id },
    { ...peer, id: "r99" },
    { ...peer, digest: { members: "r1" } },
    { ...peer, protocol: random.pick([0, 2, -1, 99]) },
  ]);
  return `${encodeHello(hello)}\n`;
}
