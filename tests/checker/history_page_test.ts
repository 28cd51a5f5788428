/** Checks every example of `src/manual/histories.md` and `testdata/histories.txt`. @module */
import { assert, assertEquals } from "@std/assert";
import { parseHistory } from "../../src/checker/history/parser.ts";
import { MODELS, parseModel } from "../../src/checker/judge.ts";
import { judge } from "../harness/judge_text.ts";
import { encodeHistory } from "../../scripts/sim/encode_history.ts";

const page = await Deno.readTextFile(new URL("../../src/manual/histories.md", import.meta.url));
/** More histories, with the same marks. */
const more = await Deno.readTextFile(new URL("testdata/histories.txt", import.meta.url));
const blocks = [...`${page}\n${more}`.matchAll(/^```ndjson (\w+) (\w+)\n([^]*?)^```$/gm)].map((
  [, verdict, model, text],
) => ({
  verdict: verdict!,
  model: model!,
  text: text!,
}));

Deno.test("Every example history is valid, and unchanged after encoding", () => {
  for (const { text } of blocks) {
    const parsed = parseHistory(text);
    assert(parsed.ok, JSON.stringify(parsed));
    assertEquals(parseHistory(encodeHistory(parsed.value)), parsed);
  }
});

Deno.test("Every example history gets the verdict above it", () => {
  for (const { verdict, model, text } of blocks) {
    const known = parseModel(model);
    assert(known, model);
    const found = judge(text, known);
    assertEquals(found.outcome, verdict, `${found.sentence}\n${text}`);
  }
});

Deno.test("The page names every model", () => {
  for (const model of MODELS) assert(page.includes(`- \`${model}\`: `), model);
});

Deno.test("Every type of line and every field has an example, and every block is checked", () => {
  assertEquals(blocks.length, `${page}\n${more}`.match(/^```./gm)?.length);
  const shown = blocks.map(({ text }) => text).join("\n");
  const types = page.match(/^### Types of lines\n\n[^]*?\n\n/m)![0];
  const named = [...types.matchAll(/`(\w+)`/g)].map(([, name]) => name!);
  assert(named.length > 30);
  for (const name of new Set(named)) {
    assert(shown.includes(`"${name}"`), `no example has ${name}`);
  }
});
