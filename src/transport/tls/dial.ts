/**
 * Decides whether the side that has dialled encrypts a connection, and which authority it trusts.
 *
 * Anybody can forge the plain hello of a replica. So the hello never decides that TLS is unnecessary, and an authority
 * in it counts only if its fingerprint is known here.
 * @module
 */
import { X509Certificate } from "node:crypto";
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Credentials, isLoopback } from "../../config/cluster.ts";
import type { Failure } from "../../protocol/failure.ts";
import { parseToken } from "../../protocol/rights.ts";
import { isGenerated } from "../../protocol/secret_text.ts";
import type { Socket } from "../connection/line_channel.ts";
import type { Securing } from "../greeting.ts";
import type { ServerHello } from "../hello.ts";
import {
  AUTHORITY_NAME,
  certificatesIn,
  fingerprintOfCertificate,
  fingerprintOfSecret,
  REPLICA_NAME,
  runtimeProblem,
} from "./authority.ts";
import { SecureSocket } from "./sockets.ts";

/** Begins TLS if the replica offers it with an authority that is known here. Undefined if the connection stays plain. */
export function secure(
  socket: Socket,
  hello: ServerHello,
  { host, credentials }: { readonly host: string; readonly credentials: Credentials },
): Result<Securing | undefined, Failure> {
  const { id, tls: offer } = hello;
  const token = parseToken(credentials.secret ?? "");
  const unfit = runtimeProblem();
  const known = offer === undefined || unfit !== undefined ? [] : fingerprintsOf(credentials);
  const authority = offer?.authorities.find((pem) => known.includes(fingerprintOfCertificate(pem) ?? ""));
  if (authority !== undefined) {
    const name = new X509Certificate(authority).subject.startsWith(AUTHORITY_NAME) ? REPLICA_NAME : host;
    const secured = new SecureSocket(socket, { authority, name });
    return ok({
      socket: secured,
      authority,
      ended: secured.secured.then(() => undefined, (error) => failureOf(error, hello, name)),
    });
  }
  const isRemoteToken = token !== undefined && !isLoopback(host);
  if (!(credentials.requiresTls || token?.requiresTls || isRemoteToken || offer?.required)) {
    return ok(undefined);
  }
  const why = isRemoteToken ? "a token is sent to other machines only over TLS" : "TLS is required here";
  const message = offer === undefined
    ? `${id} offers no TLS, and ${why}; set tls = "preferred" or "required" in the cluster, and check its log`
    : unfit ??
      (known.length > 0
        ? `the certificate of ${id} is from another authority; check the address, and the secret, token or authority`
        : `${id} needs TLS, and its authority is unknown here; use a new token, its generated secret, or its authority's file`);
  return fail({ code: "unauthorized", message });
}

function fingerprintsOf({ secret = "", oldSecret = "", authority = "" }: Credentials): string[] {
  return [
    parseToken(secret)?.fingerprint,
    ...[secret, oldSecret].filter(isGenerated).map(fingerprintOfSecret),
    ...certificatesIn(authority).map(fingerprintOfCertificate),
  ].filter((each) => each !== undefined);
}

/** Deno has one error code for most faults of a certificate, so the hello helps to name them. */
function failureOf(error: unknown, { id, tls }: ServerHello, name: string): Failure {
  const { code = "" } = error as { readonly code?: string };
  if (!/CERT|VERIFY|SIGNATURE/.test(code)) {
    return {
      code: "unavailable",
      message: `the TLS handshake with ${id} failed (${error})`,
      elsewhere: true,
    };
  }
  const problem = code === "ERR_TLS_CERT_ALTNAME_INVALID"
    ? `is for another name than ${name}; connect by a name that it has, or issue it again`
    : tls!.until_ms < Date.now()
    ? "has expired; renew it, or check the clock of this machine"
    : `is not valid yet, or not signed by its authority (${code}); check it, and the clock of this machine`;
  return { code: "unauthorized", message: `the certificate of ${id} ${problem}`, elsewhere: true };
}
