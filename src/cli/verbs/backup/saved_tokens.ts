/** Puts the tokens of a cluster into a backup, and brings them back. @module */
import { persist } from "../../../backup/cluster.ts";
import type { Head } from "../../../backup/files/backup_file.ts";
import { isSameCluster } from "../../../backup/files/provenance.ts";
import { InputError } from "../../../backup/files/text.ts";
import { counted } from "../../../base/counted.ts";
import { orThrow } from "../../../client/library/quartet_error.ts";
import { configOf } from "../../../config/agreed.ts";
import type { ConfigStatus, Grant } from "../../../protocol/agreed.ts";
import { TOKEN_PREFIX } from "../../../protocol/rights.ts";
import { isGenerated } from "../../../protocol/secret_text.ts";
import { ancestorsOf } from "../../../transport/tls/authority.ts";
import { parseCertificate } from "../../../transport/tls/certificate.ts";
import { authorityCertificate } from "../../../transport/tls/issue.ts";
import { wholeConfiguration } from "../../cluster/newest.ts";
import { UsageError } from "../../text/arguments.ts";
import { changeTokens, tokenLines } from "../token.ts";
import type { Job } from "./job.ts";

type Tokens = Readonly<Record<string, Grant>>;

/** What the head of a new backup says about tokens. Nothing, unless the job has the secret. */
export async function savedAccess(job: Job): Promise<Pick<Head, "tokens" | "certificates" | "authority">> {
  const secret = secretOf(job);
  if (secret === undefined) return {};
  const { tokens = {}, certificates } = await wholeOf(job);
  const isDerived = isGenerated(secret) && job.call.credentials?.authority === undefined;
  const authority = isDerived ? fingerprintOf(await authorityCertificate(secret)) : undefined;
  return { tokens, certificates, authority };
}

/**
 * A warning if those who trusted the cluster of a backup will not trust a cluster with TLS, these secrets and these
 * certificates, once the backup is restored there.
 */
export async function trustWarning(
  { authority, certificates: saved = [] }: Head,
  secrets: readonly string[],
  present: readonly string[] = [],
): Promise<string | undefined> {
  if (authority === undefined) return undefined;
  const own = await Promise.all(secrets.filter(isGenerated).map((secret) => authorityCertificate(secret)));
  // Count the certificates of the backup too, because a restore adds them.
  const ancestors = own.flatMap((pem) => ancestorsOf(pem, [...saved, ...present]));
  const offered = [...own, ...ancestors.map((each) => each.own)].map(fingerprintOf);
  if (offered.includes(authority)) return undefined;
  const sharesEarlierSecret = saved.some((pem) => offered.includes(fingerprintOf(pem)));
  const cause = sharesEarlierSecret
    ? "a later secret, so over TLS the tokens and saved certificates from after that change"
    : "another secret, so over TLS its tokens and saved certificates";
  return `warning: the backup was made with ${cause} will not trust this cluster; to keep them, ` +
    "give that secret to quartet client init --from FILE --secret-file FILE";
}

function fingerprintOf(pem: string): string | undefined {
  return parseCertificate(pem)?.fingerprint;
}

/** Brings back the tokens of a backup whose names are free in the cluster. */
class TokenRestore {
  /** The tokens that the cluster lacks. */
  readonly missing: Tokens;
  /** Whether the cluster looks like a replacement for that of the backup: it is another one, and has no tokens. */
  readonly isReplacement: boolean;
  readonly #job: Job;
  readonly #head: Head;
  readonly #base: ConfigStatus;

  /** Undefined if the backup has neither tokens nor certificates, or the job has no secret. */
  static async of(job: Job, head: Head): Promise<TokenRestore | undefined> {
    const isEmpty = Object.keys(head.tokens ?? {}).length === 0 && head.certificates === undefined;
    if (isEmpty || secretOf(job) === undefined) return undefined;
    return new TokenRestore(job, head, await wholeOf(job));
  }

  private constructor(job: Job, head: Head, base: ConfigStatus) {
    const { tokens: present = {}, content: configuration } = base;
    this.#job = job;
    this.#head = head;
    this.#base = base;
    const saved = Object.entries(head.tokens ?? {});
    this.missing = Object.fromEntries(saved.filter(([name]) => !Object.hasOwn(present, name)));
    const isSame = isSameCluster(head, {
      configuration,
      provenance: { ...job.provenance, local: undefined },
    });
    this.isReplacement = !isSame && Object.keys(present).length === 0;
  }

  /** Lists the missing tokens, and what may keep applications from using those of the backup. */
  async show(): Promise<void> {
    const job = this.#job;
    const { tokens: present = {}, certificates } = this.#base;
    for (const [name, { hash }] of Object.entries(this.#head.tokens ?? {})) {
      const isTaken = Object.hasOwn(present, name) && present[name]!.hash !== hash;
      if (isTaken) job.note(`the cluster has another token named ${name}, which stays`);
    }
    if (Object.keys(this.missing).length === 0) return;
    for (const line of tokenLines(this.missing)) job.note(line);
    job.note(
      `these are the tokens of ${this.#head.created}; one that was revoked since then would work again`,
    );
    const config = configOf(this.#base);
    if (config.ok && config.value.settings.tls === "off") return;
    const secrets = [secretOf(job)!, job.call.credentials?.oldSecret ?? ""];
    const warning = await trustWarning(this.#head, secrets, certificates);
    if (warning !== undefined) job.note(warning);
  }

  /** Whether the user agrees. Undefined if nobody would see the question, or could answer it. */
  ask(): boolean | undefined {
    const { isStdinTaken, output } = this.#job.call;
    const isAttended = [Deno.stdin, Deno.stdout, Deno.stderr].every((stream) => stream.isTerminal());
    if (isStdinTaken === true || output.isJson || !isAttended) return undefined;
    const count = counted(Object.keys(this.missing).length, "token");
    return /^y(es)?$/i.test(prompt(`restore ${count}? [y/N]`) ?? "");
  }

  /** Adds these tokens, and the certificates by which clients from before a change of the secret trust the cluster. */
  async write(tokens: Tokens): Promise<void> {
    const base = await wholeOf(this.#job);
    const free = Object.entries(tokens).filter(([name]) => !Object.hasOwn(base.tokens ?? {}, name));
    const present = base.certificates ?? [];
    const added = (this.#head.certificates ?? []).filter((pem) => !present.includes(pem));
    if (free.length + added.length === 0) return;
    const certificates = added.length > 0 ? [...added, ...present] : undefined;
    const change = { tokens: Object.fromEntries(free), certificates };
    const call = { ...this.#job.call, timeoutMs: this.#job.cluster.patienceMs };
    orThrow(await changeTokens(call, base, change, { waitsForAll: false }));
  }
}

interface TokenOptions {
  readonly isDryRun: boolean;
  readonly isAgreed: boolean;
}

/**
 * Ends a restore of keys: if that was whole, and has rebuilt a lost cluster, restores the tokens with the user's consent.
 * Returns their names, and says which ones stay out. A dry run returns those that the user would be asked for.
 */
export async function restoreTokensAfterKeys(
  job: Job,
  head: Head,
  { isWhole, isDryRun, isAgreed }: TokenOptions & { readonly isWhole: boolean },
): Promise<string[]> {
  const restore = await TokenRestore.of(job, head);
  if (restore === undefined) return [];
  const names = Object.keys(restore.missing);
  if (isWhole && restore.isReplacement) {
    await restore.show();
    if (isDryRun) return names;
    const isWanted = names.length === 0 || isAgreed || restore.ask();
    await restore.write(isWanted ? restore.missing : {});
    if (isWanted) return names;
  }
  if (names.length === 0) return [];
  job.note(`tokens of the backup that stay out: ${names.join(" ")}; restore FILE --tokens brings them back`);
  return [];
}

/** Runs `restore --tokens`. */
export async function restoreOnlyTokens(
  job: Job,
  head: Head,
  { isDryRun, isAgreed }: TokenOptions,
): Promise<void> {
  if (secretOf(job) === undefined) {
    throw new UsageError("tokens need a cluster with a secret, and that secret");
  }
  if (head.tokens === undefined) {
    throw new InputError("this backup has no tokens: it was made without the secret, or before 0.16.0");
  }
  const restore = await TokenRestore.of(job, head);
  const tokens = Object.keys(restore?.missing ?? {});
  await restore?.show();
  if (isDryRun) return job.report({ dry_run: true, tokens }, [], "nothing was written");
  if (tokens.length > 0) {
    const answer = isAgreed || restore!.ask();
    if (!answer) {
      throw new UsageError(`no token was restored${answer === undefined ? "; in a script, add --yes" : ""}`);
    }
  }
  await restore?.write(restore.missing);
  job.report({ dry_run: false, tokens }, [], `restored ${counted(tokens.length, "token")}`);
}

function secretOf({ call: { credentials: { secret } = {} } }: Job): string | undefined {
  return secret?.startsWith(TOKEN_PREFIX) ? undefined : secret;
}

function wholeOf(job: Job): Promise<ConfigStatus> {
  return persist(job.cluster, async () => orThrow(await wholeConfiguration(job.call)));
}
