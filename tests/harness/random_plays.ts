/** Random plays of the playground. Drawing reads the replicas, which must not change what they do. @module */
import { assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import {
  type Action,
  CLOCKS_S,
  encodeLink,
  type Kind,
  levelsOf,
  type Plan,
} from "../../src/playground/plan.ts";
import { Player } from "../../src/playground/player.ts";
import { FIRST_KEY, Run, STEP_MS } from "../../src/playground/run.ts";
import { screen } from "../../src/playground/screen.ts";

const IDS = ["r1", "r2", "r3"];
const BROWSER = {
  prefersStill: false,
  nowMs: () => 0,
  setLink: () => {},
  keepLink: () => {},
  openManual: () => {},
};

/** Every action once, in a random order. Then the cluster heals, and each replica is read. */
function randomPlan(seed: number, kind: Kind): Plan {
  const random = Random.of(seed, kind);
  const id = (): string => random.pick(IDS);
  const levels = levelsOf(kind);
  const all: Record<Action[0], Action> = {
    put: ["put", id(), random.pick(levels), FIRST_KEY, "red"],
    get: ["get", id(), random.pick(levels), FIRST_KEY],
    delete: ["delete", id(), random.pick(levels), random.pick([FIRST_KEY, "k1"])],
    cut: ["cut", "r1", random.pick(IDS.slice(1))],
    clock: ["clock", id(), String(random.pick(CLOCKS_S))],
    isolate: ["isolate", id()],
    kill: ["kill", id()],
    pause: ["pause", id()],
    wipe: ["wipe", id()],
    slow: ["slow", id()],
    heal: ["heal"],
    load: ["load"],
    add: ["add"],
  };
  const actions: Plan["actions"] = [];
  let atMs = kind === "strong" ? 2000 : 0;
  for (const action of random.shuffle(Object.values(all))) {
    actions.push({ atMs, action });
    atMs += 10 * random.below(20);
  }
  actions.push({ atMs, action: ["load"] }, { atMs, action: ["heal"] });
  // Raft needs time for an election and a snapshot.
  atMs += kind === "strong" ? 5000 : 1000;
  for (const each of IDS) actions.push({ atMs, action: ["get", each, "ONE", FIRST_KEY] });
  return { seed, replicas: 3, kind, challenge: "", actions };
}

function endOf({ sim: { world }, asked }: Run): object {
  return {
    trace: world.traceHash,
    complaints: world.complaints,
    values: asked.map(({ operation }) => operation.value),
  };
}

/** Makes each sync outlast a step, so that a frame falls into every write. */
function slowDisks({ members }: Run): void {
  for (const { disk } of members) disk.syncMs = { first: STEP_MS, last: 2 * STEP_MS };
}

/** Checks that a random play ends equally, drawn or not. */
export async function checkPlay(seed: number, kind: Kind): Promise<void> {
  const plan = randomPlan(seed, kind);
  const endMs = plan.actions.at(-1)!.atMs + 200;
  const player = new Player(BROWSER, encodeLink(plan, 0));
  do {
    await player.frame(STEP_MS / player.speed);
    slowDisks(player.run);
    // The whole page takes long to draw, so most frames only read its values.
    for (const { id } of player.run.members) player.run.versionsOn(id, FIRST_KEY);
    if (player.run.nowMs % 200 === 0) screen(player);
  } while (player.run.nowMs < endMs);
  const unseen = await Run.start(plan);
  // A run also reads values for its own records.
  unseen.versionsOn = () => [];
  while (unseen.nowMs < player.run.nowMs) {
    await unseen.step();
    slowDisks(unseen);
  }
  assertEquals(endOf(player.run), endOf(unseen), encodeLink(plan, endMs));
}
