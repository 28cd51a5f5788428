import { assertEquals } from "@std/assert";
import { ok } from "../../src/base/failure.ts";
import { encodeLink, parseLink, type Plan } from "../../src/playground/plan.ts";

const PLAN: Plan = {
  seed: 7,
  replicas: 5,
  kind: "ring",
  challenge: "",
  actions: [{ atMs: 10, action: ["add"] }, { atMs: 20, action: ["put", "r6", "ONE", "a,b&do=", "%😀#"] }],
};

Deno.test("A link holds a plan, with any text in keys and values", () => {
  assertEquals(parseLink(encodeLink(PLAN, 30), []), ok({ plan: PLAN, atMs: 30 }));
});

Deno.test("A link with anything that the page cannot do is refused", () => {
  const link = encodeLink(PLAN, 30);
  const actions = [
    "30,add",
    "10,heal",
    "30,kill,r7",
    "30,cut,r1,r1",
    "30,get,r1,LINEARIZABLE,k",
    "30,get,r1,ONE,%",
    "30,clock,r1,1e99",
    "1e9,heal",
    "30,heal,r1",
    "",
  ];
  const heads = [
    ["ring", "constructor"],
    ["challenge=", "challenge=toString"],
    ["at=30", "at=99999999"],
    ["=5", "=9"],
  ] as const;
  const wrong = [
    ...actions.map((action) => `${link}&do=${action}`),
    ...heads.map(([a, b]) => link.replace(a, b)),
    link + "&do=30,heal".repeat(500),
  ];
  assertEquals(wrong.filter((each) => parseLink(each, []).ok), []);
});
