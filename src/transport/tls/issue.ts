/** Issues the certificates of authorities that are derived from secrets, and of their replicas, as PEM. @module */
import { Buffer } from "node:buffer";
import { authorityKey, authorityName, fingerprintOfSecret, REPLICA_NAME } from "./authority.ts";

const KEY = { name: "ECDSA", namedCurve: "P-256" };
const DAY_MS = 86_400_000;

/** A replica's certificate is valid this long before and after it is issued, so that wrong clocks do no harm. */
const VALID_MS = 30 * DAY_MS;

type Library = typeof import("@peculiar/x509");

/** Loads the X.509 library on first use, because loading it takes a third of the startup time. */
async function library(): Promise<Library> {
  await import("reflect-metadata");
  return await import("@peculiar/x509");
}

interface Party {
  readonly name: string;
  readonly publicKey: CryptoKey;
  readonly privateKey: CryptoKey;
}

/**
 * The certificate of the authority of `secret`. It is self-signed, or signed by the authority of the secret
 * `signer`.
 */
export async function authorityCertificate(secret: string, signer = secret): Promise<string> {
  const { BasicConstraintsExtension, KeyUsageFlags, KeyUsagesExtension } = await library();
  const extensions = [
    new BasicConstraintsExtension(true, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.keyCertSign, true),
  ];
  const times = { notBefore: new Date("2020-01-01"), notAfter: new Date("2120-01-01") };
  return await sign(await authorityOf(secret), await authorityOf(signer), { extensions, ...times });
}

/** A new key, and its certificate for these host names and addresses. */
export async function replicaCertificate(
  secret: string,
  { id, hosts, nowMs }: { readonly id: string; readonly hosts: readonly string[]; readonly nowMs: number },
): Promise<{ readonly certificate: string; readonly key: string }> {
  const x509 = await library();
  // deno-lint-ignore no-boolean-literal-for-arguments
  const keys = await crypto.subtle.generateKey(KEY, true, ["sign", "verify"]);
  const names = [...new Set([REPLICA_NAME, ...hosts])]
    .map((value) => ({ type: isValidIpAddress(value) ? "ip" : "dns", value } as const));
  const certificate = await sign({ name: `CN=quartet replica ${id}`, ...keys }, await authorityOf(secret), {
    notBefore: new Date(nowMs - VALID_MS),
    notAfter: new Date(nowMs + VALID_MS),
    extensions: [
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.SubjectAlternativeNameExtension(names),
    ],
  });
  const der = Buffer.from(await crypto.subtle.exportKey("pkcs8", keys.privateKey));
  return { certificate, key: `${x509.PemConverter.encode(der, "PRIVATE KEY")}\n` };
}

/**
 * Whether a host is an IP address. Text such as `10.0.0.256` counts as a name, because the X.509 library would
 * throw if given it as an address.
 */
function isValidIpAddress(host: string): boolean {
  if (host.includes(":")) return true;
  return /^\d+(\.\d+){3}$/.test(host) && host.split(".").every((part) => +part < 256);
}

async function authorityOf(secret: string): Promise<Party> {
  const whole = authorityKey(secret);
  const { d: _private, ...open } = whole;
  const isExtractable = true;
  return {
    name: `CN=${authorityName(fingerprintOfSecret(secret))}`,
    publicKey: await crypto.subtle.importKey("jwk", open, KEY, isExtractable, ["verify"]),
    privateKey: await crypto.subtle.importKey("jwk", whole, KEY, !isExtractable, ["sign"]),
  };
}

async function sign(
  subject: Party,
  issuer: Party,
  fields: {
    readonly notBefore: Date;
    readonly notAfter: Date;
    readonly extensions: InstanceType<Library["Extension"]>[];
  },
): Promise<string> {
  const { AuthorityKeyIdentifierExtension, SubjectKeyIdentifierExtension, X509CertificateGenerator } =
    await library();
  const certificate = await X509CertificateGenerator.create({
    ...fields,
    subject: subject.name,
    issuer: issuer.name,
    publicKey: subject.publicKey,
    signingKey: issuer.privateKey,
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    extensions: [
      ...fields.extensions,
      await SubjectKeyIdentifierExtension.create(subject.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return `${certificate.toString("pem")}\n`;
}
