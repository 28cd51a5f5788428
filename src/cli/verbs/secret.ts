/**
 * `secret` generates the first or the next secret of a cluster, and `certificate` prints the certificate of the
 * cluster's certificate authority.
 * @module
 */
import { X509Certificate } from "node:crypto";
import { silenceMs } from "../../client/ask.ts";
import { ConnectError, Connection } from "../../client/connection.ts";
import { AUTHORITIES_KEPT } from "../../protocol/limits.ts";
import { isGenerated } from "../../protocol/secret_text.ts";
import { generateSecret } from "../../transport/secret_proof.ts";
import { ancestorsOf } from "../../transport/tls/authority.ts";
import { certificatesIn, isRoot, parseCertificate } from "../../transport/tls/certificate.ts";
import { authorityCertificate } from "../../transport/tls/issue.ts";
import { changeQuietly } from "../cluster/change.ts";
import { askConfigurations, wholeConfiguration } from "../cluster/newest.ts";
import { UsageError, wordCountError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import { reportFailure } from "../text/receipt.ts";
import { defineVerb } from "../text/syntax.ts";
import type { Action, Call, Verb } from "../text/verb.ts";

const CONNECT_MS = 2000;
const UNUSED_MAX = 4;

export const SECRET: Verb = defineVerb({
  name: "secret",
  words: "",
  summary: "generates the first or the next secret of a cluster",
  details:
    `Prints a new secret, once. Nothing changes until you give it to the replicas, but the present authority has signed the new
one, so that tokens and saved certificates stay valid. After a leak, replace those too. quartet help security has the steps.
To save the present secret instead, see quartet help backup.

That needs the running cluster. For a cluster that does not exist yet, add --first. Do not replace a secret with one from
--first: nothing has signed it, so tokens and saved certificates would stop working.

EXAMPLES
  export QUARTET_SECRET=$(quartet client secret --first)
  (umask 077; quartet client secret > secret.new)`,
  countError: ({ name }, words) => wordCountError({ name, words: "no arguments" }, words),
  operands: {},
  flags: { first: { help: "make the secret of a new cluster, without asking any replica" } },
  isOfShell: true,
  prepare: () => newSecret,
  runAlone({ words, flags }, output): Promise<number> | undefined {
    if (!flags.has("first") || words.length > 0) return undefined;
    printSecret(generateSecret(), output);
    return Promise.resolve(0);
  },
});

export const CERTIFICATE: Verb = defineVerb({
  name: "certificate",
  words: "",
  summary: "prints the certificate of the cluster's authority",
  details:
    `Programs such as curl and Prometheus need it to verify the replicas. Do not install it in a browser or in the operating
system that you use for other things: whoever has the secret can sign a certificate for any name with it.

EXAMPLES
  quartet client certificate > quartet.pem
  curl --cacert quartet.pem https://10.0.0.1:8411/healthz`,
  countError: ({ name }, words) => wordCountError({ name, words: "no arguments" }, words),
  operands: {},
  flags: {},
  isOfShell: true,
  prepare(): Action {
    return async (call) => {
      // Learn the present members first, because the cluster file may have the addresses of replaced machines.
      await askConfigurations(call);
      const certificate = await authorityOf(call);
      if (certificate === undefined) {
        throw new UsageError(
          "no authority is known: that takes a generated secret, tls_authority, or a token and a cluster with TLS",
        );
      }
      if (call.output.isJson) call.output.json({ ok: true, certificate });
      else call.output.line(certificate.trimEnd());
      call.output.note(
        "do not install this system-wide or in your usual browser: whoever has the secret can sign for any name",
      );
      return 0;
    };
  },
});

async function newSecret(call: Call): Promise<number> {
  const { output, credentials: { secret: present = "", oldSecret } = {} } = call;
  if (oldSecret !== undefined) {
    throw new UsageError("the last change of the secret has not ended; remove old_secret first");
  }
  const base = await wholeConfiguration(call);
  if (!base.ok) return reportFailure(base.failure, output);
  const secret = generateSecret();
  if (isGenerated(present)) {
    const own = await authorityCertificate(present);
    const before = base.value.certificates ?? [];
    const inUse = ancestorsOf(own, before).slice(0, AUTHORITIES_KEPT).flatMap((
      { own, vouching },
    ) => [own, vouching]);
    // Also keep the last few certificates that the current authority has signed. Each run of this command adds such a
    // certificate for the secret that it prints, and the secrets from recent runs must stay usable.
    const unused = before.slice(-UNUSED_MAX).filter((pem) =>
      new X509Certificate(pem).issuer === new X509Certificate(own).subject
    );
    const certificates = [
      ...new Set([...inUse, own, ...unused, await authorityCertificate(secret, present)]),
    ];
    const changed = await changeQuietly(call, base.value, { content: base.value.content, certificates });
    if (!changed.ok) return reportFailure(changed.failure, output);
  }
  printSecret(secret, output);
  output.note(
    `${output.paintErr.green("ok")}  nothing uses this secret yet; quartet help security has the steps`,
  );
  return 0;
}

function printSecret(secret: string, output: Output): void {
  if (output.isJson) output.json({ ok: true, secret });
  else output.line(secret);
}

/**
 * The certificate of the cluster's authority, as PEM. Prefers the one that the replicas present in their TLS
 * handshakes. Otherwise returns the one that they would use with TLS, from the authority file or derived from the
 * secret. Undefined if there is none. Throws `UsageError` if there are several.
 */
export async function authorityOf(call: Call): Promise<string | undefined> {
  const { caller, credentials = {} } = call;
  const timeoutMs = silenceMs(call, CONNECT_MS);
  const members = await caller.members();
  const proven: string[] = [];
  for (const place of members.ok ? members.value : []) {
    const connection = await Connection.open({ ...credentials, ...place, timeoutMs }).catch(
      (error) => {
        if (!(error instanceof ConnectError)) throw error;
      },
    );
    connection?.close();
    if (connection?.authority) proven.push(connection.authority);
  }
  if (new Set(proven.map((pem) => parseCertificate(pem)?.fingerprint)).size > 1) {
    throw new UsageError(
      "the replicas have different authorities; give all of them the new secret or certificate first",
    );
  }
  if (proven.length > 0) return proven[0];
  const { secret = "", authority = "" } = credentials;
  const trusted = certificatesIn(authority).flatMap((pem) => parseCertificate(pem) ?? []);
  const roots = trusted.some(isRoot) ? trusted.filter(isRoot) : trusted;
  if (new Set(roots.map(({ fingerprint }) => fingerprint)).size > 1) {
    throw new UsageError(
      "the file of the authority has several roots, and no replica shows which one has signed; set tls to preferred first",
    );
  }
  return roots[0]?.pem ?? (isGenerated(secret) ? await authorityCertificate(secret) : undefined);
}
