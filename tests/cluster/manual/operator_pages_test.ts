/**
 * Runs the code blocks of the manual's pages for operators. One network namespace has the addresses of all
 * machines, and a temporary directory stands for `/`. The test acts as systemd, with the commands of the units.
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { ROOT } from "../../../scripts/repository.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { AUTHORITY, Openssl } from "../../harness/certificate_sets.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { commandOf, ManualSite, UNIT } from "../../harness/manual_site.ts";

const NOT_RUN = {
  "docker build": "image_test.ts builds the image with buildah",
  "docker run": "it needs a container engine",
  "kubectl": "it needs Kubernetes; keeping_test.ts has the wait on which it relies",
  "scrape_configs": "health_test.ts checks it with promtool",
  'id = "r2"': "founder_test.ts adds such a table",
};

const IDS = ["r1", "r2", "r3"];

/** Each command of the shell blocks; that for Kubernetes and each other block as a whole. `client_pages_test.ts` runs console blocks. */
const EXAMPLES = [
  "operation",
  "monitoring",
  "reconfiguration",
  "containers",
  "troubleshooting",
  "security",
  "backup",
  "migration",
  "configuration",
]
  .flatMap((name) => [...manualPage(name)!.matchAll(/^```(\w*)\n([^]*?)\n```$/gm)])
  .filter(([, kind]) => kind !== "console")
  .flatMap(([, kind, code]) =>
    kind === "sh" && !code!.includes("kubectl") ? code!.replaceAll(/ +# .*/g, "").split(/(?<!\\)\n/) : [code!]
  );

const unused = new Set(EXAMPLES);

/** The first example that contains this text. */
function example(text: string): string {
  const found = EXAMPLES.find((each) => each.includes(text));
  assert(found !== undefined, `the pages have no example with "${text}"`);
  unused.delete(found);
  return found;
}

/** The first command within a sentence of this page that contains this text. */
function mentioned(page: string, text: string): string {
  const found = manualPage(page)!.match(/`[^`\n]+`/g)!.find((each) => each.includes(text));
  assert(found !== undefined, `${page} mentions no command with "${text}"`);
  return found.slice(1, -1);
}

class Site extends ManualSite {
  /** There is nobody to confirm a change. */
  override shell(line: string): Promise<string> {
    return super.shell(line.replaceAll(/client (member|apply).*/g, "$& --yes"));
  }

  /** Runs the examples that contain these texts, and returns their output. */
  async run(...texts: string[]): Promise<string> {
    return await this.shell(texts.map(example).join("\n"));
  }

  async systemctl(text: string): Promise<void> {
    await this.start(example(text).match(/^systemctl (?:enable --now|restart) quartet@(\w+)$/)![1]!);
  }
}

async function install(site: Site): Promise<void> {
  await site.prepare();
  site.write("quartet@.service", Deno.readTextFileSync(UNIT));
  await site.shell("mkdir -p /usr/local/bin /etc/systemd/system /var/backups; touch /etc/passwd /etc/group");
  await site.run("init 10.", "useradd", "install -m 755", "install -d", "install -m 600", "install -m 644");
  await Promise.all([
    site.systemctl("enable --now"),
    site.start("r2"),
    site.start("r3", example("--id r1").replaceAll("r1", "r3")),
  ]);
  await site.run("wait up");
  await site.shell(example("put greeting"));
  assertStringIncludes(await site.shell(example("get greeting")), "hello");
}

async function operate(site: Site): Promise<void> {
  await site.shell(`${example("client top")} --for 100ms`);
  await site.run("client status", "show events", "safe-to-stop");
  await site.systemctl("restart quartet@r2");
  await site.run("wait up", "setting failure", "keyspace create");
  for (const removal of ["member remove", "--gone"]) {
    await Promise.all([site.run("member add"), site.start("r4")]);
    if (removal === "--gone") await site.stop("r4");
    await site.run(removal);
    await site.loseDisks("r4");
  }
  assertStringIncludes(await site.run("client config"), "[keyspace.carts]");
}

async function secure(site: Site): Promise<void> {
  await site.run("tls preferred", "tls required");
  assertStringIncludes(await site.run("TOKEN=", "client certificate", "--cacert"), '"r1"');
  await site.run("help alerts.yml", "quartet.token)");
  const scrape = 'curl --cacert quartet.pem -H "Authorization: Bearer $(cat quartet.token)"';
  assertStringIncludes(await site.shell(`${scrape} https://10.0.0.2:8411/metrics`), "\nquartet_health ");
  site.write("shop.js", example("await connect("));
  site.write("token", await site.run("token create shop"));
  await site.shell(`QUARTET_TOKEN=$(cat token) '${Deno.execPath()}' run -A -c '${ROOT}/deno.json' shop.js`);
  assertStringIncludes(await site.run("token update", "token list", "token revoke"), "shop");
  await site.shell(mentioned("security", "client secret"));
}

async function backUp(site: Site): Promise<void> {
  await site.shell("quartet client put user:7 Ada && quartet client put cash 100 --keyspace ledger");
  await site.run("backup lab", "backup verify", "zcat", "gz --dry-run", "gz --merge", "user: --merge");
  await site.run("> lab.secret", "QUARTET_SECRET_FILE=lab.secret");
  for (const [, name, unit] of example("[Timer]").matchAll(/^# (.*)\n([^#]*)/gm)) {
    site.write(`etc/systemd/system/${name}`, unit!, 0o644);
  }
  await site.shell(mentioned("backup", "systemctl enable"));
  const timer = "/etc/systemd/system/timers.target.wants/quartet-backup.timer";
  await site.shell(`test -L ${timer}; systemd-analyze verify /etc/systemd/system/quartet-[ab]*`);
  await site.shell(commandOf(example("[Timer]")));
  site.write("people.csv", "email,name\nada@example.com,Ada\n");
  await site.run("client export", "client import", "restore --cancel", "client repair");
}

async function recover(site: Site): Promise<void> {
  await site.stop("r3");
  await site.shell(example("--check"));
  await site.start("r3", example("--rebuild"));
  await site.run("wait up");
  await site.loseDisks("r2", "r3");
  await site.run("quartet /var/lib/quartet/r3");
  await Promise.all([site.start("r2"), site.systemctl("restart quartet@r3")]);
  await site.start("r1", example("--accept-loss"));
  await site.run("wait up --timeout 1m", "wait up --timeout 10m", "wait converged");
  await site.stop(...IDS);
  await Promise.all(IDS.map((id) => site.start(id, example("--restore").replaceAll("r1", id))));
  await site.run("wait up");
  await site.systemctl("restart quartet@r1");
  await site.run("wait up");
  await site.loseDisks("r3");
  await site.shell(example("member replace"));
  await site.shell("sed -i s/10.0.0.3:/10.0.0.5:/ cluster.toml /etc/quartet/cluster.toml");
  await site.start("r3");
  await site.run("wait up", "client apply");
  assertStringIncludes(await site.shell("quartet client get cash --keyspace ledger"), "100");
  await site.stop(...IDS);
}

async function startFromBackup(site: Site): Promise<void> {
  await site.shell(`mkdir new; cd new; ${example("init --from")}; grep carts cluster.toml`);
  await site.shell(`mkdir practice; cd practice; ${example("--local 3")}; ${example("restore ../")}`);
  await site.shell("cd practice; quartet replica --local stop");
}

async function useOwnAuthority(site: Site, openssl: Openssl): Promise<void> {
  const root = await openssl.issue("root", { extensions: AUTHORITY });
  const own = await openssl.issue("r1", { by: root, extensions: ["subjectAltName=IP:10.0.0.1"] });
  site.write("etc/quartet/ca.pem", root.pem);
  site.write("etc/quartet/r1.pem", own.pem);
  site.write("etc/quartet/r1.key", own.key);
  site.write("secret", "at least sixteen characters");
  const file = [site.rooted(example("tls_key")), example("secret_file = "), "[settings]", 'tls = "required"'];
  site.write("own.toml", file.join("\n"));
  await site.start("r1", "quartet replica --config own.toml --id r1");
  await site.shell("curl --fail --cacert /etc/quartet/ca.pem https://10.0.0.1:8411/healthz");
  await site.stop("r1");
}

async function startWithoutFile(site: Site): Promise<void> {
  await site.shell("rm cluster.toml");
  await Promise.all([
    ...[1, 2, 3].map((n) => site.start(`r${n}`, example("VIEW=").replace(/(?<=IPPORT=10.0.0.)1/, `${n}`))),
    site.start("r4", "IPPORT=10.0.0.4:8080 quartet replica --insecure"),
  ]);
  for (const text of ["/peers", "type=remove"]) await site.shell(`${example(text)} --fail-with-body`);
  await site.shell("quartet client --connect 10.0.0.1:18080 put k v ALL");
  assertEquals(await site.shell(mentioned("configuration", "--connect 10.")), "v\n");
}

Deno.test(
  unless(
    await whyNoNamespaces() ?? await whyNoProgram("curl", "openssl", "useradd", "systemctl"),
    "Every command of the pages for operators works on three machines with TLS",
  ),
  async () => {
    await using machine = await LoneMachine.make();
    const site = new Site(machine);
    for (const part of [install, operate, secure, backUp, recover, startFromBackup]) {
      await part(site);
    }
    await useOwnAuthority(site, new Openssl(machine.directory));
    await startWithoutFile(site);
    Object.keys(NOT_RUN).forEach(example);
    assertEquals([...unused], [], "no test runs these examples");
  },
);
