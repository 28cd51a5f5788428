/**
 * Parses an untrusted X.509 certificate (RFC 5280).
 *
 * The platform's `X509Certificate` is not enough: it shows neither the version nor the constraints, and on Deno its
 * `verify` is false for some valid signatures. This parser accepts only one encoding of the unsigned parts of a
 * certificate. Otherwise an attacker could re-encode a valid certificate so that another parser reads it
 * differently.
 * @module
 */
import { Buffer } from "node:buffer";
import { constants, createHash, createPublicKey, verify } from "node:crypto";
import { memoized } from "./memoized.ts";

/** One value of DER. */
interface Element {
  readonly tag: number;
  readonly whole: Buffer;
  readonly content: Buffer;
}

const TAG = { boolean: 0x01, integer: 0x02, bits: 0x03, utcTime: 0x17, sequence: 0x30, first: 0xa0 };
const DNS_NAME = 0x82;
const IP_ADDRESS = 0x87;

/** Object identifiers, as the hex digits of their encoding. */
const EXTENSION = {
  keyId: "551d0e",
  keyUsage: "551d0f",
  names: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  policies: "551d20",
  issuerId: "551d23",
  purposes: "551d25",
};
const COMMON_NAME = "550403";
const SERVER_PURPOSE = "2b06010505070301";
const ED25519 = "2b6570";
const RSA_PSS = "2a864886f70d01010a";

/**
 * The hash function for each object identifier: those of ECDSA and RSA signature algorithms, and those of the hash
 * functions themselves, which RSA-PSS names in its parameters.
 */
const HASHES: Readonly<Record<string, string>> = {
  "2a8648ce3d040302": "sha256",
  "2a8648ce3d040303": "sha384",
  "2a8648ce3d040304": "sha512",
  "2a864886f70d01010b": "sha256",
  "2a864886f70d01010c": "sha384",
  "2a864886f70d01010d": "sha512",
  "608648016503040201": "sha256",
  "608648016503040202": "sha384",
  "608648016503040203": "sha512",
};

const RSA_BITS_MIN = 2048;

/**
 * Bit masks for the extension "key usage". `handshake`: digitalSignature, keyEncipherment and keyAgreement, one of
 * which a server needs. `certificates`: keyCertSign, which an authority needs.
 */
export const USAGE = { handshake: 0xa8, certificates: 0x04 };

/** The name constraints of an authority: domains, and networks, each as an address followed by its mask. */
export interface Subtrees {
  readonly domains: readonly string[];
  readonly networks: readonly Uint8Array[];
}

export interface Certificate {
  readonly der: Uint8Array;
  readonly pem: string;
  readonly version: number;
  /** The common name, or else the last part of the subject. */
  readonly name: string;
  /** The subject and the issuer as hex of their DER encoding, only for comparisons. */
  readonly subject: string;
  readonly issuer: string;
  readonly fromMs: number;
  readonly untilMs: number;
  /** The hash of the public key. It covers no other part of the certificate. */
  readonly fingerprint: string;
  readonly isAuthority: boolean;
  /** The path length constraint: how many intermediate authorities may be between this authority and a server. */
  readonly depthMax: number;
  /** What the key may be used for, as bits to test with the masks in `USAGE`. */
  readonly usage: number;
  readonly isForServers: boolean;
  readonly hasUnknownCritical: boolean;
  readonly permitted: Subtrees;
  readonly excluded: Subtrees;
  readonly publicKey: Buffer;
  readonly serial: Buffer;
  readonly keyId: Buffer | undefined;
  readonly issuerKeyId: Buffer | undefined;
  readonly issuerSerial: Buffer | undefined;
  readonly signed: { readonly bytes: Buffer; readonly algorithm: Element; readonly signature: Buffer };
}

/** The certificates in a PEM file. */
export function certificatesIn(text: string): string[] {
  return (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map((pem) =>
    `${pem}\n`
  );
}

/** Reads DER, or the first certificate of PEM. Undefined if it is malformed. */
export function parseCertificate(input: Uint8Array | string): Certificate | undefined {
  try {
    if (typeof input !== "string") return decode(Buffer.from(input));
    return decode(Buffer.from(certificatesIn(input)[0]!.split("-----")[2]!, "base64"));
  } catch {
    // A part is missing or too short.
    return undefined;
  }
}

export function fingerprintOfKey(publicKey: Uint8Array): string {
  return createHash("sha256").update(publicKey).digest("hex").slice(0, 32);
}

/**
 * Whether a certificate names itself as its issuer. The key ids must agree too, if present, because the issuer could be
 * an earlier authority with the same name and another key.
 */
export function isRoot({ subject, issuer, keyId, issuerKeyId }: Certificate): boolean {
  return subject === issuer && agree(keyId, issuerKeyId);
}

function agree(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined || a.equals(b);
}

const parseKey = memoized((base64) =>
  createPublicKey({ key: Buffer.from(base64, "base64"), format: "der", type: "spki" })
);

/** Whether `certificate` names `issuer` as its issuer, and has its signature. A weak signature does not count. */
export function isIssuedBy(certificate: Certificate, issuer: Certificate): boolean {
  if (certificate.issuer !== issuer.subject) return false;
  if (!agree(certificate.issuerKeyId, issuer.keyId)) return false;
  if (!agree(certificate.issuerSerial, issuer.serial)) return false;
  const { bytes, algorithm, signature } = certificate.signed;
  try {
    const key = parseKey(issuer.publicKey.toString("base64"));
    if ((key.asymmetricKeyDetails?.modulusLength ?? Infinity) < RSA_BITS_MIN) return false;
    const [id, parameters] = partsOf(algorithm);
    if (hex(id) === ED25519) return verify(null, bytes, key, signature);
    const isPss = hex(id) === RSA_PSS;
    const hash = HASHES[hex(isPss ? partsOf(partsOf(partsOf(parameters)[0])[0])[0] : id)];
    if (hash === undefined) return false;
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: Number(hash.slice(3)) / 8 };
    return verify(hash, bytes, { key, ...(isPss && pss) }, signature);
  } catch {
    // The key or the signature is malformed, or of an unknown kind.
    return false;
  }
}

/**
 * A copy of a certificate as PEM, with its public key replaced by `other`, which invalidates the signature. Throws
 * if the original key is malformed.
 */
export function withOtherKey({ der, publicKey }: Certificate, other: Buffer): string {
  const [own] = elementsOf(publicKey);
  const tags = [own!, ...partsOf(own)].map(({ tag }) => tag).join();
  if (tags !== [TAG.sequence, TAG.sequence, TAG.bits].join() || partsOf(own)[1]!.content[0] !== 0) {
    throw new RangeError("the key is malformed");
  }
  const [body, ...rest] = partsOf(elementsOf(Buffer.from(der))[0]);
  const fields = partsOf(body).map(({ whole }) => whole.equals(publicKey) ? other : whole);
  return decode(encode(TAG.sequence, [encode(body!.tag, fields), ...rest.map(({ whole }) => whole)])).pem;
}

/** Encodes one DER value. Requires: the parts together have at least 128 bytes. */
function encode(tag: number, parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const length = Buffer.alloc(content.length < 256 ? 1 : 2);
  length.writeUIntBE(content.length, 0, length.length);
  return Buffer.concat([Buffer.of(tag, 0x80 + length.length), length, content]);
}

function decode(der: Buffer): Certificate {
  const [outer, ...trailing] = elementsOf(der);
  const [body, algorithm, signature, ...more] = partsOf(outer);
  const fields = partsOf(body);
  const version = fields[0]!.tag === TAG.first ? partsOf(fields.shift())[0]!.content[0]! + 1 : 1;
  const [serial, signedAlgorithm, issuer, validity, subject, publicKey, ...optional] = fields;
  const isCanonical = trailing.length + more.length === 0 && outer!.tag === TAG.sequence &&
    algorithm!.whole.equals(signedAlgorithm!.whole) && signature!.tag === TAG.bits &&
    signature!.content[0] === 0;
  if (!isCanonical) throw new RangeError("not the one encoding of a certificate");
  const [from, until] = partsOf(validity);
  const parts = partsOf(subject).map((part) => partsOf(partsOf(part)[0]));
  const [, name] = parts.find(([id]) => hex(id) === COMMON_NAME) ?? parts.at(-1) ?? [];
  return {
    der,
    pem: `-----BEGIN CERTIFICATE-----\n${
      der.toString("base64").replace(/.{1,64}/g, "$&\n")
    }-----END CERTIFICATE-----\n`,
    version,
    name: (name?.content.toString("latin1", 0, 64) ?? "").replace(/[^ -~]/g, "?"),
    subject: hex(subject),
    issuer: hex(issuer),
    fromMs: timeOf(from!),
    untilMs: timeOf(until!),
    fingerprint: fingerprintOfKey(publicKey!.whole),
    publicKey: publicKey!.whole,
    serial: serial!.content,
    signed: { bytes: body!.whole, algorithm: algorithm!, signature: signature!.content.subarray(1) },
    ...extensionsOf(partsOf(partsOf(tagged(optional, TAG.first + 3))[0])),
  };
}

// deno-lint-ignore explicit-function-return-type
function extensionsOf(extensions: readonly Element[]) {
  const all = extensions.map((extension) => partsOf(extension));
  const valueOf = (id: string): Element | undefined =>
    partsOf(all.find(([each]) => hex(each) === id)?.at(-1))[0];
  const isTrue = (parts: readonly Element[]): boolean => Boolean(tagged(parts, TAG.boolean)?.content[0]);
  const [basic, names, issuerId] = [EXTENSION.basicConstraints, EXTENSION.nameConstraints, EXTENSION.issuerId]
    .map((id) => partsOf(valueOf(id))) as [Element[], Element[], Element[]];
  const depth = tagged(basic, TAG.integer)?.content;
  const purposes = valueOf(EXTENSION.purposes);
  const known = Object.values(EXTENSION);
  return {
    isAuthority: isTrue(basic),
    depthMax: depth?.length === 1 ? depth[0]! : Infinity,
    usage: valueOf(EXTENSION.keyUsage)?.content[1] ?? 0xff,
    isForServers: purposes === undefined || partsOf(purposes).some((each) => hex(each) === SERVER_PURPOSE),
    hasUnknownCritical: all.some((parts) => isTrue(parts) && !known.includes(hex(parts[0]))),
    permitted: subtreesOf(tagged(names, TAG.first)),
    excluded: subtreesOf(tagged(names, TAG.first + 1)),
    keyId: valueOf(EXTENSION.keyId)?.content,
    issuerKeyId: tagged(issuerId, 0x80)?.content,
    issuerSerial: tagged(issuerId, 0x82)?.content,
  };
}

function subtreesOf(list: Element | undefined): Subtrees {
  const names = partsOf(list).map((subtree) => partsOf(subtree)[0]!);
  const all = (tag: number): Buffer[] => names.filter((each) => each.tag === tag).map((each) => each.content);
  return { domains: all(DNS_NAME).map((name) => name.toString().toLowerCase()), networks: all(IP_ADDRESS) };
}

function timeOf({ tag, content }: Element): number {
  const digits = content.toString("latin1");
  const impliedCentury = digits < "50" ? "20" : "19";
  const century = tag === TAG.utcTime ? impliedCentury : "";
  const [, ...parts] = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + digits)!.map(Number);
  const [year, month, ...rest] = parts;
  return Date.UTC(year!, month! - 1, ...rest);
}

function hex(element: Element | undefined): string {
  return element!.content.toString("hex");
}

function tagged(elements: readonly Element[], tag: number): Element | undefined {
  return elements.find((each) => each.tag === tag);
}

function partsOf(element: Element | undefined): Element[] {
  return element === undefined ? [] : elementsOf(element.content);
}

/** Throws unless the bytes are whole values, each with the shortest form of its length. */
function elementsOf(bytes: Buffer): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const first = bytes.readUInt8(at + 1);
    const extra = first < 0x80 ? 0 : first - 0x80;
    const length = first < 0x80 ? first : bytes.readUIntBE(at + 2, extra);
    const end = at + 2 + extra + length;
    const isShortest = extra === 0 || length >= Math.max(0x80, 256 ** (extra - 1));
    if (!isShortest || end > bytes.length) throw new RangeError("a length is wrong");
    const whole = bytes.subarray(at, end);
    elements.push({ tag: bytes[at]!, whole, content: whole.subarray(2 + extra) });
    at = end;
  }
  return elements;
}
