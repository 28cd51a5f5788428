/** A DNS server on a loopback address of its own, which gives every name one address. Needs Linux and root. @module */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { pickPlaces } from "../../src/testing/cluster_toml.ts";

const TYPE_A = 1;
const SERVER_FAILURE = 2;

export type NameServerFault = "silent" | "failing";

export class NameServer implements AsyncDisposable {
  readonly host = pickPlaces(1)[0]!.host;
  fault: NameServerFault | undefined;
  readonly #socket = createSocket("udp4");

  static async start(address: string): Promise<NameServer> {
    const server = new NameServer();
    server.#socket.on("message", (query, sender) => {
      if (server.fault === "silent") return;
      const response = responseTo(query, server.fault === "failing" ? undefined : address);
      server.#socket.send(response, sender.port, sender.address);
    });
    await once(server.#socket.bind(53, server.host), "listening");
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await once(this.#socket.close(), "close");
  }
}

/** See RFC 1035, 4.1. Without an address the response is a failure. Requires: the query ends with its question. */
function responseTo(query: Uint8Array, address: string | undefined): Uint8Array {
  const response = [...query];
  response[2] = 0x81;
  response[3] = 0x80 | (address === undefined ? SERVER_FAILURE : 0);
  if (address !== undefined && query.at(-3) === TYPE_A) {
    // One record: a pointer to the name, the question's type and class, a TTL of 0, and four bytes.
    response[7] = 1;
    response.push(0xc0, 12, ...query.subarray(-4), 0, 0, 0, 0, 0, 4, ...address.split(".").map(Number));
  }
  return Uint8Array.from(response);
}
