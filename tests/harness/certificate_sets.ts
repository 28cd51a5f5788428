/** Certificate files as operators have them, valid and invalid, made by openssl. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { X509Certificate } from "node:crypto";
import { eventually } from "../../src/testing/eventually.ts";
import { runCommand } from "./processes.ts";

/** A certificate and its key, as PEM. */
export interface Issued {
  readonly pem: string;
  readonly key: string;
}

export interface Order {
  /** Absent for a certificate that signs itself. */
  readonly by?: Issued;
  /** The kind of a new key, or the certificate whose key it has. */
  readonly key?: keyof typeof KEYS | Issued;
  /** None make a certificate of version 1. */
  readonly extensions: readonly string[];
  /** With 0 the certificate has expired when `issue` returns. Newer versions of openssl refuse negative numbers. */
  readonly days?: number;
  readonly flags?: readonly string[];
}

const KEYS = {
  p256: "-algorithm EC -pkeyopt ec_paramgen_curve:P-256",
  p384: "-algorithm EC -pkeyopt ec_paramgen_curve:P-384",
  ed25519: "-algorithm ED25519",
  rsa: "-algorithm RSA -pkeyopt rsa_keygen_bits:2048",
  weak: "-algorithm RSA -pkeyopt rsa_keygen_bits:1024",
};

export const AUTHORITY = ["basicConstraints=critical,CA:TRUE"];

/** Runs openssl on files in one directory. */
export class Openssl {
  readonly #directory: string;
  #count = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the path of a new file. */
  file(text: string): string {
    const path = join(this.#directory, `${this.#count++}.pem`);
    Deno.writeTextFileSync(path, text, { mode: 0o600 });
    return path;
  }

  async issue(
    name: string,
    { by, key: kind = "p256", extensions, days = 30, flags = [] }: Order,
  ): Promise<Issued> {
    const key = typeof kind === "string" ? await run("genpkey", ...KEYS[kind].split(" ")) : kind.key;
    const request = await run("req", "-new", "-key", this.file(key), "-subj", `/CN=${name}`);
    const signed = ["-in", this.file(request), "-days", `${days}`, "-set_serial", `${this.#count}`, ...flags];
    const signer = by ? ["-CA", this.file(by.pem), "-CAkey", this.file(by.key)] : ["-key", this.file(key)];
    const pem = extensions.length > 0
      ? await run("x509", "-req", ...signed, ...signer, "-extfile", this.file(extensions.join("\n")))
      : await run(...await this.#version1Command(), ...signed, ...signer);
    if (days === 0) {
      // A certificate is still valid during its last second.
      const expiredMs = Date.parse(new X509Certificate(pem).validTo) + 1000;
      await eventually(() => Date.now() > expiredMs, { withinMs: 5000, what: "the certificate expires" });
    }
    return { pem, key };
  }

  /** The command that makes a certificate of version 1. From OpenSSL 3.2 on, `x509` makes only version 3. */
  async #version1Command(): Promise<string[]> {
    const { stdout, stderr } = await runCommand("openssl", ["req", "-help"]);
    const hasFlag = (stdout + stderr).includes("-x509v1");
    return hasFlag ? ["req", "-x509v1", "-config", this.file("")] : ["x509", "-req"];
  }

  /** Whether `openssl verify` accepts a server that shows this chain, if all of the authority's file is trusted. */
  async accepts({ certificate, authority, host }: FileSet): Promise<boolean> {
    const [chain, name] = [this.file(certificate), /^[\d.]+$/.test(host) ? "-verify_ip" : "-verify_hostname"];
    const { code } = await runCommand("openssl", [
      ...["verify", "-no-CApath", "-no-CAstore", "-auth_level", "2", "-purpose", "sslserver", name, host],
      ...["-partial_chain", "-CAfile", this.file(authority), "-untrusted", chain, chain],
    ]);
    return code === 0;
  }
}

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand("openssl", args);
  assertEquals(code, 0, stderr);
  return stdout;
}

/** The texts of the three files of a replica. */
export interface FileSet {
  readonly name: string;
  readonly host: string;
  readonly certificate: string;
  readonly key: string;
  readonly authority: string;
  /** Why a replica refuses the files; undefined if it takes them. */
  readonly refusal: string | undefined;
}

/** The kit for one set. Its authorities have names that no other set uses. */
interface Kit {
  root(order?: Partial<Order>, name?: string): Promise<Issued>;
  middle(by: Issued, order?: Partial<Order>): Promise<Issued>;
  server(by: Issued | undefined, order?: Partial<Order>): Promise<Issued>;
}

/** Gives the chain, the authorities, and the text of the key's file if that is not just the key. */
type Recipe = (kit: Kit) => Promise<readonly [chain: Issued[], authorities: Issued[], key?: string]>;

export const NAMES = "subjectAltName=IP:127.0.0.1,DNS:localhost";

/** A root and the server's certificate. */
function direct(root: Partial<Order>, server: Partial<Order> = {}): Recipe {
  return async (kit) => {
    const authority = await kit.root(root);
    return [[await kit.server(authority, server)], [authority]];
  };
}

/** With an intermediate authority. `arrange` puts the three into files. */
function indirect(
  arrange: (
    server: Issued,
    middle: Issued,
    root: Issued,
    kit: Kit,
  ) => ReturnType<Recipe> | Awaited<ReturnType<Recipe>>,
  orders: { readonly root?: Partial<Order>; readonly middle?: Partial<Order> } = {},
): Recipe {
  return async (kit) => {
    const root = await kit.root(orders.root);
    const middle = await kit.middle(root, orders.middle);
    return await arrange(await kit.server(middle), middle, root, kit);
  };
}

const usual = (
  server: Issued,
  middle: Issued,
  root: Issued,
): Awaited<ReturnType<Recipe>> => [[server, middle], [root]];
const authorityWith = (...more: string[]): Partial<Order> => ({ extensions: [...AUTHORITY, ...more] });
const serverWith = (...more: string[]): Partial<Order> => ({ extensions: [NAMES, ...more] });
const UNSIGNED = "is not signed by its authority";

const RECIPES: readonly (readonly [name: string, Recipe, refusal?: string, host?: string])[] = [
  ["P-256", direct({})],
  ["a host name", direct({}), undefined, "localhost"],
  ["a P-384 authority with SHA-256", direct({ key: "p384" })],
  ["P-384 with SHA-384", direct({ key: "p384" }, { key: "p384", flags: ["-sha384"] })],
  ["RSA", direct({ key: "rsa" }, { key: "rsa" })],
  [
    "RSA-PSS",
    direct({ key: "rsa" }, { flags: ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:-1"] }),
  ],
  ["Ed25519", direct({ key: "ed25519" }, { key: "ed25519" })],
  ["a root of version 1", direct({ extensions: [] })],
  [
    "usages for servers",
    direct({}, serverWith("keyUsage=critical,digitalSignature", "extendedKeyUsage=serverAuth")),
  ],
  ["an allowed address", direct(authorityWith("nameConstraints=critical,permitted;IP:127.0.0.0/255.0.0.0"))],
  ["an intermediate in the chain", indirect(usual)],
  ["intermediate and root as the authority", indirect((server, middle, root) => [[server], [middle, root]])],
  ["the root in the chain", indirect((server, middle, root) => [[server, middle, root], [root]])],
  [
    "certificate and key in one file",
    indirect((server, middle, root) => {
      const all = server.pem + middle.pem + server.key;
      return [[{ ...server, pem: all }], [root], all];
    }),
  ],
  ["the second of two authorities", async (kit) => {
    const [former, present] = [await kit.root({}, "former"), await kit.root()];
    return [[await kit.server(present)], [former, present]];
  }],
  ["the second of two authorities of one name", async (kit) => {
    const [former, present] = [await kit.root(), await kit.root()];
    return [[await kit.server(present)], [former, present]];
  }],
  ["an expired root and its renewal", async (kit) => {
    const expired = await kit.root({ days: 0 });
    return [[await kit.server(expired)], [expired, await kit.root({ key: expired })]];
  }],
  ["only the intermediate as the authority", indirect((server, middle) => [[server], [middle]])],
  [
    "an expired intermediate in the authority's file, and its renewal in the chain",
    indirect(async (server, expired, root, kit) => [
      [server, await kit.middle(root, { key: expired })],
      [expired, root],
    ], { middle: { days: 0 } }),
    "which has expired",
  ],
  ["roots that have signed each other", async (kit) => {
    const [old, next] = [await kit.root({}, "old"), await kit.root()];
    const crossed = [await kit.root({ key: next, by: old }), await kit.root({ key: old, by: next }, "old")];
    return [[await kit.server(next)], [...crossed, old, next]];
  }],
  ["a new key of the root, signed by the old one", async (kit) => {
    const old = await kit.root();
    const link = await kit.root({ by: old });
    return [[await kit.server(link)], [link, old]];
  }],
  ["a root with a name like ours", async (kit) => {
    const root = await kit.root({}, "quartet authority");
    return [[await kit.server(root)], [root]];
  }],
  ["RSA for encipherment", direct({}, { key: "rsa", ...serverWith("keyUsage=keyEncipherment") })],
  ["its own authority", async (kit) => {
    const own = await kit.server(undefined, serverWith(...AUTHORITY));
    return [[own], [own]];
  }],
  ["expired", direct({}, { days: 0 }), "has expired"],
  ["an expired root", direct({ days: 0 }), "which has expired"],
  ["an expired intermediate", indirect(usual, { middle: { days: 0 } }), "which has expired"],
  [
    "another address",
    direct({}, { extensions: ["subjectAltName=IP:192.0.2.1"] }),
    "another name than 127.0.0.1",
  ],
  ["another name", direct({}, { extensions: ["subjectAltName=DNS:*.kv.test"] }), "another name", "localhost"],
  ["for clients", direct({}, serverWith("extendedKeyUsage=clientAuth")), "not for servers"],
  ["a root for clients", direct(authorityWith("extendedKeyUsage=clientAuth")), "which is not for servers"],
  ["a key that may not sign", direct({}, serverWith("keyUsage=cRLSign")), "digitalSignature"],
  ["an unknown critical extension", direct(authorityWith("1.2.3.4=critical,DER:0500")), "unknown critical"],
  ["a root that is no authority", direct({ extensions: ["basicConstraints=CA:FALSE"] }), "may not sign"],
  ["a root that may not sign", direct(authorityWith("keyUsage=digitalSignature")), "may not sign"],
  ["a server as intermediate", indirect(usual, { middle: { extensions: [NAMES] } }), "may not sign"],
  ["an intermediate of version 1", indirect(usual, { middle: { extensions: [] } }), "may not sign"],
  [
    "too long a chain",
    indirect(usual, { root: { extensions: [`${AUTHORITY},pathlen:0`] } }),
    "allows only 0",
  ],
  [
    "a forbidden address",
    direct(authorityWith("nameConstraints=permitted;IP:10.0.0.0/255.0.0.0")),
    "may not sign for",
  ],
  [
    "an excluded name",
    direct(authorityWith("nameConstraints=excluded;DNS:localhost")),
    "may not sign for",
    "localhost",
  ],
  ["SHA-1", direct({}, { flags: ["-sha1"] }), UNSIGNED],
  ["a weak authority", direct({ key: "weak" }), UNSIGNED],
  ["an authority as server", direct({}, serverWith(...AUTHORITY)), "fails in a handshake"],
  ["no intermediate", indirect((server, _, root) => [[server], [root]]), UNSIGNED],
  [
    "a stale chain",
    indirect(async (server, _, root, kit) => [[server, await kit.middle(root)], [root]]),
    UNSIGNED,
  ],
  [
    "the root at the front",
    indirect((server, middle, root) => [[root, middle, server], [root], server.key]),
    "another key",
  ],
  ["another key", async (kit) => {
    const root = await kit.root();
    return [[await kit.server(root)], [root], (await kit.server(root)).key];
  }, "belongs to another key"],
  [
    "another authority",
    async (kit) => [[await kit.server(await kit.root({}, "other"))], [await kit.root()]],
    UNSIGNED,
  ],
  ["another authority of the same name, in the chain", async (kit) => {
    const other = await kit.root();
    return [[await kit.server(other), other], [await kit.root()]];
  }, UNSIGNED],
  [
    "version 1, from another authority of the same name",
    async (kit) => [
      [await kit.server(await kit.root(), { extensions: [] })],
      [await kit.root()],
    ],
    "has version 1",
    "localhost",
  ],
  ["version 1", direct({}, { extensions: [] }), "has version 1", "localhost"],
  ["a root that was renewed with another serial number", async (kit) => {
    const root = await kit.root();
    const server = await kit.server(root, serverWith("authorityKeyIdentifier=keyid,issuer:always"));
    return [[server], [await kit.root({ key: root })]];
  }, UNSIGNED],
];

export function makeSets(openssl: Openssl): Promise<FileSet[]> {
  return Promise.all(RECIPES.map(async ([name, recipe, refusal, host = "127.0.0.1"], index) => {
    const [chain, authorities, key = chain[0]!.key] = await recipe({
      root: (order, name = "root") => openssl.issue(`${name} ${index}`, { extensions: AUTHORITY, ...order }),
      middle: (by, order) => openssl.issue(`middle ${index}`, { by, extensions: AUTHORITY, ...order }),
      server: (by, order) => openssl.issue("localhost", { by, extensions: [NAMES], ...order }),
    });
    const textOf = (all: Issued[]): string => all.map(({ pem }) => pem).join("");
    return { name, host, refusal, key, certificate: textOf(chain), authority: textOf(authorities) };
  }));
}
