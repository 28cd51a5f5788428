// @ts-check
/**
 * Builds the package in the clone of an installation from git. Deno downloads the tools for that, so this gives it the
 * registry, proxy, certificates and credentials with which npm works.
 *
 * `npm run` puts npm's settings into the environment, wherever they were given. It leaves out only the credentials of
 * its files. Deno reads credentials only from `.npmrc`, so the build gets a temporary home with such a file.
 * @module
 */
import { Buffer } from "node:buffer";
import { execSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { getCACertificates } from "node:tls";

/**
 * A setting of npm; undefined if it is empty. The name in lower case wins, because npm passes its flags under it.
 * @param {string} name
 */
function setting(name) {
  const variable = `npm_config_${name}`;
  return (process.env[variable] ?? process.env[variable.toUpperCase()]) || undefined;
}

/**
 * The text of a file; "" if there is none, because npm ignores a missing file too.
 * @param {string | undefined} path
 */
function textOf(path) {
  return path !== undefined && existsSync(path) ? readFileSync(path, "utf8") : "";
}

/**
 * The authorities of npm, Node and Deno, as PEM. Takes both `cafile` and `ca`, because the environment does not show
 * which of them overrides the other.
 */
function authorities() {
  const files = [setting("cafile"), process.env.DENO_CERT].map(textOf);
  return [...files, setting("ca") ?? "", ...getCACertificates()].join("\n");
}

/** npm's registry without any login in its URL, which Deno would print but not send, and that login as lines of `.npmrc`. */
function splitRegistry() {
  const given = setting("registry");
  if (given === undefined) return { registry: undefined, login: [] };
  const { protocol, host, pathname, username, password } = new URL(given);
  const place = `//${host}${pathname.replace(/\/?$/, "/")}`;
  const pair = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64");
  return { registry: protocol + place, login: username === "" ? [] : [`${place}:_auth=${pair}`] };
}

/** npm's files, and then the credentials and the registries of scopes in the environment. A later line wins. */
function npmrcLines() {
  const files = [setting("globalconfig"), setting("userconfig") ?? join(homedir(), ".npmrc")];
  const variables = Object.entries(process.env).filter(([name]) => /^npm_config_(\/\/|@)/i.test(name));
  const lines = variables.map(([name, value]) => `${name.slice("npm_config_".length)}=${value}`);
  return [...files.map(textOf), ...lines];
}

/** @param {string} words */
function askDeno(words) {
  return execSync(`deno ${words}`, { encoding: "utf8", env: { ...process.env, NO_COLOR: "1" } }).trim();
}

/**
 * The variables that differ for the build. Writes the files that they name.
 * @param {string} home
 */
function prepareEnvironment(home) {
  const { registry, login } = splitRegistry();
  writeFileSync(join(home, ".npmrc"), [...login, ...npmrcLines(), ""].join("\n"));
  writeFileSync(join(home, "authorities.pem"), authorities());
  // Use one proxy for both protocols, as npm does.
  const proxy = setting("https_proxy") ?? setting("proxy");
  const variables = {
    HOME: home,
    USERPROFILE: home,
    DENO_DIR: JSON.parse(askDeno("info --json --no-config")).denoDir,
    DENO_CERT: join(home, "authorities.pem"),
    NPM_CONFIG_REGISTRY: registry,
    HTTP_PROXY: proxy,
    HTTPS_PROXY: proxy,
    NO_PROXY: setting("noproxy")?.replaceAll("\n\n", ","),
  };
  return Object.fromEntries(Object.entries(variables).filter(([, value]) => value !== undefined));
}

// Let Ctrl-C end only Deno, so that the copy of the credentials is still removed.
process.on("SIGINT", () => {});
// Find the executable with the real home, because a version manager's launcher needs that.
const deno = askDeno('eval --no-config --print "Deno.execPath()"');
const home = mkdtempSync(join(tmpdir(), "quartet-build-"));
process.on("exit", () => rmSync(home, { recursive: true, force: true }));
const env = { ...process.env, ...prepareEnvironment(home) };
const { status, error } = spawnSync(deno, ["task", "package", "--in-place"], { env, stdio: "inherit" });
if (error !== undefined) throw error;
process.exitCode = status ?? 1;
