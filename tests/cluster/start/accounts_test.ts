/** A replica without a secret serves only its own account and root. The accounts run the shipped program. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { asRoot, commandAs, install } from "../../harness/accounts.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

const WHY_NOT = await whyNoNamespaces() ?? await whyNoProgram("setpriv", "curl", "bash");
const CURL = "curl -sg -m 10 --noproxy '*' -w ' %{http_code}'";
const KEY_URL = "http://127.0.0.1:8411/v1/keyspaces/main/keys/7";
const LOCAL = "quartet replica --local";

/** An account with a home directory that all can enter. */
class Account {
  readonly home: string;

  constructor(readonly machine: LoneMachine, readonly uid: number) {
    this.home = machine.folder(`home${uid}`);
    Deno.chmodSync(this.home, 0o755);
    Deno.chownSync(this.home, uid, uid);
  }

  /** Runs a shell line, checks its exit code, and returns all its output on one line. */
  async run(line: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await this.machine.run(this.home, ...commandAs(this, line));
    assertEquals(code, expectedCode, `${line}\n${stdout}${stderr}`);
    return `${stdout}${stderr}`.replaceAll(/\s+/g, " ").trim();
  }

  /** Sends a put to the wire port without waiting for the hello, and returns the first line that comes back. */
  putAtOnce(host = "127.0.0.1"): Promise<string> {
    const put = '{\\"id\\":1,\\"op\\":\\"put\\",\\"key\\":7,\\"value\\":\\"theirs\\"}';
    return this.run(`bash -c 'exec 3<>/dev/tcp/${host}/7411; echo "${put}" >&3; head -n1 <&3'`);
  }
}

function accountsTest(name: string, test: (owner: Account, other: Account) => Promise<void>): void {
  Deno.test(requiredInCi(WHY_NOT, name), async () => {
    await using machine = await LoneMachine.make();
    await install(machine);
    await test(new Account(machine, 61_000), new Account(machine, 61_001));
  });
}

async function assertKeptOut(other: Account, whose: RegExp, host = "127.0.0.1"): Promise<void> {
  const url = KEY_URL.replace("127.0.0.1", host.includes(":") ? `[${host}]` : host);
  const overHttp = await other.run(`${CURL} ${url}`);
  assertMatch(overHttp, / 403$/);
  for (const refusal of [overHttp, await other.putAtOnce(host)]) {
    assertMatch(refusal, whose);
    assertMatch(refusal, /"forbidden".*start your own with quartet replica --local 3/);
  }
}

accountsTest(
  "A local cluster refuses another account on both ports, and says whose it is",
  async (owner, other) => {
    assertMatch(await owner.run(`${LOCAL} 1 -d`), /only programs that run as .* and root .* --insecure/);
    await owner.run("quartet client put 7 mine");
    const whose = /the local cluster of .*home61000/;
    await assertKeptOut(other, whose);
    assertMatch(await other.run("quartet client --connect 127.0.0.1:7411 put 7 theirs", 8), whose);
    assertMatch(await other.run("quartet client put 7 theirs", 2), whose);
    assertMatch(await owner.run(`${CURL} ${KEY_URL}`), /"mine".* 200$/);
    assertMatch(await owner.run(`${CURL} --interface lo ${KEY_URL}`), /"mine".* 200$/);
    const ofRoot = await owner.machine.run(owner.home, "sh", "-c", `${CURL} ${KEY_URL}`);
    assertStringIncludes(ofRoot.stdout, '"mine"');
    assertMatch(await owner.run(`${LOCAL} logs`), /connection refused .*user id 61001/);
    assertMatch(await owner.run(`${LOCAL} start --insecure`, 5), /stop it first/);

    // The server that replaces a replica without a data directory names that directory, so it must refuse too.
    await asRoot('rm -r "$1"', join(owner.home, "quartet-local/data/r1"));
    const hasStopped = async (): Promise<boolean> =>
      (await owner.run(`${CURL} ${KEY_URL} || true`)).includes("has stopped serving");
    await eventually(hasStopped, { withinMs: 30_000, what: "the replica notices its loss" });
    await assertKeptOut(other, whose);
  },
);

accountsTest(
  "--local --insecure lasts until the cluster stops, and a client must still name it",
  async (owner, other) => {
    await owner.run("quartet client init --replicas 1 && chmod 644 cluster.toml");
    assertMatch(await owner.run(`${LOCAL} -d --insecure`), /--insecure admits everybody/);
    await owner.run(`${LOCAL} restart r1`);
    await other.run("quartet client --connect 127.0.0.1:7411 put 7 shared");
    assertMatch(await other.run(`${CURL} ${KEY_URL}`), /"shared".* 200$/);
    assertMatch(await other.run("quartet client put 7 stray", 2), /belongs to the local cluster.*--connect/);
    const there = `cd ${owner.home} && quartet client`;
    assertMatch(await other.run(`${there} put 7 stray`, 2), /leads to the local cluster.*--config/);
    assertEquals(await other.run(`${there} --config cluster.toml get 7 2>/dev/null`), "shared");

    await owner.run(`${LOCAL} stop && ${LOCAL} -d`);
    await assertKeptOut(other, /the local cluster of/);
    await owner.run(`${LOCAL} restart r1 --insecure`, 64);
    await owner.run(`${LOCAL} stop`);
    await owner.run(`${LOCAL} -d --insecure --private`, 64);
    await owner.run(`${LOCAL} -d --private && ${LOCAL} stop`);
    assertMatch(await owner.run(`${LOCAL} -d --insecure`, 64), /remove the secret/);
  },
);

accountsTest(
  "A replica from a file or from VIEW refuses another account, unless --insecure",
  async (owner, other) => {
    const file = 'cluster = "shop"\n[[replica]]\nid = "r1"\naddress = "[::1]:7411"\nhttp = "[::1]:8411"\n' +
      "[keyspace.main]\n";
    Deno.writeTextFileSync(join(owner.home, "cluster.toml"), file, { mode: 0o644 });
    const whileRunning = async (line: string, check: () => Promise<void>): Promise<void> => {
      const replica = await owner.machine.startCommand(owner.home, commandAs(owner, `exec ${line}`), "ready");
      await check();
      assertEquals(await replica.end("SIGTERM"), 0);
    };
    await whileRunning("quartet replica --id r1 --log r1.log", async () => {
      await assertKeptOut(other, /the cluster \\"shop\\" of /, "::1");
      await owner.run("quartet client put 7 mine");
      assertMatch(await owner.run("cat r1.log"), /only programs that run as .* --insecure/);
    });
    await whileRunning("quartet replica --id r1 --log r1.log --insecure", async () => {
      assertEquals(await other.run("quartet client --connect [::1]:7411 get 7 2>/dev/null"), "mine");
    });
    const view = "env VIEW=127.0.0.1:8411 IPPORT=127.0.0.1:8411 quartet replica --data view --log view.log";
    await whileRunning(`${view} --listen 127.0.0.1 --listen-http 127.0.0.1`, async () => {
      assertMatch(await other.run(`${CURL} ${KEY_URL}`), /"forbidden".* 403$/);
      assert(!(await owner.run(`${CURL} ${KEY_URL}`)).includes("forbidden"));
    });
  },
);
