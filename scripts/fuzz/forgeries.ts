/** What somebody can answer who has watched a cluster, but has neither its secret nor a key of it. @module */
import { Buffer } from "node:buffer";
import type { Random } from "../../src/base/random.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { parseCertificate } from "../../src/transport/tls/certificate.ts";
import { authorityCertificate, replicaCertificate } from "../../src/transport/tls/issue.ts";
import { type Act, derOf } from "../../tests/harness/impostor.ts";
import { drawBytes, mutateBytes, mutateJson } from "./mutation.ts";

/** Certificates as DER: those that the cluster shows to everybody, and the forger's own with their key. */
export interface Materials {
  readonly authority: Buffer;
  readonly replica: Buffer;
  readonly ownAuthority: Buffer;
  readonly own: Buffer;
  readonly key: string;
}

export async function materialsOf(secret: string): Promise<Materials> {
  const [other, order] = [generateSecret(), { id: "r1", hosts: [], nowMs: Date.now() }];
  const { certificate, key } = await replicaCertificate(other, order);
  const [authority, replica, ownAuthority, own] = derOf(
    await authorityCertificate(secret) + (await replicaCertificate(secret, order)).certificate +
      await authorityCertificate(other) + certificate,
  ) as [Buffer, Buffer, Buffer, Buffer];
  return { authority, replica, ownAuthority, own, key };
}

/** The forger's certificate, with the name of the cluster's authority as its issuer. */
function renamed({ own, authority }: Materials): Buffer {
  const bytes = Buffer.from(own);
  bytes.write(parseCertificate(authority)!.name, bytes.indexOf(parseCertificate(own)!.issuer, 0, "hex") + 11);
  return bytes;
}

/** Chains that a careless client accepts. Deno's own check accepts those marked with "Deno". */
export const CHAINS: Readonly<Record<string, (materials: Materials) => Buffer[]>> = {
  "its own": ({ own, ownAuthority }) => [own, ownAuthority],
  "a replica's, without the key": ({ replica }) => [replica],
  "the authority's, without the key": ({ authority }) => [authority],
  "its own before a replica's": ({ own, replica }) => [own, replica],
  "its own under the authority's name": (materials) => [renamed(materials)],
  "Deno: a replica's with a byte after it": ({ replica }) => [Buffer.concat([replica, Buffer.of(0)])],
  "Deno: a replica's with a longer length": ({ replica }) => [
    Buffer.concat([Buffer.of(0x30, 0x83, 0), replica.subarray(2)]),
  ],
  "a replica's with unused bits in the signature": ({ replica }) => {
    const bytes = Buffer.from(replica);
    bytes[bytes.length - parseCertificate(replica)!.signed.signature.length - 1] = 1;
    return [bytes];
  },
  "Deno: version 1 under the authority's name": (materials) => {
    const bytes = renamed(materials);
    bytes[12] = 0;
    return [bytes];
  },
  none: () => [],
};

/** `hello` has the fields of a true hello. */
export function drawAct(random: Random, materials: Materials, hello: object): Omit<Act, "onEnd"> {
  const sometimes = (bytes: Buffer): Buffer => random.chance(300) ? damage(random, bytes) : bytes;
  const [authority, own] = [sometimes(materials.authority), materials.ownAuthority].map(pemOf);
  const authorities = random.pick([[authority], [authority], [authority! + own], [own, authority], [own]]);
  const whole = { hello: { ...hello, tls: random.chance(950) ? { authorities, until_ms: 0 } : undefined } };
  const line = `${random.chance(150) ? mutateJson(random, whole) : JSON.stringify(whole)}\n`;
  const garbler = random.fork();
  return {
    hello: random.chance(50) ? mutateBytes(random, line) : line,
    chain: [
      ...random.pick(Object.values(CHAINS))(materials),
      ...random.chance(200) ? [materials.authority] : [],
    ]
      .map(sometimes),
    key: materials.key,
    ...(random.chance(200) && { garble: (flight: Buffer) => damage(garbler, flight) }),
  };
}

/** Changes a byte, cuts the bytes short, or adds some. */
function damage(random: Random, bytes: Buffer): Buffer {
  const at = random.below(bytes.length);
  if (random.chance(200)) return Buffer.concat([bytes.subarray(0, at), drawBytes(random, 40)]);
  const copy = Buffer.from(bytes);
  copy[at] = random.pick([0, 0x80, 0xff, copy[at]! ^ (1 << random.below(8))]);
  return copy;
}

export function pemOf(der: Buffer): string {
  return `-----BEGIN CERTIFICATE-----\n${der.toString("base64")}\n-----END CERTIFICATE-----\n`;
}
