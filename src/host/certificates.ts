/** Keeps the certificate of a replica current: issues it from the secret, or reads it from the operator's files. @module */
import { isAnyAddress } from "../base/address.ts";
import { advised, type Problem, ProblemError } from "../base/problem.ts";
import { createSecureContext, type SecureContext } from "node:tls";
import { type ClusterConfig, isLoopback, type TlsFiles } from "../config/cluster.ts";
import { isGenerated } from "../protocol/secret_text.ts";
import { AUTHORITIES_MAX, type TlsOffer } from "../transport/hello.ts";
import { ancestorsOf, runtimeProblem } from "../transport/tls/authority.ts";
import { parseCertificate } from "../transport/tls/certificate.ts";
import { authorityCertificate, replicaCertificate } from "../transport/tls/issue.ts";
import { checkFiles, type Papers, readFiles } from "./certificate_files.ts";
import type { Repeat } from "../transport/repeat.ts";

const CHECK_MS = 2000;

/** An issued certificate is renewed after this time, long before it expires. */
const RENEW_MS = 86_400_000;

/** The operator is warned this long before a certificate from a file expires. */
const WARN_MS = 7 * 86_400_000;

export class Certificates {
  /** Why this replica has no certificate, or why the last attempt to replace its certificate failed. */
  problem: Problem | undefined;
  readonly #config: ClusterConfig;
  readonly #id: string;
  #current: Papers & { readonly context: SecureContext } | undefined;
  /**
   * The inputs of the current certificate: the host names, earlier authorities and day for which it was issued, or
   * the content of the files from which it was read. A change of these inputs makes a new certificate due.
   */
  #source = "";
  #isUnsigned = false;
  #refreshing: Promise<void> = Promise.resolve();

  private constructor(config: ClusterConfig, id: string) {
    this.#config = config;
    this.#id = id;
  }

  /**
   * Issues or reads the first certificate. Never throws: a failure is kept in `problem`. `config` may later
   * change in place.
   */
  static async open(config: ClusterConfig, id: string): Promise<Certificates> {
    const certificates = new Certificates(config, id);
    await certificates.refresh();
    return certificates;
  }

  /**
   * The TLS context for new connections, and the TLS details for their hello message; undefined while TLS is
   * off, or without a certificate.
   */
  get offer(): { readonly context: SecureContext; readonly hello: TlsOffer } | undefined {
    const { tls } = this.#config.settings;
    if (tls === "off" || this.#current === undefined) return undefined;
    const { context, authorities, untilMs } = this.#current;
    return {
      context,
      hello: {
        authorities: authorities.slice(0, AUTHORITIES_MAX),
        until_ms: untilMs,
        ...(tls === "required" && { required: true }),
      },
    };
  }

  /** The authorities in the operator's file as last read, as PEM; undefined if no certificate files are configured. */
  get authority(): string | undefined {
    return this.#config.tlsFiles && this.#current?.authorities.join("");
  }

  /**
   * The names of the root certificates in the operator's authority file. The first is the root of this
   * replica's certificate chain.
   */
  get roots(): readonly string[] | undefined {
    return this.#current?.roots;
  }

  /**
   * The earliest expiry time of this replica's certificate and its chain; undefined while TLS is off, or
   * without a certificate.
   */
  get untilMs(): number | undefined {
    return this.offer?.hello.until_ms;
  }

  /** The text of the certificate warning for the operator; undefined if there is nothing to warn of, or TLS is off. */
  get warning(): string | undefined {
    if (this.#config.settings.tls === "off") return undefined;
    if (this.#isUnsigned) {
      return "the secret is not from quartet client secret on this cluster, so tokens and saved certificates end with old_secret";
    }
    const { untilMs = Infinity } = this;
    if (this.problem !== undefined || untilMs - Date.now() >= WARN_MS) return this.problem?.message;
    const date = new Date(untilMs).toISOString();
    return `the certificate of ${this.#id} expires on ${date}, or one of its authorities does; renew it`;
  }

  /** Calls `refresh` every `CHECK_MS`, and `onChecked` after each refresh. Returns a function that stops the checks. */
  watch(repeat: Repeat, onChecked: () => void): () => void {
    return repeat(CHECK_MS, () => this.refresh().then(onChecked));
  }

  /**
   * Issues or reads a new certificate if one is due. A failure sets `problem`, and the old certificate stays in
   * use. Never rejects.
   */
  refresh(): Promise<void> {
    this.#refreshing = this.#refreshing.then(() => this.#take()).then(
      () => {
        this.problem = undefined;
      },
      (cause) => {
        this.problem = cause instanceof Error ? cause : { message: String(cause) };
      },
    );
    return this.#refreshing;
  }

  async #take(): Promise<void> {
    const { secret, tlsFiles, settings } = this.#config;
    const problem = runtimeProblem();
    if (problem !== undefined) throw new ProblemError(problem);
    const isGuessable = secret !== undefined && tlsFiles === undefined && !isGenerated(secret);
    if (secret === undefined || isGuessable) {
      throw new ProblemError(advised(
        "TLS needs a generated secret, because a certificate would let anybody test guesses of another one",
        "quartet client secret makes one; add --first for a new cluster. With tls_certificate, any secret will do",
      ));
    }
    if (!tlsFiles && settings.tls === "off") return;
    const papers = tlsFiles ? await this.#read(tlsFiles) : await this.#issue(secret);
    if (papers === undefined) return;
    this.#current = {
      ...papers,
      context: createSecureContext({ cert: papers.chain.join(""), key: papers.key }),
    };
  }

  /** Issues a certificate from the secret. Returns undefined if the current certificate needs no renewal. */
  async #issue(secret: string): Promise<Papers | undefined> {
    const { members } = this.#config;
    const { host, http } = members.find(({ id }) => id === this.#id)!;
    const listening = [host, http?.host ?? host];
    // Include the HTTP host names of all members. Such a name, for example of a load balancer, usually leads to
    // every member, even to members that are added later.
    const shared = members.flatMap(({ httpHosts = [] }) => httpHosts);
    const hosts = [...listening, ...shared, ...listening.some(isLoopback) ? ["localhost"] : []];
    // Name loopback for a wildcard address, which is no name that a client would connect to.
    if (listening.some(isAnyAddress)) hosts.push("localhost", "127.0.0.1", "::1");
    const earlier = this.#config.agreement?.certificates ?? [];
    const issued = JSON.stringify([hosts, earlier, Math.floor(Date.now() / RENEW_MS)]);
    if (issued === this.#source) return undefined;
    const authority = await authorityCertificate(secret);
    const { oldSecret = "" } = this.#config;
    // The certificate authority is derived from the secret. After a change of the secret, the old authority must sign
    // the new one, because existing access tokens trust only the old one. If this replica's configuration lacks that
    // signature, create it here from `old_secret`: the replica may have been down when the cluster agreed on it.
    this.#isUnsigned = isGenerated(oldSecret) && ancestorsOf(authority, earlier).length === 0;
    const own = this.#isUnsigned
      ? [await authorityCertificate(oldSecret), await authorityCertificate(secret, oldSecret)]
      : [];
    const { certificate, key } = await replicaCertificate(secret, { id: this.#id, hosts, nowMs: Date.now() });
    this.#source = issued;
    const ancestors = ancestorsOf(authority, [...earlier, ...own]);
    return {
      key,
      chain: [certificate, ...ancestors.map(({ vouching }) => vouching)],
      authorities: [authority, ...ancestors.map(({ own }) => own)],
      untilMs: parseCertificate(certificate)!.untilMs,
    };
  }

  /**
   * Reads and checks the operator's files. Returns undefined if the current certificate was read from the same
   * content and has not expired.
   */
  async #read(paths: TlsFiles): Promise<Papers | undefined> {
    const { host } = this.#config.members.find(({ id }) => id === this.#id)!;
    const files = readFiles(paths, this.#id);
    const source = JSON.stringify([files, host]);
    if (source === this.#source && Date.now() <= this.#current!.untilMs) return undefined;
    const papers = await checkFiles(files, host);
    this.#source = source;
    return papers;
  }
}
