/**
 * Installs from git in a company's network. Its mirror has only a stand-in for the package `deno`, so each build fails
 * at its first download, after it has shown how it reaches the mirror.
 * @module
 */
import { assert } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { DENO_VERSION } from "../../scripts/package/find_deno.ts";
import { writeTarball } from "../../scripts/package/tarball.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { AUTHORITY, type Issued, Openssl } from "../harness/certificate_sets.ts";
import { commitCopy } from "../harness/git_copy.ts";

const PASSWORD = "sesame-7f3a";
const LOGIN = `Basic ${btoa(`ann:${PASSWORD}`)}`;

/** Where a user gives npm its settings. The first three are the lines of a file. */
interface Settings {
  readonly home?: readonly string[];
  readonly project?: readonly string[];
  /** The file that `NPM_CONFIG_USERCONFIG` names. */
  readonly elsewhere?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
}

/** Serves the package `deno`, and records which others Deno asks for. Below `/private/` it needs the login. */
async function startMirror(
  top: string,
  { pem, key }: Issued,
  asked: string[],
): Promise<Deno.HttpServer<Deno.NetAddr>> {
  const manifest = { name: "deno", version: DENO_VERSION, bin: { deno: "deno" } };
  await Deno.mkdir(join(top, "package"));
  await Deno.writeTextFile(join(top, "package/package.json"), JSON.stringify(manifest));
  await Deno.writeTextFile(join(top, "package/deno"), `#!/bin/sh\nexec '${Deno.execPath()}' "$@"\n`);
  await writeTarball(join(top, "package"), join(top, "deno.tgz"));
  return Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: pem, key, onListen(): void {} },
    ({ url, headers }) => {
      const isRefused = url.includes("/private/") && headers.get("authorization") !== LOGIN;
      if (isRefused) return new Response(null, { status: 401 });
      if (url.endsWith("/deno.tgz")) return new Response(Deno.readFileSync(join(top, "deno.tgz")));
      if (url.endsWith("/deno")) {
        const versions = { [DENO_VERSION]: { ...manifest, dist: { tarball: `${url}/-/deno.tgz` } } };
        return Response.json({ name: "deno", versions });
      }
      if (headers.get("user-agent")?.startsWith("Deno/")) asked.push(url);
      return new Response(null, { status: 404 });
    },
  );
}

/** A proxy that needs the login, and connects everybody to this port. */
function makeProxy(port: number): Server {
  return createServer((client) => {
    client.on("error", () => {}).once("data", (head) => {
      if (!String(head).includes(LOGIN)) return client.end("HTTP/1.1 407 No\r\n\r\n");
      const mirror = connect(port, "127.0.0.1").on("error", () => client.destroy());
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.on("close", () => mirror.destroy()).pipe(mirror).pipe(client);
    });
  });
}

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Installs the repository `origin` in a new account, and returns all that npm has printed. */
async function install(top: string, settings: Settings): Promise<string> {
  const account = await Deno.makeTempDir({ dir: top });
  for (const name of ["home", "project", "elsewhere"] as const) {
    await Deno.mkdir(join(account, name));
    await Deno.writeTextFile(join(account, name, ".npmrc"), settings[name]?.join("\n") ?? "");
  }
  await Deno.writeTextFile(join(account, "project/package.json"), "{}");
  const quiet = ["--no-audit", "--no-update-notifier", "--fetch-retries=0"];
  const { stdout, stderr } = await new Deno.Command("npm", {
    args: [
      "install",
      "--allow-git=root",
      `git+${toFileUrl(join(top, "origin"))}`,
      ...quiet,
      ...settings.flags ?? [],
    ],
    cwd: join(account, "project"),
    clearEnv: true,
    env: {
      PATH: Deno.env.get("PATH")!,
      HOME: join(account, "home"),
      TMPDIR: top,
      NPM_CONFIG_GLOBALCONFIG: join(account, "missing"),
      DENO_NO_UPDATE_CHECK: "1",
      ...settings.elsewhere && { NPM_CONFIG_USERCONFIG: join(account, "elsewhere/.npmrc") },
      ...settings.env,
    },
  }).output();
  return new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
}

const WHY_NOT = await whyNoProgram("node", "npm", "git", "sh", "openssl");

Deno.test(unless(WHY_NOT, "the build of an install from git reaches the registry as npm does"), async (t) => {
  const top = await Deno.makeTempDir({ prefix: "quartet-test-" });
  await commitCopy(join(top, "origin"), [".", ":!tests"]);
  const openssl = new Openssl(top);
  const root = await openssl.issue("company", { extensions: AUTHORITY });
  const own = await openssl.issue("mirror", { by: root, extensions: ["subjectAltName=IP:127.0.0.1"] });
  const unrelated = await openssl.issue("unrelated", { extensions: AUTHORITY });
  const cafile = openssl.file(root.pem);
  const asked: string[] = [];
  await using mirrorServer = await startMirror(top, own, asked);
  await using proxyServer = makeProxy(mirrorServer.addr.port);
  await using wallServer = createServer((socket) => socket.destroy());
  const mirror = `127.0.0.1:${mirrorServer.addr.port}`;
  const proxy = `http://ann:${PASSWORD}@${await listen(proxyServer)}`;
  const wall = await listen(wallServer);
  const registry = `https://${mirror}/`;
  const withLogin = [`registry=${registry}private/`, `//${mirror}/private/:_auth=${btoa(`ann:${PASSWORD}`)}`];

  const cases: Record<string, Settings> = {
    "cafile and a login in the home": { home: [...withLogin, `cafile=${cafile}`] },
    "a login in another file, and an authority for Node": {
      elsewhere: withLogin,
      env: { NODE_EXTRA_CA_CERTS: cafile },
    },
    "ca and proxy in the project, which win over the home": {
      home: [`cafile=${openssl.file(unrelated.pem)}`],
      project: [`registry=https://${wall}/`, `ca[]=${JSON.stringify(root.pem)}`, `proxy=${proxy}`],
    },
    "flags, which win over the environment": {
      flags: [`--registry=https://${wall}/`, `--cafile=${cafile}`, `--https-proxy=${proxy}`],
      env: {
        npm_config_proxy: `http://${wall}`,
        https_proxy: `http://${wall}`,
        HTTPS_PROXY: `http://${wall}`,
      },
    },
    "variables in both cases, and a list in noproxy": {
      env: { npm_config_registry: registry, NPM_CONFIG_CAFILE: cafile, NPM_CONFIG_PROXY: `http://${wall}` },
      project: ["noproxy[]=localhost", "noproxy[]=127.0.0.1"],
    },
    "a login in the registry's URL": {
      project: [`registry=https://ann:${PASSWORD}@${mirror}/private`, `cafile=${cafile}`],
    },
  };
  for (const [name, settings] of Object.entries(cases)) {
    await t.step(name, async () => {
      asked.length = 0;
      const output = await install(top, settings);
      assert(asked.length > 0, output);
      assert(!output.includes(PASSWORD), output);
      assert(![...Deno.readDirSync(top)].some(({ name }) => name.startsWith("quartet-build-")));
    });
  }
  await Deno.remove(top, { recursive: true });
});
