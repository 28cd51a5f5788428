/** Tests of `src/config/file/local_record.ts`: whom a cluster file reaches on a shared machine. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { newClusterFile } from "../../../src/cli/cluster/new_file.ts";
import { reservePorts } from "../../../src/cli/local/ports.ts";
import { Connection } from "../../../src/client/connection.ts";
import { KnownCluster } from "../../../src/client/known_cluster.ts";
import { type ClusterConfig, credentialsOf } from "../../../src/config/cluster.ts";
import { readConfigFile } from "../../../src/config/file/config_file.ts";
import { ownAccount, RECORD_FILE, recordDirectories } from "../../../src/config/file/local_record.ts";
import type { LocalMark } from "../../../src/config/local.ts";
import { encodeHello } from "../../../src/transport/hello.ts";

const BOBS: LocalMark = { user: "bob", account: "bob's", file: "/home/bob/cluster.toml" };

class Home implements Disposable {
  readonly directory = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "quartet-test-" }));
  readonly mark: LocalMark = {
    user: "ann",
    account: ownAccount()!,
    file: join(this.directory, "cluster.toml"),
  };

  record(moved?: Record<string, string>): void {
    const { beside } = recordDirectories(this.mark.file);
    Deno.mkdirSync(beside, { recursive: true });
    Deno.writeTextFileSync(
      join(beside, RECORD_FILE),
      JSON.stringify({ ...this.mark, data: this.directory, moved }),
    );
  }

  async config(text = newClusterFile(2, { hasFaults: false })): Promise<ClusterConfig> {
    Deno.writeTextFileSync(this.mark.file, text);
    const config = await readConfigFile(this.mark.file);
    assert(config.ok);
    return config.value;
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}

Deno.test("A file reaches no other account's local cluster, and after a start only its own", async () => {
  using home = new Home();
  const marks = [
    home.mark,
    { ...home.mark, file: "/elsewhere" },
    { ...BOBS, file: home.mark.file },
    undefined,
  ];
  const strangers = ({ local }: ClusterConfig, id = "r1"): boolean[] =>
    marks.map((mark) => local?.isStranger({ id, epoch: "9f3a07c2", local: mark }) ?? false);
  assertEquals(strangers(await home.config()), [false, false, true, false]);
  const withSecret = newClusterFile(2, { hasFaults: false, secret: "sixteen letters!" });
  assertEquals(
    strangers(await home.config(withSecret)),
    [false, false, false, false],
    "a shared secret invites",
  );
  home.record();
  assertEquals(strangers(await home.config()), [false, true, true, true]);
  assertEquals(strangers(await home.config(withSecret)), [false, true, true, false]);
  assertEquals(strangers(await home.config(), "r5"), [false, true, true, false], "a member added by hand");
  assert(
    !(await home.config()).local!.isStranger({ id: "r1", epoch: "9f", account: ownAccount() }),
    "by hand",
  );
  Deno.mkdirSync(join(home.directory, "r1"));
  Deno.writeTextFileSync(join(home.directory, "r1/identity"), '{"epoch":"9f3a07c2"}');
  assertEquals(
    strangers(await home.config()),
    [false, true, true, false],
    "a replica without a mark on our data",
  );
});

Deno.test("Recorded ports replace those of the file, until it names other machines", async () => {
  using home = new Home();
  home.record({ "127.0.0.1:7411": "127.0.0.1:7421", "127.0.0.1:8411": "127.0.0.1:8421" });
  const [moved] = (await home.config()).members;
  assertEquals([moved!.port, moved!.http!.port], [7421, 8421]);
  const places = [{ host: "127.0.0.1" }, { host: "192.0.2.2" }];
  const { members, local } = await home.config(newClusterFile(2, { hasFaults: false, places }));
  assertEquals([members[0]!.port, local], [7411, undefined]);
});

Deno.test("A client sends nothing to a neighbour's replica, and says whose it is", async () => {
  using home = new Home();
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const options = { ...credentialsOf(await home.config()), host: "127.0.0.1", port: listener.addr.port };
  const opening = Connection.open({ ...options, timeoutMs: 20_000 });
  using socket = await listener.accept();
  const hello = {
    cluster: "quartet",
    id: "r1",
    epoch: "9f",
    nonce: "a".repeat(32),
    auth: false,
    line_bytes_max: 99,
  };
  await socket.write(new TextEncoder().encode(`${encodeHello({ ...hello, local: BOBS })}\n`));
  await assertRejects(() => opening, Error, "belongs to the local cluster of bob (/home/bob/cluster.toml)");
  assertEquals(await socket.read(new Uint8Array(1)), null);
});

Deno.test("A client with a fixed address stays with the local cluster that it has met first", () => {
  const known = new KnownCluster({ needsIdentity: true });
  known.learn({ cluster: "lab", local: BOBS });
  assertEquals(known.problem("there", { cluster: "lab", local: BOBS }), undefined);
  assertEquals(
    known.problem("there", { cluster: "lab", local: { ...BOBS, account: "ann's" } })?.code,
    "wrong_cluster",
  );
});

Deno.test("Simultaneous starts get different ports, although nobody listens on them yet", async () => {
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const wanted = [{ host: "127.0.0.1", port: taken.addr.port }];
  const reservations = await Promise.all([1, 2, 3].map(() => reservePorts(wanted, 0)));
  for (const each of reservations) await each.release();
  assertEquals(new Set([0, ...reservations.map(({ offset }) => offset)]).size, 4);
});

Deno.test("A client goes on with a local cluster that was wiped, but not with a single replica that was", () => {
  const known = new KnownCluster({ needsIdentity: true });
  const hello = (generation: string, identity: string) => ({
    cluster: "lab",
    identity,
    local: { ...BOBS, generation },
  });
  known.learn(hello("first", "a.1"));
  assertEquals(known.problem("there", hello("first", ""))?.code, "wrong_cluster");
  assertEquals(known.problem("there", hello("second", "")), undefined);
  known.learn(hello("second", ""));
  assertEquals(known.problem("there", hello("second", "b.2")), undefined);
});

Deno.test("A program that may not ask for its user id still keeps away from other accounts", {
  permissions: { read: true, write: true, env: true },
}, async () => {
  using home = new Home();
  assert((await home.config()).local!.isStranger({ id: "r1", epoch: "9f", local: BOBS }));
});
