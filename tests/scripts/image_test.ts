/**
 * Tests of the container image: its files run without those of this machine, and `buildah` builds it. The
 * tests need the compiled binary in `QUARTET_BINARY`, Linux and root.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { parseAll } from "@std/yaml";
import { join } from "@std/path";
import { hasProgram, unless, whyNoProgram } from "../harness/abilities.ts";
import { collect, type Container, Containers, instruction, LAB, shell } from "../harness/containers.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { LoneMachine } from "../harness/lone_machine.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";
import { binaryUnderTest, runCommand } from "../harness/processes.ts";

const WHY_NOT = binaryUnderTest() === undefined ? "it needs QUARTET_BINARY" : await whyNoNamespaces();

const WHY_NO_NAT = WHY_NOT ?? await whyNoProgram("nft");
const ENTRYPOINT = JSON.parse(instruction("ENTRYPOINT")) as string[];

/** Makes a secret as the instructions at the top of a file do. */
async function firstSecret(container: Container, file: string): Promise<string> {
  const [, line] = /^#.*\$\(quartet client (.*)\)/m.exec(Deno.readTextFileSync(join(LAB, file)))!;
  return (await client(container, line!)).trim();
}

/** Runs `quartet client` in a container, where it must succeed. */
async function client(container: Container, line: string): Promise<string> {
  const { code, stdout, stderr } = await container.exec([
    "quartet",
    "client",
    "--timeout",
    "30s",
    ...line.split(" "),
  ]);
  assertEquals(code, 0, `${line}\n${stdout}${stderr}`);
  return stdout;
}

// deno-lint-ignore no-explicit-any
type Yaml = any;

function documents(name: string): Yaml[] {
  return parseAll(Deno.readTextFileSync(join(LAB, name)));
}

function hostsFile(names: readonly string[]): string {
  return names.map((name, at) => `10.0.${at}.2 ${name}\n`).join("");
}

Deno.test({
  ...unless(
    WHY_NOT,
    "The binary keeps no code cache in the temporary directory, where others could replace it",
  ),
  async fn(): Promise<void> {
    const TMPDIR = await Deno.makeTempDir({ prefix: "quartet-test-" });
    try {
      const { stderr } = await runCommand(binaryUnderTest()!, ["client", "backup", "verify", "nothing"], "", {
        TMPDIR,
      });
      assertMatch(stderr, /cannot be read/);
      assertEquals([...Deno.readDirSync(TMPDIR)], []);
    } finally {
      await Deno.remove(TMPDIR, { recursive: true });
    }
  },
});

Deno.test({
  ...unless(
    WHY_NOT,
    "The files of the image run members with VIEW, IPPORT and K, and a replica alone with PORT",
  ),
  async fn(): Promise<void> {
    await using containers = await Containers.make("binary");
    const view = ["10.0.0.2:8081", "10.0.1.2:8081", "10.0.2.2:8081"];
    const members = await Promise.all(
      view.map((own, at) =>
        containers.add(at, ["K=2", `VIEW=${view.join()}`, `IPPORT=${own}`, "QUARTET_INSECURE=1"])
      ),
    );
    const running = await Promise.all(members.map((member) => member.start(ENTRYPOINT)));
    const ask = (line: string): Promise<string> => client(members[0]!, `--connect ${line}`);
    await ask("10.0.0.2:18081 wait up");
    await ask("10.0.2.2:18081 put k v ALL");
    assertEquals(await ask("10.0.1.2:18081 get k"), "v\n");
    const page = await shell(containers.host, "curl --noproxy '*' -fsS 10.0.0.2:8081/playground");
    assert(page.includes('<div id="root">'), "the shipped program carries the playground");
    for (const member of running) assertEquals(await member.end("SIGTERM"), 0);

    const single = await containers.add(3, ["PORT=7777", "QUARTET_INSECURE=1"]);
    for (const value of ["one", "two"]) {
      const alone = await single.start(ENTRYPOINT);
      if (value === "two") assertEquals(await ask("10.0.3.2:17777 get k"), "one\n");
      await ask(`10.0.3.2:17777 put k ${value}`);
      assertEquals(await alone.end("SIGTERM"), 0);
    }
  },
});

Deno.test({
  ...unless(
    WHY_NO_NAT,
    "Behind address translation, replicas serve a client, take a member, and give a backup",
  ),
  async fn(): Promise<void> {
    await using containers = await Containers.make("script");
    await shell(
      containers.host,
      `ip address add 192.0.2.1/32 dev lo; nft 'table ip nat {
      chain in { type nat hook prerouting priority -100;
        ${[1, 2, 3, 4].map((n) => `tcp dport 900${n} dnat to 10.0.${n}.2:7411;`).join(" ")} }
      chain out { type nat hook postrouting priority 100; masquerade; }; }'`,
    );
    const outside = await containers.add(0, []);
    const init = "quartet client init --stdout 192.0.2.1:9001 192.0.2.1:9002 192.0.2.1:9003";
    const file = (await outside.exec(init.split(" "))).stdout;
    outside.mount("/etc/quartet/cluster.toml", file);
    const start = async (number: number): Promise<void> => {
      const container = await containers.add(number, []);
      container.mount("/etc/quartet/cluster.toml", file, 0o440);
      await container.start([...ENTRYPOINT, "--id", `r${number}`, "--listen", "0.0.0.0:7411"]);
    };
    await Promise.all([1, 2, 3].map(start));
    await client(outside, "wait up");
    await client(outside, "put greeting hello ALL");
    await Promise.all([client(outside, "member add r4 192.0.2.1:9004 --yes"), start(4)]);
    assertEquals(
      await client(outside, "--connect 192.0.2.1:9004 --config cluster.toml get greeting"),
      "hello\n",
    );
    assertEquals((await client(outside, "backup -")).charCodeAt(0), 0x1f);
    assertMatch(await client(outside, "export -"), /"greeting".*"hello"/);
  },
});

Deno.test({
  ...unless(WHY_NOT, "The services of the Compose file form a cluster, which is healthy through one address"),
  async fn(): Promise<void> {
    await using containers = await Containers.make("script");
    const [{ services, configs }] = documents("compose.yaml");
    const laptop = await containers.add(4, []);
    const secret = await firstSecret(laptop, "compose.yaml");
    const next = await laptop.exec(["quartet", "client", "secret"]);
    assertEquals([next.code === 0, next.stdout], [false, ""], "the next secret needs a cluster");
    const running = await Promise.all(
      Object.values<Yaml>(services).map(async (service, at) => {
        const container = await containers.add(
          at,
          Object.entries(service.environment).map((pair) => pair.join("=")),
          service.user,
        );
        container.mount("/etc/hosts", hostsFile(Object.keys(services)));
        for (const { source, target } of service.configs) container.mount(target, configs[source].content);
        for (const { source, mode, uid, gid } of service.secrets) {
          assertEquals(uid ?? gid, undefined, "Docker 20.10 cannot set the owner of a secret");
          container.mount(`/run/secrets/${source}`, secret, mode, 0);
        }
        const replica = await container.start([...ENTRYPOINT, ...service.command]);
        const probe = await container.exec(service.healthcheck.test.slice(1));
        assertEquals(probe.code, 0, probe.stderr);
        return replica;
      }),
    );
    // This client knows none of the names.
    const outside = await containers.add(3, [`QUARTET_SECRET=${secret}`]);
    const ask = (line: string): Promise<string> => client(outside, `--connect 10.0.1.2:7411 ${line}`);
    await ask("wait up");
    await ask("--keyspace ledger put greeting hello");
    await ask("setting request_timeout_ms 10000");
    assertMatch(await ask("status --check"), /^healthy: 3 of 3/m);
    await running[0]!.end("SIGTERM");
    assertMatch(await ask("status"), /^r1 does not answer/m);
  },
});

Deno.test({
  ...unless(
    WHY_NOT,
    "The pods of the StatefulSet pass their probes, and one with a stale name or without peers is not ready",
  ),
  async fn(): Promise<void> {
    await using containers = await Containers.make("script");
    const all = documents("kubernetes.yaml");
    const { metadata, spec } = all.find(({ kind }) => kind === "StatefulSet");
    const { containers: [pod], volumes } = spec.template.spec;
    const names = Array.from({ length: spec.replicas }, (_, at) => `${metadata.name}-${at}`);
    const hosts = hostsFile(names.map((name) => `${name}.${spec.serviceName}`));
    const secrets = { secret: await firstSecret(await containers.add(3, []), "kubernetes.yaml") };
    const running = await Promise.all(names.map(async (own, at) => {
      const container = await containers.add(
        at,
        pod.env.map(({ name, value = own }: Yaml) => `${name}=${value}`),
      );
      for (const { name, secret } of volumes) {
        const { mountPath } = pod.volumeMounts.find((each: Yaml) => each.name === name);
        const files = secret ? secrets : all.find(({ kind }) => kind === "ConfigMap").data;
        for (const file in files) container.mount(`${mountPath}/${file}`, files[file], secret?.defaultMode);
      }
      const replica = await container.start(pod.command.map((word: string) => word.replace("$(POD)", own)));
      // The names of pods come late, and the last pod gets an address at which the first does not listen.
      container.mount("/etc/hosts", at === 2 ? hosts.replace("10.0.0.2", "10.0.3.2") : hosts);
      return { container, replica };
    }));
    const answers = ({ httpGet: { port, path } }: Yaml, code: string): Promise<unknown> =>
      eventually(
        async () =>
          await shell(
            containers.host,
            `curl --noproxy '*' -so /dev/null -w '%{http_code}' 10.0.0.2:${port}${path}`,
          ) === code,
        { withinMs: 30_000, what: `${path} gives ${code}` },
      );
    await answers(pod.startupProbe, "200");
    await answers({ httpGet: { port: 8411, path: "/readyz/majority" } }, "200");
    await answers(pod.readinessProbe, "503");
    running[2]!.container.mount("/etc/hosts", hosts);
    await answers(pod.readinessProbe, "200");
    // The file has the names of the Service only in the table of the first pod.
    const authority = await client(running[0]!.container, "certificate");
    for (const name of [spec.serviceName, `${spec.serviceName}.default.svc.cluster.local`]) {
      const get = `curl --noproxy '*' -sSo /dev/null -w '%{http_code}' --cacert /dev/stdin`;
      const service = `--resolve ${name}:8411:10.0.1.2 https://${name}:8411/healthz`;
      assertEquals(await shell(containers.host, `echo '${authority}' | ${get} ${service}`), "200");
    }
    for (const { replica } of running.slice(1)) await replica.end("SIGKILL");
    await answers(pod.readinessProbe, "503");
    await answers(pod.livenessProbe, "200");
  },
});

Deno.test({
  ...unless(WHY_NOT, "A replica waits for its name, which may have several addresses, and warns of loopback"),
  async fn(): Promise<void> {
    await using containers = await Containers.make("script");
    const container = await containers.add(0, []);
    container.mount(
      "/etc/quartet/cluster.toml",
      (await container.exec("quartet client init --stdout node".split(" "))).stdout,
      0o440,
    );
    const check = async (hosts: string): Promise<string> => {
      container.mount("/etc/hosts", hosts);
      return (await container.exec([...ENTRYPOINT, "--id", "r1", "--check"])).stdout;
    };
    assertMatch(await check("127.0.1.1 node\n"), /^warn +port .* loopback address 127.0.1.1.*--listen/m);
    assertMatch(await check(""), /^FAIL +port .* does not resolve/m);
    const started = container.start([...ENTRYPOINT, "--id", "r1", "--log", "/tmp/log"]);
    await eventually(() => container.read("/tmp/log").includes("waiting up to"), {
      withinMs: 30_000,
      what: "it waits",
    });
    container.mount("/etc/hosts", "127.0.1.1 node\n10.0.0.1 node\n10.0.0.2 node\n");
    await started;
    await client(container, "put greeting hello");
  },
});

Deno.test({
  ...unless(
    WHY_NOT ?? await whyNoBuildah(),
    "buildah builds the image without a network, and the image runs",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const context = await collect(machine);
    const store = join(machine.directory, "store");
    const buildah = async (...args: string[]): Promise<string> => {
      const flags = ["--storage-driver", "vfs", "--root", store, "--runroot", `${store}-run`];
      const { code, stdout, stderr } = await machine.run(context, "buildah", ...flags, ...args);
      assertEquals(code, 0, stderr);
      return stdout.trim();
    };
    await buildah("build", "--isolation", "chroot", "-t", "quartet", "-f", join(LAB, "Containerfile"), ".");
    const container = await buildah("from", "--pull-never", "quartet");
    const version = await buildah("run", "--isolation", "chroot", container, "--", "quartet", "--version");
    assertMatch(version, /^quartet \d/);
    const root = await buildah("mount", container);
    const { uid, mode } = await Deno.stat(join(root, "data"));
    assertEquals([uid, mode! & 0o777], [7411, 0o700]);
    assertMatch(await Deno.readTextFile(join(root, "usr/share/doc/quartet/NOTICES.txt")), /the Deno runtime/);
    await buildah("rm", container);
  },
});

/** The reason why `buildah` cannot build images here; undefined if it can. */
async function whyNoBuildah(): Promise<string | undefined> {
  if (!await hasProgram("buildah")) return "there is no buildah here";
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  const flags = ["--storage-driver", "vfs", "--root", `${directory}/root`, "--runroot", `${directory}/run`];
  const { code } = await runCommand("buildah", [...flags, "from", "scratch"]);
  await Deno.remove(directory, { recursive: true });
  return code === 0 ? undefined : "buildah cannot create containers here";
}
