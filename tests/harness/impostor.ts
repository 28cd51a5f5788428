/**
 * A server that greets like a replica, and then shows any bytes as its certificates. The platform's server cannot do
 * that, so this one has the least of TLS 1.3 (RFC 8446), with AES-128-GCM.
 * @module
 */
import { Buffer } from "node:buffer";
import * as crypto from "node:crypto";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { certificatesIn } from "../../src/transport/tls/certificate.ts";

/** What the server does on one connection. */
export interface Act {
  /** Sent first, and again once the handshake is complete. */
  readonly hello: string | Uint8Array;
  /** DER, the server's own certificate first. */
  readonly chain: readonly Uint8Array[];
  /** Signs the handshake: P-256, P-384, Ed25519 or RSA, as PEM. */
  readonly key: string;
  /** Changes what the server sends in the handshake. */
  readonly garble?: (flight: Buffer) => Uint8Array;
  /** Called when the connection has ended or the other side has sent a line, with that line. */
  onEnd(heard: { readonly line: string; readonly isSecure: boolean }): void;
}

const KEY_SHARE = 51;
const CURVES: Readonly<Record<number, string>> = { 23: "prime256v1", 24: "secp384r1", 29: "x25519" };
const RECORD = { handshake: 22, data: 23 };

export class Impostor {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  private constructor(act: () => Act) {
    this.#server = createServer((socket) => {
      this.#sockets.add(socket.on("error", () => {}).on("close", () => this.#sockets.delete(socket)));
      play(socket, act());
    });
  }

  static async listen(act: () => Act, port = 0, host = "127.0.0.1"): Promise<Impostor> {
    const impostor = new Impostor(act);
    await new Promise<void>((resolve, reject) =>
      impostor.#server.on("error", reject).listen(port, host, resolve)
    );
    return impostor;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** The certificates of a PEM file, as DER. */
export function derOf(pem: string): Buffer[] {
  return certificatesIn(pem).map((each) => Buffer.from(each.split("-----")[2]!, "base64"));
}

function play(socket: Socket, act: Act): void {
  let input = Buffer.alloc(0);
  let open: ((record: Buffer) => string) | undefined;
  let heard = { line: "", isSecure: false };
  socket.on("close", () => act.onEnd(heard)).write(act.hello);
  socket.on("data", (bytes: Buffer) => {
    input = Buffer.concat([input, bytes]);
    if (open === undefined && input[0] !== RECORD.handshake) heard = { line: `${input}`, isSecure: false };
    while (heard.line === "" && input.length >= 5 && input.length >= 5 + input.readUInt16BE(3)) {
      const record = input.subarray(0, 5 + input.readUInt16BE(3));
      input = input.subarray(record.length);
      if (open === undefined) open = answer(socket, record.subarray(5), act);
      else heard = { line: open(record), isSecure: true };
    }
    if (heard.line !== "") socket.destroy();
  });
}

/** Sends the server's whole part of the handshake. Returns the function that reads the client's first data. */
function answer(socket: Socket, clientHello: Buffer, act: Act): (record: Buffer) => string {
  const { serverHello, shared } = agree(clientHello);
  const transcript = [clientHello, serverHello];
  const secret = extract(expand(extract(Buffer.alloc(32), Buffer.alloc(32)), "derived", hashOf([])), shared);
  const own = expand(secret, "s hs traffic", hashOf(transcript));
  const entries = act.chain.flatMap((der) => [sized(3, der), sized(2)]);
  transcript.push(message(8, sized(2)), message(11, sized(1), sized(3, ...entries)));
  transcript.push(message(15, ...signature(act.key, hashOf(transcript))));
  transcript.push(message(20, extract(expand(own, "finished"), hashOf(transcript))));
  const master = extract(expand(secret, "derived", hashOf([])), Buffer.alloc(32));
  const [sending, reading] = ["s", "c"].map((side) =>
    expand(master, `${side} ap traffic`, hashOf(transcript))
  );
  const flight = Buffer.concat([
    Buffer.of(RECORD.handshake, 3, 3),
    sized(2, serverHello),
    seal(own, RECORD.handshake, Buffer.concat(transcript.slice(2))),
    seal(sending!, RECORD.data, Buffer.from(act.hello)),
  ]);
  if (act.garble === undefined) socket.write(flight);
  else socket.end(act.garble(flight));
  return (record) => unseal(reading!, record);
}

function agree(clientHello: Buffer): { readonly serverHello: Buffer; readonly shared: Buffer } {
  const session = clientHello.subarray(38, 39 + clientHello[38]!);
  const after = (at: number): number => at + 2 + clientHello.readUInt16BE(at);
  // Skips the ciphers, the one method of compression, and the length of the extensions.
  let at = after(38 + session.length) + 4;
  while (clientHello.readUInt16BE(at) !== KEY_SHARE) at = after(at + 2);
  for (at += 6; CURVES[clientHello.readUInt16BE(at)] === undefined;) at = after(at + 2);
  const { ours, shared } = exchange(
    CURVES[clientHello.readUInt16BE(at)]!,
    clientHello.subarray(at + 4, after(at + 2)),
  );
  const share = sized(2, clientHello.subarray(at, at + 2), sized(2, ours));
  const extensions = sized(2, Buffer.of(0, 43, 0, 2, 3, 4, 0, KEY_SHARE), share);
  const head = Buffer.concat([Buffer.of(3, 3), crypto.randomBytes(32), session, Buffer.of(0x13, 1, 0)]);
  return { serverHello: message(2, head, extensions), shared };
}

function exchange(curve: string, theirs: Buffer): { readonly ours: Buffer; readonly shared: Buffer } {
  if (curve !== "x25519") {
    const keys = crypto.createECDH(curve);
    return { ours: keys.generateKeys(), shared: keys.computeSecret(theirs) };
  }
  const keys = crypto.generateKeyPairSync("x25519");
  const ours = keys.publicKey.export({ type: "spki", format: "der" });
  const key = Buffer.concat([ours.subarray(0, -32), theirs]);
  const publicKey = crypto.createPublicKey({ key, format: "der", type: "spki" });
  return {
    ours: ours.subarray(-32),
    shared: crypto.diffieHellman({ privateKey: keys.privateKey, publicKey }),
  };
}

function signature(pem: string, transcript: Buffer): Buffer[] {
  const key = crypto.createPrivateKey(pem);
  const text = Buffer.concat([
    Buffer.from(`${" ".repeat(64)}TLS 1.3, server CertificateVerify\0`),
    transcript,
  ]);
  const pss = { key, padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 };
  if (key.asymmetricKeyType === "rsa") return [Buffer.of(8, 4), sized(2, crypto.sign("sha256", text, pss))];
  if (key.asymmetricKeyType === "ed25519") return [Buffer.of(8, 7), sized(2, crypto.sign(null, text, key))];
  const isLong = /384/.test(key.asymmetricKeyDetails!.namedCurve!);
  return [Buffer.of(isLong ? 5 : 4, 3), sized(2, crypto.sign(isLong ? "sha384" : "sha256", text, key))];
}

/** The first record under this secret. */
function seal(secret: Buffer, type: number, content: Buffer): Buffer {
  const head = Buffer.of(RECORD.data, 3, 3, (content.length + 17) >> 8, content.length + 17);
  const cipher = crypto.createCipheriv("aes-128-gcm", ...keysOf(secret)).setAAD(head);
  const sealed = cipher.update(Buffer.concat([content, Buffer.of(type)]));
  return Buffer.concat([head, sealed, cipher.final(), cipher.getAuthTag()]);
}

/** Empty unless this is the first record under this secret, and has data. */
function unseal(secret: Buffer, record: Buffer): string {
  // In counter mode, sealing opens too.
  const content = seal(secret, 0, record.subarray(5, -16)).subarray(5, -17);
  const isSealed = record.equals(seal(secret, RECORD.data, content.subarray(0, -1)));
  return isSealed ? `${content.subarray(0, -1)}` : "";
}

function keysOf(secret: Buffer): [key: Buffer, iv: Buffer] {
  return [expand(secret, "key", undefined, 16), expand(secret, "iv", undefined, 12)];
}

function extract(salt: Buffer, input: Buffer): Buffer {
  return crypto.createHmac("sha256", salt).update(input).digest();
}

function expand(secret: Buffer, label: string, context: Buffer = Buffer.alloc(0), length = 32): Buffer {
  const parts = [
    Buffer.of(0, length),
    sized(1, Buffer.from(`tls13 ${label}`)),
    sized(1, context),
    Buffer.of(1),
  ];
  return extract(secret, Buffer.concat(parts)).subarray(0, length);
}

function hashOf(messages: readonly Buffer[]): Buffer {
  return crypto.createHash("sha256").update(Buffer.concat(messages)).digest();
}

function message(type: number, ...parts: Uint8Array[]): Buffer {
  return Buffer.concat([Buffer.of(type), sized(3, ...parts)]);
}

/** The parts after their length, which takes `width` bytes. */
function sized(width: number, ...parts: Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(width), ...parts]);
  bytes.writeUIntBE(bytes.length - width, 0, width);
  return bytes;
}
