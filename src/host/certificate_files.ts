/** Reads the operator's certificate files, and tries them as clients will. @module */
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

/** What a replica shows, as PEM. */
export interface Papers {
  /** Begins with the replica's own certificate. */
  readonly chain: readonly string[];
  readonly key: string;
  /** Begins with the root of `chain`. */
  readonly authorities: readonly string[];
  /** The names of the roots among the operator's authorities. */
  readonly roots?: readonly string[];
  /** When the first certificate between the replica's and that root expires. */
  readonly untilMs: number;
}

interface File {
  readonly path: string;
  readonly text: string;
}

type Files = Readonly<Record<keyof TlsFiles, File>>;

/** Throws an error for the operator. */
export function readFiles(paths: TlsFiles, id: string): Files {
  const read = (name: keyof TlsFiles): File => {
    const path = paths[name].replaceAll("{id}", id);
    return { path, text: reading(name, path, () => Deno.readTextFileSync(path)) };
  };
  return { certificate: read("certificate"), key: read("key"), authority: read("authority") };
}

/** Throws an error for the operator, unless clients can connect to `host` with the authority's file and with a token. */
export async function checkFiles(files: Files, host: string): Promise<Papers> {
  const parse = <T>(name: keyof TlsFiles, read: (text: string) => T): T =>
    reading(name, files[name].path, () => read(files[name].text));
  const [given, authorities] = [parse("certificate", parseAll), parse("authority", parseAll)];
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
  // A token knows only the root, so the replica also shows the intermediate certificates of the authority's file.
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

/** A handshake in memory. */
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

/** Two roots may have one name, and a system's bundle has a hundred. */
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

/** The file may have other blocks too, such as the certificate. */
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
