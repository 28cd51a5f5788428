/**
 * The certificate authority that is derived from a generated secret, and the fingerprints by which clients
 * recognize authorities.
 *
 * A fingerprint covers only the public key. So each process can make its own certificate for the authority, and a
 * client can take that certificate from a replica that it does not trust yet.
 * @module
 */
import { advised, type Problem } from "../../base/problem.ts";
import { Buffer } from "node:buffer";
import { createECDH, createPublicKey, hkdfSync, X509Certificate } from "node:crypto";
import { fingerprintOfKey } from "./certificate.ts";

/**
 * The host name in every replica certificate whose authority is derived from the cluster's secret. No public authority
 * signs this name, and it stays valid whatever address a replica is reached at, for example behind a NAT.
 */
export const REPLICA_NAME = "replica.quartet.invalid";

/** The common name of a derived authority. */
export function authorityName(fingerprint: string): string {
  return `quartet authority ${fingerprint.slice(0, 16)}`;
}

/**
 * Derives the key pair of the certificate authority from a secret. Changing this derivation would invalidate the access
 * tokens already issued, because they contain the fingerprint of the public key.
 */
export function authorityKey(secret: string): JsonWebKey {
  const curve = createECDH("prime256v1");
  const scalar = Buffer.from(hkdfSync("sha256", secret, "quartet", "authority 1", 32));
  // Clear the top bit, because a private key must be less than the order of the curve.
  scalar[0]! &= 0x7f;
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const [x, y, d] = [point.subarray(1, 33), point.subarray(33), scalar].map((bytes) =>
    bytes.toString("base64url")
  );
  return { kty: "EC", crv: "P-256", x, y, d };
}

export function fingerprintOfSecret(secret: string): string {
  const { d: _private, ...key } = authorityKey(secret);
  return fingerprintOfKey(createPublicKey({ key, format: "jwk" }).export({ type: "spki", format: "der" }));
}

/**
 * The authority of an earlier secret. `own` is its self-signed certificate, and `vouching` is the certificate that it
 * has signed for the authority of the next secret.
 */
export interface Ancestor {
  readonly own: string;
  readonly vouching: string;
}

/** The predecessors of `authority` that can be found in `certificates`, the most recent first. */
export function ancestorsOf(authority: string, certificates: readonly string[]): Ancestor[] {
  const find = (name: string, isOwn: boolean): string | undefined =>
    certificates.find((pem) => {
      const { subject, issuer } = new X509Certificate(pem);
      return subject === name && (issuer === subject) === isOwn;
    });
  const isOwn = true;
  const vouching = find(new X509Certificate(authority).subject, !isOwn);
  const own = vouching && find(new X509Certificate(vouching).issuer, isOwn);
  return own ? [{ own, vouching }, ...ancestorsOf(own, certificates.filter((pem) => pem !== vouching))] : [];
}

/** Why TLS cannot be used on this runtime; undefined if it can. Deno before 2.8 would trust any authority. */
export function runtimeProblem(
  version = (globalThis as { Deno?: { version: { deno: string } } }).Deno?.version.deno,
): Problem | undefined {
  if (version === undefined || !/^(1\.|2\.[0-7]\.)/.test(version)) return undefined;
  return advised(
    `this program runs on Deno ${version}, whose TLS is unfit`,
    "use one that runs on Deno 2.9.6 or later",
  );
}
