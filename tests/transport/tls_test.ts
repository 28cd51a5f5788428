/** What a client trusts: a replica is played by a server that says in its hello whatever it likes. @module */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { Buffer } from "node:buffer";
import { createSecureContext } from "node:tls";
import { CHAINS, materialsOf, pemOf } from "../../scripts/fuzz/forgeries.ts";
import { decodeText, encodeText } from "../../src/base/bytes.ts";
import { ConnectError, Connection } from "../../src/client/connection.ts";
import type { Credentials } from "../../src/config/cluster.ts";
import { encodeToken } from "../../src/protocol/rights.ts";
import { encodeHello, encodeWelcome, type TlsOffer } from "../../src/transport/hello.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { fingerprintOfSecret, runtimeProblem } from "../../src/transport/tls/authority.ts";
import { parseCertificate } from "../../src/transport/tls/certificate.ts";
import { authorityCertificate, replicaCertificate } from "../../src/transport/tls/issue.ts";
import { AcceptedSocket } from "../../src/transport/tls/sockets.ts";
import { TlsStream } from "../../src/transport/tls/stream.ts";
import { derOf, Impostor } from "../harness/impostor.ts";

const [OURS, THEIRS] = [generateSecret(), generateSecret()];
const RANDOM = "ab".repeat(32);
const TOKEN = encodeToken({
  name: "shop",
  random: RANDOM,
  fingerprint: fingerprintOfSecret(OURS),
  requiresTls: true,
});

const HELLO = {
  cluster: "test",
  id: "r1",
  epoch: "ab",
  nonce: "0".repeat(32),
  auth: true,
  line_bytes_max: 9999,
};

interface Server {
  /** The secrets whose authorities it names in its hello, and signs its certificate with. */
  readonly claims?: string;
  readonly signer?: string;
  readonly issuedMs?: number;
}

/** Connects to such a server. Returns the failure if any, and all that the server could read. */
async function meet(
  credentials: Credentials,
  { claims, signer = THEIRS, issuedMs = Date.now() }: Server,
): Promise<{ failure: string | undefined; heard: string }> {
  const { certificate, key } = await replicaCertificate(signer, { id: "r1", hosts: [], nowMs: issuedMs });
  const tls: TlsOffer | undefined = claims === undefined
    ? undefined
    : { authorities: [await authorityCertificate(claims)], until_ms: issuedMs + 1000_000 };
  const line = encodeText(`${encodeHello({ ...HELLO, tls })}\n`);
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const serving = listener.accept().then(async (plain) => {
    const context = createSecureContext({ cert: certificate, key });
    const socket: AcceptedSocket = new AcceptedSocket(plain, context, () => void socket.write(line));
    const buffer = new Uint8Array(4096);
    await socket.write(line);
    const count = await socket.read(buffer).catch(() => null);
    if (count !== null) await socket.write(encodeText(`${encodeWelcome({})}\n`));
    return { socket, heard: decodeText(buffer.subarray(0, count ?? 0)) };
  });
  const failure = await Connection.open({
    host: "127.0.0.1",
    port: listener.addr.port,
    timeoutMs: 20_000,
    ...credentials,
  })
    .then((connection) => void connection.close(), (error: ConnectError) => error.message);
  const { socket, heard } = await serving;
  socket.close();
  return { failure, heard };
}

Deno.test("tls: a token is shown to a replica of its authority", async () => {
  const { failure, heard } = await meet({ secret: TOKEN }, { claims: OURS, signer: OURS });
  assertEquals(failure, undefined);
  assertStringIncludes(heard, RANDOM);
});

Deno.test("tls: a client that requires TLS tells nothing to any other server", async () => {
  const cases: [Server, string][] = [
    [{}, "r1 offers no TLS"],
    [{ claims: THEIRS }, "from another authority"],
    [{ claims: OURS }, "not signed by its authority"],
    [{ claims: OURS, signer: OURS, issuedMs: Date.now() - 40 * 86_400_000 }, "has expired"],
  ];
  for (const credentials of [{ secret: TOKEN }, { secret: OURS, requiresTls: true }]) {
    for (const [server, problem] of cases) {
      const { failure, heard } = await meet(credentials, server);
      assertStringIncludes(failure ?? "connected", problem);
      assertEquals(heard, "");
    }
  }
});

/** Dials a server that shows this chain, and offers these authorities. Returns what it heard. */
async function heardBy(chain: Uint8Array[], key: string, authorities: string[]): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  const hello = `${encodeHello({ ...HELLO, tls: { authorities, until_ms: 0 } })}\n`;
  await using server = await Impostor.listen(() => ({
    hello,
    chain,
    key,
    onEnd: ({ line }) => resolve(line),
  }));
  await assertRejects(
    () => Connection.open({ host: "127.0.0.1", port: server.port, timeoutMs: 20_000, secret: TOKEN }),
    ConnectError,
  );
  return await promise;
}

Deno.test("tls: no chain that can be made without a key of the cluster gets the token", async () => {
  const materials = await materialsOf(OURS);
  const [ours, theirs] = [pemOf(materials.authority), pemOf(materials.ownAuthority)];
  for (const [name, chainOf] of Object.entries(CHAINS)) {
    for (const authorities of [[ours], [ours + theirs], [theirs, ours]]) {
      assertEquals(await heardBy(chainOf(materials), materials.key, authorities), "", name);
    }
  }
  const { certificate, key } = await replicaCertificate(OURS, { id: "r1", hosts: [], nowMs: Date.now() });
  assertStringIncludes(await heardBy(derOf(certificate), key, [ours]), RANDOM);
});

Deno.test("tls: a certificate that has been accepted once does not pass without its key", async () => {
  const issue = () => replicaCertificate(OURS, { id: "r1", hosts: [], nowMs: Date.now() });
  const [{ certificate, key }, other] = await Promise.all([issue(), issue()]);
  const authorities = [await authorityCertificate(OURS)];
  assertStringIncludes(await heardBy(derOf(certificate), key, authorities), RANDOM);
  assertEquals(await heardBy(derOf(certificate), other.key, authorities), "");
  assertStringIncludes(await heardBy(derOf(certificate), key, authorities), RANDOM);
});

Deno.test("tls: a damaged authority in the hello fails only that connection", async () => {
  const { authority, own, key } = await materialsOf(OURS);
  const subject = authority.toString("hex").lastIndexOf(parseCertificate(authority)!.subject) / 2;
  for (let at = subject - 2; at < subject + 14; at++) {
    const damaged = Buffer.from(authority).fill(0, at, at + 1);
    assertEquals(await heardBy([own], key, [pemOf(damaged)]), "");
  }
});

Deno.test("tls: authorities in the hello that name each other as issuer do not hold up a client", async () => {
  const { authority } = await materialsOf(OURS);
  const { subject } = parseCertificate(authority)!;
  const hex = authority.toString("hex");
  const circle = [hex.indexOf(subject) / 2, hex.lastIndexOf(subject) / 2]
    .map((at) => pemOf(Buffer.from(authority).fill("X", at + 12, at + 13)));
  const { certificate, key } = await replicaCertificate(OURS, { id: "r1", hosts: [], nowMs: Date.now() });
  assertStringIncludes(await heardBy(derOf(certificate), key, circle), RANDOM);
});

Deno.test("tls: a handshake that is garbage, or is given up at once, ends only its own stream", async () => {
  const { certificate, key } = await replicaCertificate(OURS, { id: "r1", hosts: [], nowMs: Date.now() });
  const sides = [
    { context: createSecureContext({ cert: certificate, key }) },
    { authorities: [parseCertificate(await authorityCertificate(OURS))!], pinned: [], host: "r1" },
  ];
  for (const side of sides) {
    for (const isGivenUp of [false, true]) {
      const { promise, resolve: onEnd } = Promise.withResolvers<unknown>();
      const stream = new TlsStream(side, {
        send: () => Promise.resolve(),
        onData: () => {},
        onSecure: () => {},
        onEnd,
      });
      stream.feed(Uint8Array.of(0x16, 3, 1, 0, 8, 9, 9, 9, 9, 9, 9, 9, 9));
      if (isGivenUp) stream.destroy();
      else stream.feed(null);
      await promise;
      stream.destroy();
      // An error of the runtime would now end the process.
      await new Promise((resolve) => setTimeout(resolve));
    }
  }
});

Deno.test("tls: a runtime that trusts any authority is refused", () => {
  assertStringIncludes(runtimeProblem("2.7.11")!.message, "Deno 2.9.6 or later");
  assertEquals(["2.9.6", "2.10.0", "3.0.0"].map((version) => runtimeProblem(version)), [
    undefined,
    undefined,
    undefined,
  ]);
});
