/** Tests of voters that restart: `src/cli/replica/agreed_configuration.ts`. @module */
import { AgreedConfiguration } from "../../../src/cli/replica/agreed_configuration.ts";
import type { Agreed } from "../../../src/config/agreed.ts";
import type { ClusterConfig } from "../../../src/config/cluster.ts";
import {
  type Answer,
  answerTo,
  propose,
  type Question,
  type VoterState,
} from "../../../src/consensus/register.ts";
import type { Replaceable } from "../../../src/host/process.ts";
import { configOf } from "../../harness/replica_stage.ts";
import { configOf as localConfigOf, FakeReplica, freePorts } from "../../transport/fake_replica.ts";
import { assert, assertEquals } from "@std/assert";

const content = (hints: number) =>
  configOf({ memberCount: 3, settings: { hints_per_second: hints } }).content;

/** r1 with this directory and cluster file. The other members are a server of this test that answers nothing. */
async function r1(dataDirectory: string, hints = 5000): Promise<AgreedConfiguration> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  void (async () => {
    for await (const connection of listener) connection.close();
  })().catch(() => {});
  const { port } = listener.addr as Deno.NetAddr;
  const config = configOf({ memberCount: 3, settings: { hints_per_second: hints } });
  const members = config.members.map((member) => ({ ...member, host: "127.0.0.1", port }));
  const opened = await AgreedConfiguration.open({
    id: "r1",
    dataDirectory,
    config: { ...config, members } as ClusterConfig,
  }, {
    path: "cluster.toml",
    isRebuilt: false,
    onWait: () => {},
    log: () => undefined,
  });
  assert(opened.ok);
  const alone = { alivePeers: () => [], isCutFrom: () => false, isFirst: () => undefined };
  opened.value.begin(alone as unknown as Replaceable);
  return opened.value;
}

/** Proposes the first change to r1 and to another voter. The third one is down. Returns what is chosen. */
async function change(
  hints: number,
  by: string,
  voter: AgreedConfiguration,
  other: VoterState<Agreed>,
): Promise<number | string> {
  const outcome = await propose<Agreed>({
    chosen: { number: 0, value: { content: content(5000) } },
    value: { content: content(hints) },
    ballot: { round: 1, by },
    voters: ["r1", "r2", "r3"],
    stayingIn: () => ["r1", "r2", "r3"],
    ask: async (id, question) => {
      // The messages about the result are lost, so only the proposer knows it.
      if (question.kind === "learn" && id !== by) return undefined;
      if (id === by) {
        const { state, answer } = answerTo(other, question);
        other = state;
        return answer;
      }
      if (id !== "r1") return undefined;
      const reply = await voter.answer({ op: "vote", question: { ...question }, from: by });
      assert(reply.ok && reply.value.kind === "voted");
      return reply.value.answer as unknown as Answer<Agreed>;
    },
  });
  return outcome.kind === "chosen"
    ? (outcome.chosen.value.content.settings as { hints_per_second: number }).hints_per_second
    : outcome.kind;
}

const NEW = (): VoterState<Agreed> => ({ chosen: { number: 0, value: { content: content(5000) } } });

const LEAKS = { sanitizeOps: false, sanitizeResources: false };

Deno.test("H17: a wiped voter still abstains after another restart", LEAKS, async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "hunt-vote-" });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  assertEquals(await change(7, "r2", await r1(dataDirectory), NEW()), 7);
  await Deno.remove(dataDirectory, { recursive: true });
  assertEquals(await change(9, "r3", await r1(dataDirectory), NEW()), "no majority");
  // The store of r1 creates its files. Then the process is killed, and started again.
  await Deno.mkdir(dataDirectory, { recursive: true });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  assertEquals(await change(9, "r3", await r1(dataDirectory), NEW()), "no majority");
});

Deno.test("H17: a voter keeps its vote when it restarts with an edited cluster file", LEAKS, async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "hunt-vote-" });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  assertEquals(await change(7, "r2", await r1(dataDirectory), NEW()), 7);
  assertEquals(await change(9, "r3", await r1(dataDirectory, 8), NEW()), 7);
});

Deno.test("H17: a voter keeps its vote when its edited cluster file does not contain it", LEAKS, async () => {
  const dataDirectory = await Deno.makeTempDir({ prefix: "hunt-vote-" });
  await Deno.writeTextFile(`${dataDirectory}/notes`, "");
  const file = localConfigOf({ ports: freePorts("r1", "r2") });
  const { content } = file;
  const chosen = { number: 1, value: { content } };
  await using r2 = new FakeReplica(file, "r2");
  r2.answer = (id) => {
    const config = { replica: "r2", number: 1, running: 1, content };
    r2.transport.reply(id, { ok: true, value: { kind: "config", config } });
    queueMicrotask(() => r2.transport.flush());
  };
  const start = async (config: ClusterConfig): Promise<AgreedConfiguration> => {
    const options = { path: "cluster.toml", isRebuilt: false, onWait: () => {}, log: () => undefined };
    const opened = await AgreedConfiguration.open({ id: "r1", dataDirectory, config }, options);
    assert(opened.ok);
    return opened.value;
  };
  const ask = async (voter: AgreedConfiguration, question: Question<Agreed>): Promise<unknown> => {
    const reply = await voter.answer({ op: "vote", question: { ...question }, from: "r2" });
    assert(reply.ok && reply.value.kind === "voted");
    return reply.value.answer.accepted;
  };
  const voter = await start(file);
  await ask(voter, { kind: "learn", chosen });
  const accepted = { ballot: { round: 1, by: "r2" }, value: { content } };
  await ask(voter, { kind: "accept", number: 2, ...accepted });
  const without = await start({
    ...file,
    members: file.members.slice(1),
    content: { ...content, replica: (content.replica as unknown[]).slice(1) },
  });
  const ballot = { round: 2, by: "r2" };
  assertEquals(await ask(without, { kind: "prepare", number: 2, ballot }), accepted);
});
