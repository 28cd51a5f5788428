/** Tests of `src/transport/tls/stream.ts`, with certificates that openssl makes. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { parseCertificate } from "../../../src/transport/tls/certificate.ts";
import { SecureSocket } from "../../../src/transport/tls/sockets.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { derOf, Impostor } from "../../harness/impostor.ts";

/** "secure", or the client's error. */
async function handshake(cert: string, key: string, authority: string): Promise<string> {
  const ended = Promise.withResolvers();
  await using server = await Impostor.listen(() => ({
    hello: "\n",
    chain: derOf(cert),
    key,
    onEnd: ended.resolve,
  }));
  const plain = await Deno.connect({ hostname: "127.0.0.1", port: server.port });
  await plain.read(new Uint8Array(1));
  const socket = new SecureSocket(plain, {
    authorities: [parseCertificate(authority)!],
    pinned: [],
    host: "127.0.0.1",
  });
  const result = await socket.secured.then(() => "secure", String);
  await socket.closeWrite();
  await ended.promise;
  socket.close();
  return result;
}

Deno.test({
  ...unless(
    await whyNoProgram("openssl"),
    "No certificate passes without its key, even if Deno cannot read an extension",
  ),
  async fn(): Promise<void> {
    const cwd = Deno.makeTempDirSync({ prefix: "quartet-test-" });
    using _ = { [Symbol.dispose]: () => Deno.removeSync(cwd, { recursive: true }) };
    const issue = (name: string, more: string): [cert: string, key: string] => {
      const line = `req -x509 -nodes -subj /CN=${name} -keyout ${name}.key -out ${name}.pem ${more}`;
      assert(new Deno.Command("openssl", { args: line.split(" "), cwd }).outputSync().success, line);
      return [Deno.readTextFileSync(`${cwd}/${name}.pem`), Deno.readTextFileSync(`${cwd}/${name}.key`)];
    };
    const curve = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
    const signed =
      "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    const [authority, otherKey] = issue("ca", curve);
    for (const kind of [curve, "-newkey rsa:2048", "-newkey ed25519"]) {
      assertEquals(await handshake(...issue("r1", `${kind} ${signed}`), authority), "secure", kind);
      const [odd] = issue("r1", `${kind} ${signed} -addext 2.5.29.31=ASN1:IA5STRING:lists`);
      // Deno 2.9.10 rejects this certificate itself. On Deno 2.9.6, only our own check does.
      const refusal = /Deno cannot read|unable to verify the first certificate/;
      assertMatch(await handshake(odd, otherKey, authority), refusal, kind);
    }
  },
});
