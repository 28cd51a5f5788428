/** Tests that a replica refuses a start that would let others in, or show them its secret. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { dirname, join } from "@std/path";
import { writeClusterToml } from "../../../src/testing/cluster_toml.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { pickPort } from "../../harness/ports.ts";
import { binaryUnderTest, runCommand, runQuartetProcess } from "../../harness/processes.ts";

const SECRET = `secret = "${generateSecret()}"`;
const OLD_SECRET = `old_secret = "${generateSecret()}"`;
const REACHABLE = ["--listen", `0.0.0.0:${pickPort("0.0.0.0")}`];

/** The cluster file and the data directory of one replica. */
class Site implements Disposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "quartet-test-" });
  readonly path = writeClusterToml(this.#directory, { replicas: 1 }).configFile;
  readonly #plain = Deno.readTextFileSync(this.path);

  /** Writes the file again, with these lines at its top and in its settings. */
  write({ top = "", setting = "", mode = 0o600 }): void {
    Deno.writeTextFileSync(this.path, `${top}\n${this.#plain}\n${setting}\n`, { mode });
  }

  /** Starts the replica and stops it. Returns "ready", or the refusal. */
  async start(flags: readonly string[] = [], env: Record<string, string> = {}): Promise<string> {
    const [command, args] = quartetCommand(binaryUnderTest(), this.#words(flags));
    const child = new Deno.Command(command, { args: [...args], env, stdout: "piped", stderr: "piped" })
      .spawn();
    const stderr = new Response(child.stderr).text();
    let isReady = false;
    for await (const _ of child.stdout) {
      if (!isReady) child.kill("SIGTERM");
      isReady = true;
    }
    const [{ code }, refusal] = await Promise.all([child.status, stderr]);
    assertEquals(code, isReady ? 0 : 64, refusal);
    return isReady ? "ready" : refusal;
  }

  /** The failures that `--check` lists, each with its fix. */
  async check(flags: readonly string[] = []): Promise<string[]> {
    const { stdout } = await runQuartetProcess(this.#words([...flags, "--check", "--json"]));
    const findings: { level: string; text: string; mend: string }[] = JSON.parse(stdout).findings;
    return findings.filter(({ level }) => level === "fail").map(({ text, mend }) => `${text}; ${mend}`);
  }

  #words(flags: readonly string[]): string[] {
    return ["replica", "--config", this.path, "--id", "r1", ...flags];
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

function siteTest(name: string, body: (site: Site) => Promise<void>): void {
  Deno.test(unless(WHY_NOT_LINUX, name), async () => {
    using site = new Site();
    await body(site);
  });
}

siteTest(
  "A replica that had a secret gives it up only with the flag --insecure, which one start needs",
  async (site) => {
    site.write({ top: SECRET });
    assertEquals(await site.start(), "ready");
    site.write({});
    const refusal = /r1 had a secret at its last start, and has none now; .* once with --insecure/;
    assertMatch(await site.start(), refusal);
    assertMatch(await site.start([], { QUARTET_INSECURE: "1" }), refusal);
    assertMatch((await site.check()).join(), refusal);
    assertEquals(await site.check(["--insecure"]), []);
    assertMatch(await site.start(), refusal, "neither a refused start nor a check gives the secret up");
    assertEquals(await site.start(["--insecure"]), "ready");
    assertEquals(await site.start(), "ready");
  },
);

siteTest("QUARTET_INSECURE stands for --insecure, and only with a value that says so", async (site) => {
  assertEquals(await site.start(REACHABLE, { QUARTET_INSECURE: "1" }), "ready");
  assertMatch(await site.start(REACHABLE, { QUARTET_INSECURE: "0" }), /no secret is set/);
  assertMatch(await site.start(REACHABLE, { QUARTET_INSECURE: "no" }), /QUARTET_INSECURE=no is invalid/);
});

siteTest(
  "A replica refuses a secret or an old secret in a cluster file that others can read",
  async (site) => {
    const refusal = /other users have access to the secret in .* \(mode 0644\); run chmod 600 /;
    const env = { QUARTET_SECRET: generateSecret() };
    site.write({ top: SECRET, mode: 0o644 });
    assertMatch(await site.start(), refusal);
    assertEquals(await site.start([], env), "ready", "the secret in the file opens nothing");
    site.write({ top: `secret = "${env.QUARTET_SECRET}"`, mode: 0o644 });
    assertMatch(await site.start([], env), refusal);
    site.write({ top: OLD_SECRET, mode: 0o644 });
    assertMatch(await site.start([], env), refusal);
    site.write({ top: SECRET, mode: 0o440 });
    assertEquals(await site.start(), "ready");
  },
);

siteTest("A new replica that other machines can reach must say tls, and is led to required", async (site) => {
  site.write({ top: 'secret = "sixteen characters"' });
  assertMatch(await site.start(REACHABLE), /tls = "required".* quartet client secret --first/);
  site.write({ top: SECRET });
  const refusal = await site.start(REACHABLE);
  assertMatch(refusal, /other machines can reach this replica on 0\.0\.0\.0.*; add tls = "required"/);
  assert(!refusal.includes("--first"), refusal);
  site.write({ top: SECRET, setting: 'tls = "required"' });
  assertEquals(await site.start(REACHABLE), "ready");
  site.write({ top: SECRET });
  assertMatch(
    await site.start(REACHABLE),
    /; put the deleted line back.*; quartet client setting shows/,
    "a deleted line does not turn TLS off",
  );
});

siteTest(
  "--check lists all refusals at once, and leads a running cluster to the tls that it has",
  async (site) => {
    site.write({ top: SECRET });
    assertEquals(await site.start(), "ready");
    site.write({ top: SECRET, mode: 0o644 });
    const failures = await site.check(REACHABLE);
    assertEquals(failures.length, 2, failures.join("\n"));
    assertMatch(failures[0]!, /chmod 600/);
    assertMatch(failures[1]!, /; add tls = "off" .* quartet client setting tls preferred/);
    site.write({ top: SECRET, setting: 'tls = "off"' });
    assertEquals(await site.check(REACHABLE), []);
    assertEquals(await site.start(REACHABLE), "ready");
  },
);

Deno.test(
  unless(
    WHY_NOT_LINUX ?? (Deno.uid() === 0 ? undefined : "it needs root"),
    "The advice for a file of root that others can read leaves it to the account of the service",
  ),
  async () => {
    const service = 7411;
    using site = new Site();
    const secretFile = join(dirname(site.path), "the secret");
    Deno.writeTextFileSync(secretFile, generateSecret());
    const parent = join(dirname(site.path), "service");
    Deno.mkdirSync(parent);
    Deno.chownSync(parent, service, service);
    const flags = ["--data", join(parent, "r1")];
    for (const [top, path] of [[SECRET, site.path], ['secret_file = "the secret"', secretFile]] as const) {
      site.write({ top });
      Deno.chmodSync(path, 0o644);
      const [, advice = ""] = /; run ([^,]*)/.exec((await site.check(flags)).join()) ?? [];
      assertEquals((await runCommand("sh", ["-c", advice])).code, 0);
      const { uid, mode } = Deno.statSync(path);
      assertEquals([uid, mode! & 0o777], [service, 0o600], advice);
    }
  },
);
