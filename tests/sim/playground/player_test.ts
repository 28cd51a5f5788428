import { assert, assertEquals, assertMatch } from "@std/assert";
import { CHALLENGES } from "../../../src/playground/challenges.ts";
import { requestDiagram } from "../../../src/playground/diagrams.ts";
import { logsDiagram } from "../../../src/playground/mechanisms.ts";
import { Player } from "../../../src/playground/player.ts";
import { screen } from "../../../src/playground/screen.ts";
import type { Markup } from "../../../src/view/pictures/markup.ts";

async function open(link: string): Promise<Player> {
  const player = new Player(
    { prefersStill: false, nowMs: () => 0, setLink: () => {}, keepLink: () => {}, openManual: () => {} },
    link,
  );
  do await player.frame(0); while (player.isSeeking);
  return player;
}

function linkOf(challenge: string, atMs: number, actions: string): string {
  const head = `seed=1&replicas=3&kind=${CHALLENGES[challenge]!.kind}&challenge=${challenge}&at=${atMs}`;
  return [head, ...actions.split(" ")].join("&do=");
}

const NEW_KEY = "0,isolate,r3 0,put,r1,QUORUM,new,red 500,get,r3,ONE,new";
const RESTARTED = "0,kill,r3 100,put,r1,QUORUM,color,red 2500,kill,r3";
const FROZEN = "0,pause,r1 3000,put,r2,LINEARIZABLE,color,red 4000,get,r1,LINEARIZABLE,color";

for (
  const [name, isMet, link] of [
    ["a stale read of a new key", true, linkOf("stale", 700, NEW_KEY)],
    ["a read of a deleted key", false, linkOf("stale", 900, "0,delete,r1,ALL,color 500,get,r3,ONE,color")],
    [
      "a loss under load",
      true,
      linkOf("lose", 1500, "0,load 0,isolate,r1 100,put,r1,ONE,color,red 500,wipe,r1"),
    ],
    [
      "a coordinator that repairs itself",
      true,
      linkOf("read", 5000, `${RESTARTED} 4000,get,r3,QUORUM,color`),
    ],
    ["such a repair at ONE", true, linkOf("read", 5000, `${RESTARTED} 4000,get,r3,ONE,color`)],
    ["a leader that was frozen", true, linkOf("deposed", 5500, `${FROZEN} 4500,pause,r1`)],
    ["a leader that is still frozen", false, linkOf("deposed", 5500, FROZEN)],
  ] as const
) {
  Deno.test(`A challenge ${isMet ? "accepts" : "refuses"} ${name}`, async () => {
    assertEquals((await open(link)).isMet, isMet);
  });
}

Deno.test("A solution in a link counts only if its run solves the challenge", async () => {
  const claims = [linkOf("stale", 700, NEW_KEY), linkOf("lose", 700, NEW_KEY), "junk"];
  const { solved, notice } = await open(["", ...claims].join("&solved="));
  assertEquals([solved.has("stale"), solved.count], [true, 1]);
  assertMatch(notice, /does not count/);
});

Deno.test("The page says so if a false solution's challenge was solved by an earlier link", async () => {
  const player = await open(`&solved=${linkOf("stale", 700, NEW_KEY)}`);
  player.open(`&solved=${linkOf("stale", 100, "0,isolate,r3")}`);
  do await player.frame(0); while (player.isSeeking);
  assertMatch(player.notice, /does not count.*earlier in this tab/);
});

Deno.test("A link opens stopped at its time, and with the actions that follow its choices", async () => {
  const player = await open(`${linkOf("stale", 700, NEW_KEY)}&chosen=r2,ONE,4,play&do=600,isolate,r1`);
  assertEquals([player.through, player.isPlaying, player.run.plan.actions.length], ["r2", false, 4]);
});

for (
  const [name, actions, truth, falsehood] of [
    [
      "two wiped disks",
      "0,wipe,r1 0,wipe,r2 1500,get,r1,LINEARIZABLE,color",
      /r1 and r2 lost their votes/,
      /3 are live|replica well|verdict good/,
    ],
    ["three wiped disks", "0,wipe,r1 0,wipe,r2 0,wipe,r3", /All disks were wiped/, /simulator objects/],
    ["the entry of a client", "100,put,r1,LINEARIZABLE,color,red", /“client” registers/, /undefined/],
    ["a pre-vote", "0,isolate,r3", /r3, pre-vote/, /r3,? candidate|entry tint1/],
  ] as const
) {
  Deno.test(`The page explains ${name}`, async () => {
    const page = JSON.stringify(screen(await open(linkOf("deposed", 4000, actions))));
    assertMatch(page, truth);
    assertEquals(falsehood.exec(page)?.[0], undefined);
  });
}

Deno.test("A lost message is crossed out next to the line of its recipient", async () => {
  for (const [through, lost] of [["r3", "r1"], ["r2", "r1"], ["r1", "r3"]]) {
    const { run } = await open(linkOf("stale", 600, `0,isolate,${lost} 0,put,${through},ONE,color,red`));
    const diagram = JSON.stringify(requestDiagram(run.asked.at(-1)!, run));
    const yOf = (text: string): number =>
      Number(new RegExp(`"y":"?([\\d.]+)[^{]*"${text}"`).exec(diagram)![1]);
    const nearest = ["r1", "r2", "r3"].toSorted((a, b) =>
      Math.abs(yOf(a) - yOf("×")) - Math.abs(yOf(b) - yOf("×"))
    );
    assertEquals(nearest[0], lost);
  }
});

Deno.test("The timer of an isolated follower runs out, and then it has only its own pre-vote", async () => {
  const { run } = await open(linkOf("deposed", 200, "0,isolate,r3"));
  const before = run.replica("r3").election("main")!.timerPart!;
  await run.step();
  assert(run.replica("r3").election("main")!.timerPart! < before);
  while (run.nowMs < 2500) await run.step();
  assertEquals(run.replica("r3").election("main")!.answers, [undefined, undefined, true]);
  assertEquals(run.replica("r1").election("main"), { timerPart: undefined, vote: "r1", answers: [] });
});

/** The texts of a page or a picture, in order. */
function textsOf(markup: Markup | string): string[] {
  return typeof markup === "string" ? [markup].filter(Boolean) : markup.children.flatMap(textsOf);
}

function partsOf(markup: Markup | string, className: string): Markup[] {
  if (typeof markup === "string") return [];
  const isMatch = String(markup.attributes.class).split(" ").includes(className);
  return isMatch ? [markup] : markup.children.flatMap((child) => partsOf(child, className));
}

Deno.test("A version from before the start of the run has no negative time", async () => {
  const slowClock = "0,clock,r1,-60 100,put,r1,ALL,k,red";
  for (const link of [linkOf("stale", 10, "0,heal"), linkOf("siblings", 500, slowClock)]) {
    const text = screen(await open(link)).flatMap(textsOf).join("");
    assertEquals(/-\d+\.\d+ s/.exec(text)?.[0], undefined);
    assertMatch(text, /r1 \d+\.\d\d s before the start/);
  }
});

Deno.test("The first entries of Raft's logs say what they are", async () => {
  const { run } = await open(linkOf("deposed", 10, "0,heal"));
  const log = ["t0 group group r1 r2 r3", "t1 leader leader r1", 't1 blue put "color" "blue"'];
  const labels = partsOf(logsDiagram(run), "entry").map((entry) => textsOf(entry).join(" "));
  assertEquals(labels, [...log, ...log, ...log]);
});

Deno.test("Every entry of a log has a label, also after a wipe and under load", async () => {
  for (
    const actions of ["0,put,r1,LINEARIZABLE,k,red 300,wipe,r3", "0,wipe,r1 0,wipe,r2 0,wipe,r3", "0,load"]
  ) {
    const { run } = await open(linkOf("deposed", 10, actions));
    while (run.nowMs < 2500) {
      await run.step();
      const blank = partsOf(logsDiagram(run), "entry").filter((entry) => textsOf(entry).length === 0);
      assertEquals(blank.length, 0, `${actions}, at ${run.nowMs} ms`);
    }
  }
});

Deno.test("A link opens with the key of its last request", async () => {
  assertEquals(
    (await open(linkOf("stale", 400, "0,put,r1,ALL,a,red 200,get,r1,ONE,b 900,get,r1,ONE,c"))).key,
    "b",
  );
});

Deno.test("The diagram of a request keeps the copies that it left, although a later put replaces them", async () => {
  const { run } = await open(
    linkOf("back", 900, "0,isolate,r3 0,put,r1,TWO,color,red 200,put,r1,TWO,color,teal"),
  );
  const lanes = textsOf(requestDiagram(run.asked.at(-2)!, run)).join(" ");
  assertMatch(lanes, /r1 blue red r2 blue red r3 blue blue/);
});
