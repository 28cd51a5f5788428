/**
 * Decides whether the side that has dialled encrypts a connection, and which authority it trusts.
 *
 * Anybody can forge the plain hello of a replica. So the hello never decides that TLS is unnecessary, and an authority
 * in it counts only if its fingerprint is known here.
 * @module
 */
import { Date } from "../../base/real_time.ts";
import { advised, prefixed, type Problem } from "../../base/problem.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Credentials, isLoopback } from "../../config/cluster.ts";
import type { Failure } from "../../protocol/failure.ts";
import { parseToken } from "../../protocol/rights.ts";
import { isGenerated } from "../../protocol/secret_text.ts";
import type { Socket } from "../connection/line_channel.ts";
import type { Securing } from "../greeting.ts";
import type { ServerHello, TlsOffer } from "../hello.ts";
import { fingerprintOfSecret, runtimeProblem } from "./authority.ts";
import { type Certificate, certificatesIn, parseCertificate } from "./certificate.ts";
import type { Trust } from "./chain.ts";
import { memoized } from "./memoized.ts";
import { SecureSocket } from "./sockets.ts";
import { CertificateError } from "./stream.ts";

const pinOf = memoized(fingerprintOfSecret);

/** Begins TLS if the replica offers it with an authority that is known here. Undefined if the connection stays plain. */
export function secure(
  socket: Socket,
  hello: ServerHello,
  { host, credentials }: { readonly host: string; readonly credentials: Credentials },
): Result<Securing | undefined, Failure> {
  const { id, tls: offer } = hello;
  const token = parseToken(credentials.secret ?? "");
  const unfit = runtimeProblem();
  const { trust, knowsAny } = trustIn(unfit === undefined ? offer : undefined, credentials);
  if (trust !== undefined && "Bun" in globalThis) {
    return fail({
      code: "unauthorized",
      ...advised(`${id} uses TLS, which quartet cannot check on Bun`, "use Node or Deno"),
    });
  }
  if (trust !== undefined) {
    const secured = new SecureSocket(socket, { ...trust, host });
    return ok({
      socket: secured,
      ended: secured.secured.then(
        () => ok(secured.verified!.path.at(-1)!.pem),
        (error) => fail(failureOf(error, hello)),
      ),
    });
  }
  const isRemoteToken = token !== undefined && !isLoopback(host);
  if (!(credentials.requiresTls || token?.requiresTls || isRemoteToken || offer?.required)) {
    return ok(undefined);
  }
  const why = isRemoteToken ? "a token is sent to other machines only over TLS" : "TLS is required here";
  const problem = offer === undefined
    ? advised(
      `${id} offers no TLS, and ${why}`,
      `set tls = "preferred" or "required" in the cluster, and check its log`,
    )
    : unfit ?? authorityProblem(id, { knowsAny });
  return fail({ code: "unauthorized", ...problem });
}

/** The problem with a replica whose authority is not trusted here. For `knowsAny`, see `trustIn`. */
function authorityProblem(id: string, { knowsAny }: { readonly knowsAny: boolean }): Problem {
  if (knowsAny) {
    return advised(
      `the certificate of ${id} is from another authority`,
      "check the address, and the secret, token or authority",
    );
  }
  return advised(
    `${id} needs TLS, and its authority is unknown here`,
    "use a new token, its generated secret, or its authority's file",
  );
}

/**
 * What the dialler trusts. `trust` is undefined unless the offer includes an authority whose key is known here.
 * `knowsAny` says whether the credentials identify any authority; it is false without an offer.
 */
function trustIn(
  offer: TlsOffer | undefined,
  { secret = "", oldSecret = "", authority = "" }: Credentials,
): { readonly trust?: Omit<Trust, "host"> | undefined; readonly knowsAny: boolean } {
  if (offer === undefined) return { knowsAny: false };
  const [offered, authorities] = [offer.authorities, certificatesIn(authority)].map((pems) =>
    pems.flatMap((pem) => parseCertificate(pem) ?? [])
  ) as [Certificate[], Certificate[]];
  const pins = [
    parseToken(secret)?.fingerprint ?? [],
    [secret, oldSecret].filter(isGenerated).map(pinOf),
  ].flat();
  const known = [...pins, ...authorities.map(({ fingerprint }) => fingerprint)];
  if (!offered.some(({ fingerprint }) => known.includes(fingerprint))) return { knowsAny: known.length > 0 };
  const pinned = offered.filter(({ fingerprint }) => pins.includes(fingerprint));
  return { trust: { authorities, pinned }, knowsAny: true };
}

/**
 * Converts an error of the TLS handshake to a failure. Deno may reject a certificate without exposing it, and uses
 * one error code for most causes. So the expiry time in the hello is used to recognize an expired certificate.
 */
function failureOf(error: unknown, { id, tls }: ServerHello): Failure {
  const code = String(Object(error).code);
  if (!(error instanceof CertificateError) && !/CERT|VERIFY|SIGNATURE|PURPOSE|^INVALID_CA/.test(code)) {
    return {
      code: "unavailable",
      message: `the TLS handshake with ${id} failed (${error})`,
      elsewhere: true,
    };
  }
  const problem = error instanceof CertificateError ? error : rejectionProblem(code, tls!);
  return { code: "unauthorized", ...prefixed(`the certificate of ${id} `, problem), elsewhere: true };
}

/** The problem with a certificate that the runtime has rejected with the error code `code`. */
function rejectionProblem(code: string, offer: TlsOffer): Problem {
  if (offer.until_ms < Date.now()) {
    return advised("has expired", "renew it, or check the clock of this machine");
  }
  return advised(
    `is not valid yet, or not signed by its authority (${code})`,
    "check it, and the clock of this machine",
  );
}
