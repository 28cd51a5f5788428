/**
 * Decides whether the certificates that a server has shown lead to a trusted authority (RFC 5280, section 6).
 *
 * The platform's handshake checks the chain too, and both checks must pass. The platform's check alone is not
 * enough. If Deno cannot parse a certificate, such as one of version 1, it compares only the names of the issuers,
 * and does not even check that the server has the private key. Deno also checks nothing about a root, so it would
 * accept chains that Node rejects.
 * @module
 */
import { advised, prefixed, type Problem } from "../../base/problem.ts";
import { Buffer } from "node:buffer";
import { isIP } from "node:net";
import { fail, ok, type Result } from "../../base/failure.ts";
import { authorityName, REPLICA_NAME } from "./authority.ts";
import {
  type Certificate,
  isIssuedBy,
  isRoot,
  parseCertificate,
  type Subtrees,
  USAGE,
} from "./certificate.ts";

/** Maximum number of certificates that a server may send. The search for a path is quadratic in their number. */
const SHOWN_MAX = 10;

/** Whom the dialling side trusts. */
export interface Trust {
  /**
   * The certificates in the operator's authority file. A path must end at a root among them. If no path reaches a
   * root, it may end at any of them.
   */
  readonly authorities: readonly Certificate[];
  /**
   * Certificates that are trusted because the dialler knows the fingerprint of their public key. The fingerprint covers
   * only the key, so their other fields may be forged.
   */
  readonly pinned: readonly Certificate[];
  /** The host that was dialled. */
  readonly host: string;
}

export interface Verified {
  /** From the server's certificate to the trusted authority, which may be the same certificate. */
  readonly path: readonly Certificate[];
  /** The name that the server's certificate must have. The caller checks it. */
  readonly name: string;
}

/**
 * Verifies the chain `shown`, which begins with the server's own certificate. The message of a failure has no
 * subject: the caller prefixes it with words such as "the certificate of r1".
 */
export function verifyChain(
  shown: readonly Uint8Array[],
  trust: Trust,
  nowMs: number,
): Result<Verified, Problem> {
  if (shown.length > SHOWN_MAX) {
    return fail(advised(`comes with more than ${SHOWN_MAX - 1} others`, "remove some"));
  }
  const parsed = shown.flatMap((der) => parseCertificate(der) ?? []);
  const [own, ...others] = parsed;
  if (own === undefined || parsed.length < shown.length) {
    return fail(advised("is malformed", "issue it again"));
  }
  if (own.version !== 3) {
    return fail(advised(`has version ${own.version}`, "issue it again with a subjectAltName"));
  }
  const paths = pathsOf(
    own,
    [...trust.authorities, ...trust.pinned],
    others,
    nowMs,
  );
  const rooted = paths.filter((path) => isRoot(path.at(-1)!));
  const results = (rooted.length > 0 ? rooted : paths).map((path) => {
    const anchor = path.at(-1)!;
    const name = anchor.name === authorityName(anchor.fingerprint) ? REPLICA_NAME : trust.host;
    const problem = path.map((_, depth) => problemAt(path, depth, name, nowMs)).find(Boolean);
    return problem === undefined ? ok({ path, name }) : fail(problem);
  });
  return results.find((result) => result.ok) ?? results[0] ??
    fail(
      advised(
        "is not signed by its authority",
        "check that all intermediate certificates are there, and that none uses SHA-1, or RSA with less than 2048 or more than 4096 bits",
      ),
    );
}

/**
 * The trusted certificates to pass to the platform's TLS, as PEM. Omits any certificate that would close a cycle of
 * issuer names, because the platform would follow that cycle forever.
 */
export function forPlatform({ authorities, pinned }: Trust): string[] {
  const [roots, others] = [[], []] as [Certificate[], Certificate[]];
  for (const certificate of [...authorities, ...pinned]) {
    const above = new Set([certificate.issuer]);
    for (const name of above) {
      for (const { subject, issuer } of others) if (subject === name) above.add(issuer);
    }
    if (isRoot(certificate)) roots.push(certificate);
    else if (!above.has(certificate.subject)) others.push(certificate);
  }
  return [...roots, ...others].map(({ pem }) => pem);
}

/**
 * The shortest certification paths from `own` to the trusted `anchors`. Each path has at least one verified
 * signature: even a certificate that is itself an anchor must be validly signed.
 */
function pathsOf(
  own: Certificate,
  anchors: readonly Certificate[],
  intermediates: readonly Certificate[],
  nowMs: number,
): Certificate[][] {
  const isCurrent = ({ fromMs, untilMs }: Certificate): number => Number(fromMs <= nowMs && nowMs <= untilMs);
  const shown = [...intermediates].sort((a, b) => isCurrent(b) - isCurrent(a));
  const used = new Set<Certificate>();
  const open = [[own]];
  const complete: Certificate[][] = [];
  for (const path of open) {
    const last = path.at(-1)!;
    const trusted = anchors.filter((each) => isIssuedBy(last, each));
    complete.push(...trusted.map((anchor) => anchor.pem === last.pem ? path : [...path, anchor]));
    // As OpenSSL does, ignore the issuers that the server has sent if a trusted issuer exists.
    for (const next of trusted.length > 0 ? trusted : shown.filter((each) => isIssuedBy(last, each))) {
      if (!used.has(next) && !isRoot(next)) open.push([...path, next]);
      used.add(next);
    }
  }
  return complete;
}

function problemAt(
  path: readonly Certificate[],
  depth: number,
  name: string,
  nowMs: number,
): Problem | undefined {
  const certificate = path[depth]!;
  const problem = ownProblem(certificate, nowMs);
  if (depth === 0) {
    const maySign = (certificate.usage & USAGE.handshake) !== 0;
    return problem ??
      (maySign ? undefined : advised("lacks the key usage digitalSignature", "issue it again"));
  }
  const asIssuer = problem ??
    issuerProblem(certificate, path.slice(1, depth), depth === path.length - 1, name);
  return asIssuer && prefixed(`depends on the authority "${certificate.name}", which `, asIssuer);
}

function ownProblem(certificate: Certificate, nowMs: number): Problem | undefined {
  const { fromMs, untilMs, isForServers, hasUnknownCritical } = certificate;
  const date = (ms: number): string => new Date(ms).toISOString();
  if (nowMs > untilMs) {
    return advised(`has expired on ${date(untilMs)}`, "renew it, or check the clock of this machine");
  }
  if (nowMs < fromMs) {
    return advised(`is not valid before ${date(fromMs)}`, "check the clock of this machine");
  }
  if (!isForServers) {
    return advised("is not for servers", "issue it again with the extended key usage serverAuth");
  }
  return hasUnknownCritical
    ? advised("has an unknown critical extension", "issue it again without")
    : undefined;
}

/**
 * Why `issuer` may not sign this chain, if so. `below` has the intermediate authorities between it and the server.
 */
function issuerProblem(
  issuer: Certificate,
  below: readonly Certificate[],
  isAnchor: boolean,
  name: string,
): Problem | undefined {
  const isAuthority = issuer.version === 3 ? issuer.isAuthority : isAnchor;
  if (!isAuthority || (issuer.usage & USAGE.certificates) === 0) {
    return advised("may not sign certificates", "it needs CA:TRUE and the key usage keyCertSign");
  }
  if (below.filter((each) => !isRoot(each)).length > issuer.depthMax) {
    return advised(`allows only ${issuer.depthMax} intermediate authorities`, "use a shorter chain");
  }
  const isAllowed = covers(issuer.permitted, name) !== false && covers(issuer.excluded, name) !== true;
  return isAllowed ? undefined : advised(`may not sign for ${name}`, "use a name within its constraints");
}

/** Whether `name` lies within the subtrees; undefined if they have no entry of its kind (domain or IP address). */
function covers({ domains, networks }: Subtrees, name: string): boolean | undefined {
  if (isIP(name) === 0) {
    const isUnder = (domain: string): boolean =>
      domain === "" ||
      (domain.startsWith(".") ? name : `.${name}`).toLowerCase().endsWith(domain.replace(/^\.?/, "."));
    return domains.length === 0 ? undefined : domains.some(isUnder);
  }
  const address = addressBytes(name);
  const isInside = (network: Uint8Array): boolean =>
    network.length === 2 * address.length &&
    address.every((byte, at) => ((byte ^ network[at]!) & network[address.length + at]!) === 0);
  return networks.length === 0 ? undefined : networks.some(isInside);
}

function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split("."), Number);
  const [head, tail = ""] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::").map((half) =>
    half.split(":").map((group) => group.padStart(4, "0")).join("")
  );
  return Buffer.from(head!.padEnd(32 - tail.length, "0") + tail, "hex");
}
