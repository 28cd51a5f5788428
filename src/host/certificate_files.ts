/** Reads the operator's certificate files, and checks them with the TLS handshakes that clients will make. @module */
import { advised, prefixed, type Problem, ProblemError } from "../base/problem.ts";
import { createPrivateKey, createPublicKey } from "node:crypto";
import { createSecureContext } from "node:tls";
import type { TlsFiles } from "../config/cluster.ts";
import { type Certificate, certificatesIn, isRoot, parseCertificate } from "../transport/tls/certificate.ts";
import { type Trust, verifyChain } from "../transport/tls/chain.ts";
import { CertificateError, type Side, TlsStream } from "../transport/tls/stream.ts";
import { reasonOf } from "./disk_error.ts";

const NAMED_MAX = 3;
const FIT =
  "issue it with CA:FALSE, only names that its authorities allow, and keys of P-256, P-384, Ed25519, or RSA with at least 2048 bits";

/** A replica's TLS credentials: its certificate chain, private key and certificate authorities, each as PEM. */
export interface Papers {
  /** The certificates that the replica presents in a handshake, beginning with its own. */
  readonly chain: readonly string[];
  readonly key: string;
  /** The certificates of the authorities, beginning with the root that `chain` leads to. */
  readonly authorities: readonly string[];
  /** The names of the roots among the operator's authorities. */
  readonly roots?: readonly string[];
  /** The earliest expiry time of the certificates on the path from the replica's certificate to its root. */
  readonly untilMs: number;
}

interface File {
  readonly path: string;
  readonly text: string;
}

type Files = Readonly<Record<keyof TlsFiles, File>>;

/**
 * Reads the certificate, key and authority files, with the replica's id in place of `{id}` in their paths.
 * Throws an error with a message for the operator if a file cannot be read.
 */
export function readFiles(paths: TlsFiles, id: string): Files {
  const read = (name: keyof TlsFiles): File => {
    const path = paths[name].replaceAll("{id}", id);
    return { path, text: reading(name, path, () => Deno.readTextFileSync(path)) };
  };
  return { certificate: read("certificate"), key: read("key"), authority: read("authority") };
}

/**
 * Parses the files, and checks that two kinds of clients could connect to `host`: a client that trusts the
 * authority file, and a client with a token, which pins the root certificate. Otherwise throws an error with a
 * message for the operator.
 */
export async function checkFiles(files: Files, host: string): Promise<Papers> {
  const parse = <T>(name: keyof TlsFiles, read: (text: string) => T): T =>
    reading(name, files[name].path, () => read(files[name].text));
  const given = parse("certificate", parseAll);
  const authorities = parse("authority", parseAll);
  const privateKey = parse("key", parseKey);
  const key = String(privateKey.export({ type: "pkcs8", format: "pem" }));
  const problem = (found: Problem): Error =>
    new ProblemError(prefixed(`the certificate ${files.certificate.path} `, found));
  if (!createPublicKey(privateKey).export({ type: "spki", format: "der" }).equals(given[0]!.publicKey)) {
    throw problem({ message: `belongs to another key than ${files.key.path}` });
  }
  const verified = verifyChain(given.map(({ der }) => der), { authorities, pinned: [], host }, Date.now());
  if (!verified.ok) throw problem(verified.failure);
  const { path } = verified.value;
  const root = path.at(-1)!;
  // Add the intermediate certificates from the authority file to the chain. A client with a token knows only
  // the root, and could not verify the replica's certificate without them.
  const chain = distinct([given[0]!, ...path.slice(0, -1), ...given]);
  for (const trust of [{ authorities, pinned: [] }, { authorities: [], pinned: [root] }]) {
    await shakeHands(pemsOf(chain), key, { ...trust, host }).catch((error) => {
      throw problem(
        error instanceof CertificateError
          ? error
          : advised(`fails in a handshake (${error.code ?? error})`, FIT),
      );
    });
  }
  const untilMs = Math.min(...path.map((each) => each.untilMs));
  const ordered = distinct([root, ...authorities]);
  return {
    chain: pemsOf(chain),
    key,
    authorities: pemsOf(ordered),
    roots: namesOf([root, ...ordered.slice(1).filter(isRoot)]),
    untilMs,
  };
}

/**
 * Runs a TLS handshake in memory, between a server with `chain` and `key` and a client with `trust`. Rejects if
 * it fails.
 */
async function shakeHands(chain: readonly string[], key: string, trust: Trust): Promise<void> {
  const streams: TlsStream[] = [];
  try {
    await new Promise<void>((resolve, reject) => {
      const sides: Side[] = [{ context: createSecureContext({ cert: chain.join(""), key }) }, trust];
      for (const [index, side] of sides.entries()) {
        streams[index] = new TlsStream(side, {
          send: (bytes) => Promise.resolve(streams[1 - index]!.feed(bytes.slice())),
          onData(): void {},
          onEnd: reject,
          onSecure: () => side === trust && resolve(),
        });
      }
    });
  } finally {
    for (const stream of streams) stream.destroy();
  }
}

/**
 * Names the root certificates for display. Each name gets the start of its fingerprint, because two roots may
 * have the same name. Only `NAMED_MAX` roots are listed, because a system's CA bundle has about a hundred.
 */
function namesOf(roots: readonly Certificate[]): string[] {
  const names = roots.slice(0, NAMED_MAX).map(({ name, fingerprint }) =>
    `${name} (${fingerprint.slice(0, 8)})`
  );
  return roots.length > NAMED_MAX ? [...names, `${roots.length - NAMED_MAX} more`] : names;
}

function pemsOf(certificates: readonly Certificate[]): string[] {
  return certificates.map(({ pem }) => pem);
}

function distinct(certificates: readonly Certificate[]): Certificate[] {
  return [...new Map(certificates.map((each) => [each.pem, each])).values()];
}

function parseAll(text: string): Certificate[] {
  const all = certificatesIn(text).map(parseCertificate);
  if (all.length === 0) throw new Error("it has no certificate");
  if (all.includes(undefined)) throw new Error(`its certificate ${all.indexOf(undefined) + 1} is malformed`);
  return all as Certificate[];
}

/** Parses the private key in a PEM file. Other blocks in the file, such as the certificate, are ignored. */
function parseKey(text: string): ReturnType<typeof createPrivateKey> {
  const [block] = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[^]+?-----END \1-----/.exec(text) ?? [];
  if (block === undefined) throw new Error("it has no private key");
  if (block.includes("ENCRYPTED")) {
    throw new ProblemError(advised("the key has a passphrase", "remove it with openssl pkey"));
  }
  return createPrivateKey(block);
}

function reading<T>(name: keyof TlsFiles, path: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    const problem = cause instanceof ProblemError ? cause : { message: reasonOf(cause) };
    throw new ProblemError(prefixed(`tls_${name}: ${path} cannot be read as PEM: `, problem));
  }
}
