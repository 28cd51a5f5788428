/** Which drawing of the playground each picture of the manual shows, and the words around it. @module */
import { assert } from "../../src/base/assert.ts";
import { PICTURES } from "../../src/manual/pictures/pictures.ts";
import { requestDiagram, violationDiagram } from "../../src/playground/diagrams.ts";
import { logsDiagram } from "../../src/playground/mechanisms.ts";
import { parseLink } from "../../src/playground/plan.ts";
import { KEYSPACE, Run } from "../../src/playground/run.ts";
import type { Figure } from "./svg_file.ts";
import { ringWalk } from "./ring_walk.ts";

/** Plays the link of a picture up to its moment. */
export async function playPicture(name: string): Promise<Run> {
  const parsed = parseLink(PICTURES[name]?.playground ?? "", []);
  assert(parsed.ok, `the picture ${name} has no link that the playground can read`);
  const run = await Run.start(parsed.value.plan);
  while (run.nowMs < parsed.value.atMs) await run.step();
  return run;
}

export const FIGURES: Readonly<Record<string, (run: Run) => Figure>> = {
  put_quorum: (run) => ({
    title: "A put at QUORUM, while r3 is cut off",
    drawing: requestDiagram(run.asked.at(-1)!, run),
    notes: ["Dashed arrows are answers. × is a lost message."],
  }),
  get_quorum: (run) => ({
    title: "A get at QUORUM repairs the copy of r3",
    drawing: requestDiagram(run.asked.at(-1)!, run),
    notes: ["Dashed arrows are answers."],
  }),
  not_linearizable: (run) => ({
    title: "Two gets of x at QUORUM: new, and then old",
    drawing: violationDiagram(run.verdicts.look("x").violation!.operations),
    notes: ["Each bar is a request, from its start to its answer.", "On the left is its coordinator."],
  }),
  ring: (run) => ({
    title: "The key cart on a ring of four replicas",
    drawing: ringWalk(run.sim.placedIn(KEYSPACE), ["r1", "r2", "r3", "r4"], "cart"),
    notes: [
      "The dots are the virtual nodes next to cart, spread out evenly.",
      "The large ones get its copies.",
    ],
  }),
  raft_put: (run) => ({
    title: "A put through the follower r2; r1 is the leader",
    drawing: requestDiagram(run.asked.at(-1)!, run),
    notes: ["Dashed arrows are answers. Pale ones are repeats on a slow link."],
  }),
  raft_logs: (run) => ({
    title: "The logs of three replicas, while r3 is cut off",
    drawing: logsDiagram(run),
    notes: [
      "An entry has its term, such as t1, and the value that it writes.",
      "The first two name the members and the leader.",
      "The entries to the left of a bar are committed.",
    ],
  }),
};
