/** Types the manual's commands that install quartet from a git URL, on a machine that has no Deno. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { delimiter, dirname, join } from "node:path";
import { existsSync } from "node:fs";
import { pathToFileURL } from "node:url";
import manifest from "../../package.json" with { type: "json" };
import { ROOT } from "../../scripts/repository.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { findProgram, unless, whyNoProgram } from "../harness/abilities.ts";
import { commitCopy } from "../harness/git_copy.ts";

/** The first comes with Node 26. */
const NPM_VERSIONS = ["11.21.3", "12.2.3"];

const README_PROGRAM =
  /^\/\/ app\.mjs[^]*?(?=^```$)/m.exec(Deno.readTextFileSync(join(ROOT, "README.md")))![0];

const TYPED = `
import { connect } from "quartet-kv";
export { KeyvStore } from "quartet-kv/keyv";
export { SimCluster } from "quartet-kv/testing";
const kv = await connect({ addresses: "a:1" });
// @ts-expect-error The key may be missing.
export const value: string = await kv.get("a");
`;

/** An account with Node, git and one version of npm. */
class Account implements AsyncDisposable {
  private constructor(readonly top: string) {}

  static async make(npmVersion: string): Promise<Account> {
    const account = new Account(await Deno.makeTempDir({ prefix: "quartet-test-" }));
    await commitCopy(join(account.top, "origin"), ["."]);
    await Deno.mkdir(join(account.top, "bin"));
    await Deno.symlink((await findProgram("node"))!, join(account.top, "bin/node"));
    await account.type("tools", `echo {} >package.json; npm install npm@${npmVersion} typescript@7.1.2`);
    return account;
  }

  /** Runs a line in a folder of the account, and returns its output. Throws if the line fails. */
  async type(folder: string, line: string): Promise<string> {
    const cwd = join(this.top, folder);
    await Deno.mkdir(cwd, { recursive: true });
    const own = ["global/bin", "tools/node_modules/.bin", "bin"].map((path) => join(this.top, path));
    const inherited = Deno.env.get("PATH")!.split(delimiter).filter((path) =>
      !existsSync(join(path, "deno"))
    );
    const env = {
      PATH: [...own, ...inherited, dirname((await findProgram("npm"))!)].join(delimiter),
      NO_COLOR: "1",
      QUARTET_BINARY: "",
      QUARTET_BUNDLE: "",
      npm_config_prefix: join(this.top, "global"),
      npm_config_cache: join(this.top, "cache"),
      npm_config_yes: "true",
    };
    const args = ["-ec", line.replaceAll("URL", pathToFileURL(join(this.top, "origin")).href)];
    const { success, stdout, stderr } = await new Deno.Command("sh", { args, cwd, env }).output();
    const decoder = new TextDecoder();
    if (success) return decoder.decode(stdout);
    throw new Error(`${line}: ${decoder.decode(stdout)}${decoder.decode(stderr)}`);
  }

  /** Starts a cluster with this command, and runs the README's program on it in the folder `application`. */
  async runProgramOn(quartet: string): Promise<void> {
    const type = (line: string): Promise<string> => this.type("application", line);
    await type(`${quartet} replica --local 2 -d`);
    try {
      const { replicas } = JSON.parse(await type(`${quartet} replica --local status --json`));
      const addresses = JSON.stringify(replicas.map(({ address }: { address: string }) => address));
      await Deno.writeTextFile(
        join(this.top, "application/app.mjs"),
        README_PROGRAM.replace(/\[.*\]/, addresses),
      );
      assertEquals(await type("node app.mjs"), "Ann\n");
    } finally {
      await type(`${quartet} replica --local stop`);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Deno.remove(this.top, { recursive: true });
  }
}

/** The first line of a page that begins with these words. */
function lineOf(page: string, start: string): string {
  return manualPage(page)!.split("\n").find((line) => line.startsWith(start))!;
}

const WHY_NOT = await whyNoProgram("node", "npm", "git", "sh");

for (const version of NPM_VERSIONS) {
  Deno.test(unless(WHY_NOT, `npm ${version} installs quartet from a git URL`), async (t) => {
    await using account = await Account.make(version);
    const install = `echo {} >package.json; ${lineOf("applications", "npm install")}`;

    await t.step("a project gets the library, its types and the command", async () => {
      await account.type("application", install);
      await account.runProgramOn("npx quartet");
      await Deno.writeTextFile(join(account.top, "application/typed.mts"), TYPED);
      await account.type("application", "tsc --strict --noEmit --module nodenext typed.mts");
    });
    await t.step("npm ci builds the library from the lock file, and can leave Deno out", async () => {
      await account.type("image", "cp ../application/package*.json .; echo allow-git=root >.npmrc");
      await account.type("image", "npm ci --omit=optional; node -e 'require(\"quartet-kv/testing\")'");
      assert(!existsSync(join(account.top, "image/node_modules/deno")));
    });
    await t.step("-g alone installs the command, or fails and names the flag that it lacks", async () => {
      const failure = await account.type(".", "npm install -g --allow-git=root git+URL").then(
        () => {},
        String,
      );
      if (failure === undefined) {
        assertStringIncludes(await account.type(".", "quartet --version"), manifest.version);
      } else assertStringIncludes(failure, "add --install-links");
    });
    await t.step("the manual's global installation gets the command", async () => {
      await account.type(".", lineOf("install", "npm install -g"));
      await account.runProgramOn("quartet");
    });
    await t.step("npx runs the command once", async () => {
      const line = lineOf("install", "npx ");
      assertMatch(await account.type("once", line), /^quartet \d/);
      await account.runProgramOn(line.replace(" --version", ""));
    });
    await t.step("after a blocked build, each use names a way out that works", async () => {
      await account.type("blocked", `echo ignore-scripts=true >.npmrc; ${install}`);
      const imported = `node -e 'import { connect } from "quartet-kv"'`;
      for (const use of [imported, `node -e 'require("quartet-kv/keyv")'`, "npx quartet --version"]) {
        await assertRejects(() => account.type("blocked", use), Error, "again with --ignore-scripts=false");
      }
      await account.type("blocked", `npm remove quartet-kv; ${install} --ignore-scripts=false; ${imported}`);
    });
  });
}
