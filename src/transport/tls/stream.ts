/**
 * Runs the platform's TLS over any byte stream: the caller feeds in the bytes that arrive, and sends the bytes that
 * this stream produces.
 *
 * `Deno.listenTls` is not used, because it can neither share a port with plain connections nor change its
 * certificate. Flow control is left to the owner of the real socket, because a paused `TLSSocket` of Deno reads
 * without limit.
 * @module
 */
import { clearTimeout, Date, nextTick, setTimeout } from "../../base/real_time.ts";
import { attempt } from "../../base/attempt.ts";
import { advised, ProblemError } from "../../base/problem.ts";
import { generateKeyPairSync } from "node:crypto";
import { Duplex } from "node:stream";
import { checkServerIdentity, connect, createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { REPLICA_NAME } from "./authority.ts";
import { type Certificate, certificatesIn, withOtherKey } from "./certificate.ts";
import { forPlatform, type Trust, type Verified, verifyChain } from "./chain.ts";
import { memoized } from "./memoized.ts";

export type { SecureContext };

/** The first byte of a TLS handshake. No line of JSON and no HTTP request begins with it. */
export const HANDSHAKE_BYTE = 0x16;

/** The role in a handshake: a server with its certificate, or a client with the authorities that it trusts. */
export type Side = { readonly context: SecureContext } | Trust;

/** The client has rejected the server's certificate. The message is to be prefixed with "the certificate of r1". */
export class CertificateError extends ProblemError {}

type Socket = ConstructorParameters<typeof TLSSocket>[0];

export interface StreamPorts {
  /** Writes all bytes to the real socket. */
  send(bytes: Uint8Array): Promise<void>;
  /** The bytes must not be trusted before `onSecure`. */
  onData(bytes: Uint8Array): void;
  /** Called once, with an error unless the other side has only ended its output. */
  onEnd(error?: unknown): void;
  onSecure(): void;
}

/**
 * The TLS context for a set of trusted certificates, shared by all clients that trust this set. Clients pass no
 * `session`, so no handshake is resumed and each one checks the certificate.
 */
const clientContext = memoized((pems) => {
  const options = { ca: certificatesIn(pems), allowPartialTrustChain: true };
  return createSecureContext(options);
});

export class TlsStream {
  /** For a client, set when the server's certificate has been accepted. */
  verified: Verified | undefined;
  readonly #ports: StreamPorts;
  readonly #inner: Duplex;
  readonly #tls: TLSSocket;
  /** Resolves when all encrypted bytes so far have been sent. */
  #sent: Promise<void> = Promise.resolve();
  #isStarted = false;
  #isEnded = false;
  #ending: ReturnType<typeof setTimeout> | undefined;

  constructor(side: Side, ports: StreamPorts) {
    this.#ports = ports;
    this.#inner = new Duplex({
      read(): void {},
      write: (bytes: Uint8Array, _encoding, done) => {
        this.#sent = this.#sent.then(() => ports.send(bytes));
        this.#sent.then(() => done(), done);
      },
    });
    const socket = this.#inner as Socket;
    if ("context" in side) {
      this.#tls = new TLSSocket(socket, { isServer: true, secureContext: side.context });
      this.#tls.once("secure", ports.onSecure);
    } else {
      this.#tls = this.#connect(socket, side);
    }
    this.#tls.on("data", ports.onData).on("end", () => this.#end()).on("error", (error) => this.#end(error));
    this.#inner.on("error", (error) => this.#end(error));
    nextTick(() => this.#isStarted = true);
  }

  /** Takes bytes from the real socket, or null at their end. Requires: the caller does not change them. */
  feed(bytes: Uint8Array | null): void {
    // Delay input until the next tick. Deno starts a TLS server only then, and throws an uncaught error if invalid
    // bytes have arrived earlier.
    if (!this.#isStarted) return nextTick(() => this.feed(bytes));
    if (bytes !== null) {
      this.#inner.push(bytes);
      return;
    }
    // Report the end after a timer, so that the bytes that have already arrived are decrypted first.
    if (!this.#isEnded) this.#ending ??= setTimeout(() => this.#end());
  }

  /** Resolves when the real socket has taken the encrypted bytes. */
  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#tls.write(bytes, (error) => error ? reject(error) : resolve(this.#sent))
    );
  }

  /** Tells the other side that the output ends here, and then calls `done`. Later calls do nothing. */
  end(done: () => void): void {
    if (!this.#tls.writableEnded) this.#tls.end(() => this.#sent.then(done, done));
  }

  destroy(): void {
    this.#tls.destroy();
    this.#inner.destroy();
    this.#end(new Error("the connection was closed"));
  }

  #connect(socket: Socket, trust: Trust): TLSSocket {
    let verified: Verified | undefined;
    const tls = connect({
      socket,
      secureContext: clientContext(forPlatform(trust).join("")),
      // Set this explicitly, or the environment variable NODE_TLS_REJECT_UNAUTHORIZED could turn the check off.
      rejectUnauthorized: true,
      checkServerIdentity: (_host, certificate) =>
        checkServerIdentity(verified!.name, certificate) && new CertificateError(
          advised(
            `is for another name than ${verified!.name}`,
            "connect by a name that it has, or issue it again",
          ),
        ),
    });
    // Run the platform's own listener only after `verifyChain` has accepted the chain. That listener parses the
    // certificates, and a malformed one would make it throw an exception that nobody can catch.
    const platform = tls.listeners("secure");
    tls.removeAllListeners("secure").once("secure", () => {
      try {
        const result = verifyChain(shownTo(tls), trust, Date.now());
        if (!result.ok) throw new CertificateError(result.failure);
        verified = result.value;
        for (const listener of platform) listener.call(tls);
      } catch (error) {
        this.#end(error);
      }
    });
    return tls.once("secureConnect", async () => {
      // Skip the `isReadable` test if the certificate's authority is derived from the cluster's secret. Quartet issues
      // such certificates itself, in a form that Deno can parse.
      const needsTrial = "Deno" in globalThis && verified!.name !== REPLICA_NAME;
      if (needsTrial && !await isReadable(verified!.path[0]!, trust)) {
        const problem = advised(
          "has a part that Deno cannot read, so its key cannot be checked",
          "issue it again",
        );
        return this.#end(new CertificateError(problem));
      }
      if (this.#isEnded) return;
      this.verified = verified;
      this.#ports.onSecure();
    });
  }

  #end(error?: unknown): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    clearTimeout(this.#ending);
    this.#ports.onEnd(error);
  }
}

/** The results of `isReadable`. Only certificates of a trusted authority get here, so they are few. */
const TRIED = new Map<string, Promise<boolean>>();

/**
 * Whether Deno can parse a server's certificate. If Deno cannot, its TLS client does not make the server prove that it
 * has the private key.
 *
 * Imitating Deno's parser would miss cases, so this function tests the parser itself. A Deno server uses that parser to
 * check that its certificate matches its private key. So an in-memory server is given a fresh private key. The
 * certificate is readable if that server notices the mismatch and refuses it, but accepts a copy that has the matching
 * public key.
 */
function isReadable(certificate: Certificate, trust: Trust): Promise<boolean> {
  const ask = async (): Promise<boolean> => {
    const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const key = String(privateKey.export({ type: "pkcs8", format: "pem" }));
    const matching = withOtherKey(certificate, publicKey.export({ type: "spki", format: "der" }));
    return await isServed(matching, key, trust) && !await isServed(certificate.pem, key, trust);
  };
  if (!TRIED.has(certificate.pem)) {
    const answer = ask().catch(() => {
      TRIED.delete(certificate.pem);
      return false;
    });
    TRIED.set(certificate.pem, answer);
  }
  return TRIED.get(certificate.pem)!;
}

/** Whether an in-memory server with this certificate and key answers a client's handshake. */
async function isServed(cert: string, key: string, trust: Trust): Promise<boolean> {
  const context = attempt(() => createSecureContext({ cert, key }));
  if (context === undefined) return false;
  const { promise, resolve } = Promise.withResolvers<number | void>();
  const ports = { onData(): void {}, onSecure(): void {}, onEnd: (): void => resolve() };
  const server = new TlsStream({ context }, { ...ports, send: ([first]) => Promise.resolve(resolve(first)) });
  const client = new TlsStream(trust, {
    ...ports,
    send: (bytes) => Promise.resolve(server.feed(bytes.slice())),
  });
  return await promise.finally(() => [client, server].forEach((stream) => stream.destroy())) ===
    HANDSHAKE_BYTE;
}

/** The certificates of the server, its own first. */
function shownTo(tls: TLSSocket): Uint8Array[] {
  // Prefer Deno's internal handle, because it has the certificates exactly as they were sent and as Deno has
  // checked them.
  const { _handle } = tls as { _handle?: { getPeerCertificateChain?(): { certificates: Uint8Array[] } } };
  if (_handle?.getPeerCertificateChain) return _handle.getPeerCertificateChain().certificates;
  const isDetailed = true;
  const shown = new Set([tls.getPeerCertificate(isDetailed)]);
  for (const { issuerCertificate } of shown) if (issuerCertificate) shown.add(issuerCertificate);
  return [...shown].map(({ raw }) => raw);
}
