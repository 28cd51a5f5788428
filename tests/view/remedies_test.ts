/** Tests of `src/view/remedies.ts`: which replicas are told to give up their data. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { usualCommand } from "../../src/cli/replica/start_line.ts";
import { typedRemedy } from "../../src/cli/text/remedy_text.ts";
import { startAgain } from "../../src/protocol/remedy.ts";
import { disagreements } from "../../src/view/disagreement.ts";
import { healthOf } from "../../src/view/health.ts";
import type { Status } from "../../src/protocol/status.ts";
import { forksAmong, remediesOf, straysAmong } from "../../src/view/remedies.ts";
import { ReplicaStage } from "../harness/replica_stage.ts";

function statusOf(id: string, memberCount: number, fields: Partial<Status> = {}): Status {
  return { ...ReplicaStage.whole({ id, memberCount }).status(), ...fields };
}

Deno.test("A listed replica that reports no identity yet is no stray", () => {
  const known = { identity: "a", configuration: { number: 5, hash: "x" } };
  assertEquals(straysAmong([statusOf("r1", 2, known), statusOf("r2", 2, { directory: undefined })]), []);
});

Deno.test("Of two clusters of one replica each, the one that was founded with both is right", () => {
  const invited = { warnings: [{ name: "second_cluster", text: "" }] };
  assertEquals(straysAmong([statusOf("r1", 2, { identity: "a" }), statusOf("r2", 2, invited)]), ["r1"]);
  assertEquals(straysAmong([statusOf("r1", 1, invited), statusOf("r2", 2, { identity: "a" })]), ["r1"]);
});

Deno.test("While a member is silent, the rebuild of a stray with a new directory is the last remedy", () => {
  const stray = statusOf("r3", 4, { identity: "forced", directory: "new", recovering: true });
  const remedies = remediesOf(["r1", "r2", "r3", "r4"], [statusOf("r1", 4), statusOf("r2", 4), stray]);
  assertEquals(remedies[0]!.on, ["r4"]);
  assertMatch(remedies.at(-1)!.command, /--id r3 .*--rebuild$/);
});

Deno.test("While a member is silent, no replica is rebuilt that may only be ahead, or have another file", () => {
  const ahead = statusOf("r3", 4, { identity: "first change", directory: "complete" });
  const otherFile = statusOf("r3", 4, { digest: { members: "r3" }, directory: "new", recovering: true });
  for (const stray of [ahead, otherFile]) {
    const statuses = [statusOf("r1", 4), statusOf("r2", 4), stray];
    assertEquals(straysAmong(statuses), ["r3"]);
    const remedies = remediesOf(["r1", "r2", "r3", "r4"], statuses);
    assertEquals(remedies.filter(({ command }) => command.includes("--rebuild")), []);
  }
});

/** The causes and commands that name `--rebuild`. */
function rebuildAdvice(asked: readonly string[], statuses: readonly Status[]): string[] {
  const { causes, remedies = [] } = healthOf(asked, statuses);
  const advice = [...causes.map(({ remedy = "" }) => remedy), ...remedies.map(({ command }) => command)];
  return advice.filter((each) => each.includes("--rebuild"));
}

Deno.test("A replica that has missed the first change makes no stray of another while a member is silent", () => {
  const { causes } = healthOf(["r1", "r2", "r3"], [statusOf("r1", 3, { identity: "a" }), statusOf("r3", 3)]);
  assertEquals(causes.map(({ kind }) => kind), ["down"]);
});

Deno.test("While a member is silent, status picks no side among clusters or configurations", () => {
  const differences: Record<string, (side: string) => Partial<Status>> = {
    stray: (side) => ({ identity: side }),
    fork: (side) => ({ identity: "a", configuration: { number: 2, hash: side } }),
  };
  for (const [kind, fieldsOf] of Object.entries(differences)) {
    const all = ["r1", "r2", "r3", "r4"].map((id) => statusOf(id, 4, fieldsOf(id === "r3" ? "b" : "a")));
    const ids = all.map(({ id }) => id);
    assertEquals(rebuildAdvice(ids, all).length, 2, "with all answers, the cause and a remedy name it");
    const answered = all.slice(0, 3).map((status) => ({
      ...status,
      peers: status.peers.map((peer) => ({ ...peer, alive: peer.id !== "r4" })),
    }));
    // The client's cluster file need not list the silent member.
    for (const asked of [ids, ids.slice(0, 3)]) {
      assertEquals(rebuildAdvice(asked, answered), []);
      const { causes: [cause], remedies } = healthOf(asked, answered);
      assertEquals([cause!.kind, cause!.replicas], [kind, ["r1", "r2", "r3"]]);
      assertMatch(cause!.remedy!, /^first start r4/);
      assertEquals(remedies![0]!.on, ["r4"]);
    }
  }
});

Deno.test("Of two configurations on as many replicas, the one that was started last is the fork", () => {
  const side = (id: string, uptime_ms: number): Status =>
    statusOf(id, 2, { identity: "a", configuration: { number: 2, hash: id }, uptime_ms });
  assertEquals(forksAmong([side("r1", 1000), side("r2", 9000)]).map(({ id }) => id), ["r1"]);
});

Deno.test("Split groups and forks are the first causes, also on a replica that a fault cuts off", () => {
  const statuses = ["r1", "r2", "r3"].map((id) => {
    const side = id === "r3" ? "b" : "a";
    const group = { keyspace: "ledger", group: side, role: "follower", term: 1, last: 1, members: [] };
    const cut = { kind: "cut", way: "both", peers: ["r1", "r2"], left_ms: 9000 };
    return statusOf(id, 4, {
      identity: "a",
      configuration: { number: 2, hash: side },
      groups: [group],
      faults: id === "r3" ? [cut] : [],
    } as unknown as Partial<Status>);
  });
  const { state, causes } = healthOf(["r1", "r2", "r3", "r4"], statuses);
  assertEquals([state, ...causes.map(({ kind }) => kind)], ["failing", "split", "fork", "down", "injected"]);
  for (const { remedy } of causes.slice(0, 2)) assertMatch(remedy!, /^first start r4/);
});

Deno.test("A new directory that waits for a member that the client does not know may have a wrong file", () => {
  const r1 = new ReplicaStage({ memberCount: 2 });
  r1.tick();
  assertEquals(remediesOf(["r1"], [r1.status()]).map(({ command, on }) => `${on}: ${command}`), [
    "r2: quartet replica --config FILE --id r2 --data DIR",
    "r2: quartet client config > agreed.toml",
    "r1: quartet client config > agreed.toml",
  ]);
});

Deno.test("The start of a member that is down needs the secrets that its peers have from their environment", () => {
  const [path, quoted] = Deno.build.os === "windows"
    ? ["C:\\run\\a secret", '"C:\\run\\a secret"']
    : ["/run/a secret", "'/run/a secret'"];
  const secrets = [
    [{ QUARTET_SECRET: "0123456789abcdef" }, 'QUARTET_SECRET="${QUARTET_SECRET:?}" '],
    [
      { QUARTET_SECRET_FILE: path, QUARTET_OLD_SECRET: "0123456789abcdef" },
      `QUARTET_SECRET_FILE=${quoted} QUARTET_OLD_SECRET="\${QUARTET_OLD_SECRET:?}" `,
    ],
    [{}, ""],
  ] as const;
  for (const [variables, words] of secrets) {
    for (const file of [true, false]) {
      const environment = new Map(
        Object.entries({ ...variables, ...!file && { VIEW: "a:1,b:1", IPPORT: "a:1" } }),
      );
      const command = usualCommand(new Map(), environment, { path: "/c.toml", dataDirectory: "/r1" });
      const [first] = remediesOf(["r1", "r2"], [statusOf("r1", 2, { start: { command, file, http: true } })]);
      const start = file
        ? "quartet replica --config FILE --id r2 --data DIR"
        : "VIEW=MEMBERS IPPORT=ADDRESS K=COPIES quartet replica --data DIR";
      assertEquals(first!.command, words + start);
    }
  }
});

Deno.test("If no replica is up, their starts need the secret that the client has from its environment", () => {
  const secrets = "QUARTET_SECRET_FILE=/secret ";
  const commands = [undefined, { words: "", ids: ["r1"], hasSupervisor: false }].map((local) =>
    typedRemedy(startAgain("r1"), { flags: new Map(), local, secrets }, { isAnyUp: false }).command
  );
  assertEquals(commands, [
    `${secrets}quartet replica --config FILE --id r1 --data DIR`,
    `${secrets}quartet replica --local start`,
  ]);
});

Deno.test("Members that reject each other are told to change what they were started with", () => {
  for (const [file, advice] of [[true, /same cluster file on all/], [false, /same VIEW and K$/]] as const) {
    const start = { command: "", file, http: true };
    const statuses = ["r1", "r2"].map((id) => statusOf(id, 2, { start, digest: { members: id } }));
    assertMatch(disagreements(statuses)[0]!, advice);
  }
});
