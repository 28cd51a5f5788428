/**
 * Runs each kind of remedy in a shell, as it is printed, on the cluster of the manual. No cluster file lies in the
 * current directory, so a command that lacks a path fails.
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { readdirSync } from "node:fs";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import type * as remedies from "../../../src/protocol/remedy.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { ManualSite } from "../../harness/manual_site.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

type Remedy = remedies.Remedy;
type Kind = Exclude<
  keyof typeof remedies,
  "REMEDY" | "secretsIn" | "withSecrets" | "startedBy" | "startFlagsOf"
>;

/** Words from the text of each kind. A new kind fails the type check until it is listed, and then the test until it is run. */
const KINDS: Readonly<Record<Kind, string>> = {
  startAgain: "as before",
  startWith: "from its most recent copy",
  rebuild: "sets its directory aside",
  giveUpLastCopy: "begins empty",
  acceptLoss: "goes on from the copy",
  beginEmpty: "begins again, empty",
  replaceMachine: "the address of a new machine",
  removeMachine: "the cluster goes on without",
  forgetMachine: "stops waiting",
  fewerCopies: "with fewer copies",
  keepFormer: "cancels the move",
  createFromRest: "its remaining replicas",
  freeName: "frees the name",
  useAgreedFile: "cluster file of the replica",
  updateClientFile: "cluster file of this client",
  stopForeign: "another cluster",
  FORCE: "without a majority",
  PREFER_TLS: "without TLS",
  SHOW_STATUS: "shows how",
};

const CLIENT = "quartet client --config 'my cluster.toml'";
const FILE = "/etc/quartet/cluster.toml";
const WAITING = { withinMs: 60_000 };

function filledIn(command: string, id = ""): string {
  const words = {
    FILE,
    ID: id,
    DIR: `/var/lib/quartet/${id}`,
    HOST: "10.0.0.5",
    PORT: "7411",
    HTTP_PORT: "8411",
  };
  return command.replaceAll(/\b[A-Z_]+\b/g, (word) => words[word as keyof typeof words] ?? word);
}

class Site extends ManualSite {
  readonly unseen = new Set(Object.keys(KINDS));

  /** Runs several verbs in one process. */
  client(...lines: string[]): Promise<string> {
    return this.shell(`${CLIENT} <<END\n${lines.join("\n")}\nEND`);
  }

  async startAll(...ids: string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.start(id)));
  }

  /** Repeats a command until it prints remedies of this kind. */
  async advised(kind: Kind, command = `${CLIENT} status`): Promise<[Remedy, ...Remedy[]]> {
    const found = await eventually(async () => {
      const { health, remedy, message } = JSON.parse(await this.shell(`${filledIn(command)} --json || true`));
      const fitting = (health?.remedies ?? [remedy]).filter((each?: Remedy) =>
        each?.text.includes(KINDS[kind])
      );
      assert(fitting.length > 0, JSON.stringify(health ?? message));
      return fitting;
    }, { ...WAITING, what: `${command} advises ${kind}` });
    this.unseen.delete(kind);
    return found as [Remedy];
  }

  /** Runs the first such remedy, and returns its output. */
  async follow(kind: Kind, refused?: string): Promise<string> {
    const [{ command, on = [] }] = await this.advised(kind, refused);
    if (command.startsWith("quartet client")) return await this.shell(filledIn(command));
    const started = await Promise.all(on.map((id) => this.start(id, filledIn(command, id))));
    return started[0]!.output();
  }

  /** Runs the command with which a refused start ends. */
  async followStart(kind: Kind, id: string, flags = ""): Promise<void> {
    await this.stop(id);
    const said = await this.shell(
      filledIn(`! quartet replica --config FILE --id ID --data DIR ${flags} 2>&1`, id),
    );
    assertStringIncludes(said, KINDS[kind]);
    await this.start(id, said.trimEnd().split("\n").at(-1));
    this.unseen.delete(kind);
  }

  /** Waits for `healthy`. No remedy in this test may lose the two keys. */
  async expectWell(): Promise<void> {
    const lines = [
      "wait up --timeout 1m",
      "status --check",
      "get greeting ALL",
      "get cash --keyspace ledger",
    ];
    const said = await eventually(() => this.client(...lines), { ...WAITING, what: "healthy" });
    assert(said.endsWith("hello\n100\n"), said);
  }
}

async function install(site: Site): Promise<void> {
  await site.prepare();
  await site.shell(`quartet client init 10.0.0.1 10.0.0.2 10.0.0.3; grep ^secret cluster.toml > secret
    install -D quartet /usr/local/bin/quartet
    install -D -m 600 cluster.toml ${FILE}; mv cluster.toml 'my cluster.toml'`);
  await site.startAll("r1", "r2", "r3");
  await site.client("wait up --timeout 1m", "put greeting hello ALL", "put cash 100 --keyspace ledger");
}

async function haveWrongFiles(site: Site): Promise<void> {
  await site.shell(`printf '[[replica]]\nid = "r4"\naddress = "10.0.0.4:7411"\n' >> 'my cluster.toml'`);
  await site.follow("updateClientFile");
  await site.shell("cat secret agreed.toml > 'my cluster.toml'; rm agreed.toml");
  await site.stop("r3");
  await site.follow("useAgreedFile");
  await site.shell(`cat secret agreed.toml > ${FILE}`);
}

async function stopAllAndRestore(site: Site): Promise<void> {
  await site.stop("r1", "r2");
  await site.shell("cp -a /var/lib/quartet copies");
  const starts = await site.advised("startAgain");
  await Promise.all(starts.map(({ command, on }) => site.start(on![0]!, filledIn(command, on![0]))));
  await site.expectWell();
  await site.stop("r2", "r3");
  await site.shell("rm -r /var/lib/quartet/r[23]; cp -a copies/r[23] /var/lib/quartet");
  // Together, the old copies could elect a leader before r1 has told them their age.
  await site.start("r2");
  await site.start("r3");
  await site.follow("startWith");
  // The replicas may find that the copies contradict each other, and then ask for a choice.
  const verdict = await eventually(
    () => site.shell(`${CLIENT} status | grep -E '^healthy|copies of ledger may contradict'`),
    { ...WAITING, what: "the end of the restore" },
  );
  if (!verdict.startsWith("healthy")) {
    await site.start(
      "r1",
      filledIn("quartet replica --config FILE --id ID --data DIR --accept-loss ledger", "r1"),
    );
  }
  await site.expectWell();
}

async function meetOtherCluster(site: Site): Promise<void> {
  await site.follow("PREFER_TLS", `${CLIENT} setting tls off`);
  await site.shell(
    "umask 077; quartet client init 10.0.0.4 --stdout | sed '/^secret/d; s/r1/r4/' | cat secret - > other.toml",
  );
  await site.start("r4", "quartet replica --config other.toml --id r4");
  await site.shell(
    `cp other.toml client.toml; printf '[[replica]]\\nid = "r1"\\naddress = "10.0.0.1:7411"' >> other.toml`,
  );
  await site.shell("! quartet client --config client.toml member add r1 10.0.0.1:7411 --yes --timeout 1s");
  const [{ command, on }] = await site.advised("stopForeign");
  assertEquals(on, ["r4"]);
  await site.shell(command.replace("PID", "$(ss -Hltnp src 10.0.0.4:7411 | sed 's/.*pid=//; s/,.*//')"));
  await site.expectWell();
}

/** Only r1 has `solo`. */
async function loseLastCopy(site: Site): Promise<void> {
  await site.client(
    "keyspace create solo mode=strong partitioner=all replication=1",
    "put k v --keyspace solo",
  );
  await site.followStart("giveUpLastCopy", "r1", "--rebuild");
  await site.expectWell();
  await site.loseDisks("r1");
  await site.start("r1");
  assertStringIncludes(await site.follow("beginEmpty"), "has no copy of solo");
  await site.expectWell();
}

async function removeAndAdd(site: Site): Promise<void> {
  await site.client("keyspace drop solo --yes");
  await site.follow("fewerCopies", `${CLIENT} member remove r1 --yes`);
  await site.follow("freeName", `${CLIENT} keyspace create solo mode=strong`);
  await Promise.all([
    site.client("member add r1 10.0.0.1:7411 --http 10.0.0.1:8411 --yes"),
    site.followStart("rebuild", "r1"),
  ]);
  await site.expectWell();
}

async function startSuccessor(site: Site): Promise<void> {
  await eventually(() => site.shell(`${CLIENT} config | grep 10.0.0.5`), {
    ...WAITING,
    what: "the new address",
  });
  await site.follow("startAgain");
  assertStringIncludes(
    await site.follow("SHOW_STATUS", `${CLIENT} get cash --keyspace ledger`),
    "/r2 --accept-loss ledger",
  );
  await site.follow("acceptLoss");
}

async function loseMachines(site: Site): Promise<void> {
  await site.client(
    "setting ledger.replication 3",
    "keyspace create carts partitioner=consistent-hash replication=1",
    "keyspace drop carts --yes",
  );
  await site.loseDisks("r1");
  await site.shell(`! ${CLIENT} member remove r1 --fewer-copies --yes --timeout 1s`);
  await site.follow("forgetMachine");
  await site.follow(
    "createFromRest",
    `${CLIENT} keyspace create carts partitioner=consistent-hash replication=2`,
  );
  await site.expectWell();

  await site.loseDisks("r3");
  const [replacement] = await site.advised("replaceMachine");
  // The command ends only when the new machine runs, and the ledger has a leader again.
  await Promise.all([site.follow("FORCE", replacement.command), startSuccessor(site)]);
  await site.expectWell();

  await site.loseDisks("r3");
  // The flag acts again only after a start without it.
  await site.start("r2");
  const [removal] = await site.advised("removeMachine");
  const [{ command }] = await site.advised("fewerCopies", removal.command);
  await site.follow("acceptLoss", command);
  await eventually(() => site.shell(command), { ...WAITING, what: command });
  await site.expectWell();

  // Only r2 is left, and its successor never starts.
  await site.shell(`! ${CLIENT} member replace r2 r4 10.0.0.4:7411 --yes --timeout 1s`);
  await site.follow("keepFormer", (await site.advised("removeMachine"))[0].command);
  await site.expectWell();
}

Deno.test(unless(await whyNoNamespaces(), "Each kind of remedy works as it is printed"), async () => {
  await using machine = await LoneMachine.make();
  const site = new Site(machine);
  for (
    const part of [
      install,
      haveWrongFiles,
      stopAllAndRestore,
      meetOtherCluster,
      loseLastCopy,
      removeAndAdd,
      loseMachines,
    ]
  ) {
    await part(site);
  }
  assertEquals([...site.unseen], [], "no test runs these remedies");
});

Deno.test(
  unless(await whyNoNamespaces(), "The remedies of a local cluster go through its supervisor"),
  async () => {
    await using machine = await LoneMachine.make();
    const site = new Site(machine);
    const local = "quartet replica --local --config 'my cluster.toml' --data elsewhere";
    await site.prepare();
    await site.shell(`quartet client init --replicas 2 --stdout > 'my cluster.toml'; ${local} -d`);
    try {
      await site.client("wait up --timeout 1m", "put greeting hello ALL", "put cash 100 --keyspace ledger");
      await site.shell(`${local} stop; rm -r elsewhere/r2`);
      for (const kind of ["startAgain", "acceptLoss"] as const) {
        await site.shell(
          (await site.advised(kind))[0].command,
        );
      }
      await site.expectWell();
    } finally {
      await site.shell(`${local} stop`);
    }
  },
);

Deno.test("Only protocol/remedy.ts makes remedies", () => {
  const source = join(ROOT, "src");
  const makers = readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts") && !name.startsWith("testing"))
    .filter((name) =>
      /\btext:\s+["`][^;]*?,\s+command[:, ]|\bcommand:\s+["`]quartet /.test(
        Deno.readTextFileSync(join(source, name)),
      )
    );
  assertEquals(makers, [join("protocol", "remedy.ts")]);
});
