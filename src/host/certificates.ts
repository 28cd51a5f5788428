/** Keeps the certificate of a replica current: issues it from the secret, or reads it from the operator's files. @module */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext } from "node:tls";
import { type ClusterConfig, isLoopback, type TlsFiles } from "../config/cluster.ts";
import { isGenerated } from "../protocol/secret_text.ts";
import type { TlsOffer } from "../transport/hello.ts";
import { ancestorsOf, certificatesIn, runtimeProblem } from "../transport/tls/authority.ts";
import { authorityCertificate, replicaCertificate } from "../transport/tls/issue.ts";
import { reasonOf } from "./disk_error.ts";

const CHECK_MS = 2000;

/** An issued certificate is renewed after this time, long before it expires. */
const RENEW_MS = 86_400_000;

/** The operator is warned this long before a certificate from a file expires. */
const WARN_MS = 7 * 86_400_000;

/** As PEM. `chain` begins with the replica's own certificate. */
interface Papers {
  readonly chain: readonly string[];
  readonly key: string;
  readonly authorities: readonly string[];
}

export class Certificates {
  /** Why this replica has no certificate, or has not taken a newer one. */
  problem: string | undefined;
  readonly #config: ClusterConfig;
  readonly #id: string;
  #current:
    | { readonly context: SecureContext; readonly papers: Papers; readonly untilMs: number }
    | undefined;
  /** What the current certificate was issued for. */
  #issued = "";
  #isUnsigned = false;
  #refreshing: Promise<void> = Promise.resolve();

  private constructor(config: ClusterConfig, id: string) {
    this.#config = config;
    this.#id = id;
  }

  /** Never throws; see `problem`. `config` may change later. */
  static async open(config: ClusterConfig, id: string): Promise<Certificates> {
    const certificates = new Certificates(config, id);
    await certificates.refresh();
    return certificates;
  }

  /** What new connections are offered; undefined while TLS is off, or without a certificate. */
  get offer(): { readonly context: SecureContext; readonly hello: TlsOffer } | undefined {
    const { tls } = this.#config.settings;
    if (tls === "off" || this.#current === undefined) return undefined;
    const { context, papers: { authorities }, untilMs } = this.#current;
    return {
      context,
      hello: { authorities, until_ms: untilMs, ...(tls === "required" && { required: true }) },
    };
  }

  /** The authorities in the operator's file, as last read. */
  get authority(): string | undefined {
    return this.#config.tlsFiles && this.#current?.papers.authorities.join("");
  }

  /** What the operator must know while TLS is on. */
  get warning(): string | undefined {
    if (this.#config.settings.tls === "off") return undefined;
    if (this.#isUnsigned) {
      return "the secret is not from quartet client secret, so tokens and saved certificates end with old_secret";
    }
    const untilMs = this.#current?.untilMs ?? Infinity;
    const soon = `the certificate of ${this.#id} expires on ${
      untilMs < Infinity && new Date(untilMs).toISOString()
    }; renew it`;
    return this.problem ?? (untilMs - Date.now() < WARN_MS ? soon : undefined);
  }

  /** Refreshes now and then, and calls `onChecked` each time. Returns the function that stops this. */
  watch(onChecked: () => void): () => void {
    const timer = setInterval(() => this.refresh().then(onChecked), CHECK_MS);
    return () => clearInterval(timer);
  }

  /** Takes a new certificate if one is due. After a problem, the old one stays. Never rejects. */
  refresh(): Promise<void> {
    return this.#refreshing = this.#refreshing.then(() => this.#take()).then(
      () => void (this.problem = undefined),
      (cause) => void (this.problem = cause instanceof Error ? cause.message : String(cause)),
    );
  }

  async #take(): Promise<void> {
    const { secret, tlsFiles, isFromEnvironment, settings } = this.#config;
    const problem = runtimeProblem() ??
      (isFromEnvironment ? "a cluster without a cluster file has no TLS" : undefined);
    if (problem !== undefined) throw new Error(problem);
    if (secret === undefined || tlsFiles === undefined && !isGenerated(secret)) {
      throw new Error(
        "TLS needs a generated secret, because a certificate would let anybody test guesses of another one; " +
          "quartet client secret makes one. With tls_certificate, any secret will do",
      );
    }
    const papers = tlsFiles
      ? this.#read(tlsFiles)
      : settings.tls === "off"
      ? undefined
      : await this.#issue(secret);
    if (papers === undefined || JSON.stringify(papers) === JSON.stringify(this.#current?.papers)) return;
    const context = createSecureContext({ cert: papers.chain.join(""), key: papers.key });
    this.#current = { context, papers, untilMs: Date.parse(new X509Certificate(papers.chain[0]!).validTo) };
  }

  /** Undefined if the current certificate is still good. */
  async #issue(secret: string): Promise<Papers | undefined> {
    const { host, http, httpHosts = [] } = this.#config.members.find(({ id }) => id === this.#id)!;
    const listening = [host, http?.host ?? host];
    const hosts = [...listening, ...httpHosts, ...listening.some(isLoopback) ? ["localhost"] : []];
    const earlier = this.#config.agreement?.certificates ?? [];
    const issued = JSON.stringify([hosts, earlier, Math.floor(Date.now() / RENEW_MS)]);
    if (issued === this.#issued) return undefined;
    const authority = await authorityCertificate(secret);
    const { oldSecret = "" } = this.#config;
    // This replica may have been down when the cluster agreed on the signature.
    this.#isUnsigned = isGenerated(oldSecret) && ancestorsOf(authority, earlier).length === 0;
    const own = this.#isUnsigned
      ? [await authorityCertificate(oldSecret), await authorityCertificate(secret, oldSecret)]
      : [];
    const { certificate, key } = await replicaCertificate(secret, { id: this.#id, hosts, nowMs: Date.now() });
    this.#issued = issued;
    const ancestors = ancestorsOf(authority, [...earlier, ...own]);
    return {
      key,
      chain: [certificate, ...ancestors.map(({ vouching }) => vouching)],
      authorities: [authority, ...ancestors.map(({ own }) => own)],
    };
  }

  #read(files: TlsFiles): Papers {
    const pathOf = (name: keyof TlsFiles): string => files[name].replaceAll("{id}", this.#id);
    const read = <T>(name: keyof TlsFiles, parse: (text: string) => T): [string, T] => {
      try {
        const text = Deno.readTextFileSync(pathOf(name));
        return [text, parse(text)];
      } catch (cause) {
        throw new Error(`tls_${name}: ${pathOf(name)} cannot be read as PEM: ${reasonOf(cause)}`);
      }
    };
    const parseAll = (text: string): X509Certificate[] => {
      if (certificatesIn(text).length === 0) throw new Error("it has no certificate");
      return certificatesIn(text).map((pem) => new X509Certificate(pem));
    };
    const [[chainText, chain], [key, privateKey], [authorityText, authorities]] = [
      read("certificate", parseAll),
      read("key", createPrivateKey),
      read("authority", parseAll),
    ];
    const own = chain[0]!;
    const { host } = this.#config.members.find(({ id }) => id === this.#id)!;
    const problem = !own.checkPrivateKey(privateKey)
      ? `belongs to another key than ${pathOf("key")}`
      : Date.parse(own.validTo) < Date.now()
      ? `has expired on ${own.validTo}`
      : Date.parse(own.validFrom) > Date.now()
      ? `is not valid before ${own.validFrom}`
      : (/^[\d.]+$|:/.test(host) ? own.checkIP(host) : own.checkHost(host)) === undefined
      ? `is for another name than ${host}, the address of ${this.#id}`
      : !authorities.some(({ publicKey }) => chain.at(-1)!.verify(publicKey))
      ? `is not signed by the authority in ${pathOf("authority")}`
      : undefined;
    if (problem !== undefined) throw new Error(`the certificate ${pathOf("certificate")} ${problem}`);
    return { key, chain: certificatesIn(chainText), authorities: certificatesIn(authorityText) };
  }
}
