/** A client that sends without reading must not hang once the server has given up. Uses real sockets. @module */
import { assertMatch, assertRejects } from "@std/assert";
import { createSecureContext } from "node:tls";
import { eventually } from "../../src/testing/eventually.ts";
import { LineChannel } from "../../src/transport/connection/line_channel.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { authorityCertificate, replicaCertificate } from "../../src/transport/tls/issue.ts";
import { AcceptedSocket } from "../../src/transport/tls/sockets.ts";
import { EchoServer, encodeRequest, RawHttp } from "../http/raw_http.ts";

/** More than the buffers of a connection hold. */
const FLOOD = "x".repeat(24 * 1024 * 1024);
const RESET = /ConnectionReset|BrokenPipe/;
const secret = generateSecret();
const authority = await authorityCertificate(secret);
const issued = await replicaCertificate(secret, { id: "r1", hosts: ["127.0.0.1"], nowMs: Date.now() });
const context = createSecureContext({ cert: issued.certificate, key: issued.key });

async function sendFlood(client: RawHttp): Promise<void> {
  let isOver = false;
  const sending = client.send(FLOOD);
  sending.catch(() => {}).then(() => isOver = true);
  await eventually(() => isOver, { withinMs: 10_000, what: "the send ends" });
  await sending;
}

for (const kind of ["TCP", "TLS"]) {
  const open = (port: number): Promise<RawHttp> =>
    kind === "TLS" ? RawHttp.openSecure(port, authority) : RawHttp.open(port);

  Deno.test(`Over ${kind}, a dropped client of the wire protocol does not hang in its send`, async () => {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const opening = open(listener.addr.port);
    const channel = new LineChannel(new AcceptedSocket(await listener.accept(), context, () => {}), {
      lineBytesMax: 1024,
      readBytesMax: 1024,
      onChange(): void {},
      halt: reportError,
    });
    const reading = channel.read();
    using client = await opening;
    await client.send("\n");
    await reading;
    channel.outbox.pushLine(FLOOD);
    channel.flush();
    await eventually(() => channel.stalledMs(performance.now()) > 100, { withinMs: 10_000, what: "a stall" });
    channel.close("test");
    // The reset shows that the socket is freed.
    assertMatch((await assertRejects(() => sendFlood(client), Error)).name, RESET);
    await client.ended();
  });

  Deno.test(`Over ${kind}, the send of an HTTP client that reads nothing fails`, async () => {
    await using echo = await EchoServer.start({
      timeouts: { stallMs: 100 },
      secureContext: () => context,
      answer: () => Promise.resolve({ status: 200, type: "text/plain", body: FLOOD }),
    });
    using client = await open(echo.server.port);
    await client.send(encodeRequest("GET /a"));
    assertMatch((await assertRejects(() => sendFlood(client), Error)).name, RESET);
  });
}
