/** Checks that the promises which excuse a judge still stand in the manual. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";

/** The pages, by the letters with which `EXEMPTIONS.md` quotes them. */
const PAGES = {
  G: "guarantees",
  M: "monitoring",
  R: "reconfiguration",
  T: "troubleshooting",
  B: "backup",
  C: "configuration",
};

/** The words of a page as a reader sees them: on one line, without links and bold type. */
function wordsOf(page: string): string {
  const text = Deno.readTextFileSync(join(ROOT, `src/manual/${page}.md`));
  return text.replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1").replaceAll("**", "").replaceAll(/\s+/g, " ");
}

Deno.test("Each quotation in EXEMPTIONS.md stands in its page of the manual", () => {
  const exemptions = Deno.readTextFileSync(join(ROOT, "tests/EXEMPTIONS.md"));
  const missing: string[] = [];
  for (const [letter, page] of Object.entries(PAGES)) {
    const lists = exemptions.matchAll(new RegExp(`\\b${letter}: ((?:"[^"]+"(?:, )?)+)`, "g"));
    const quotations = [...lists].flatMap(([, list]) => list!.match(/(?<=(?:^|, )")[^"]+/g)!);
    assert(quotations.length > 0, `no quotation from ${page} was found`);
    const words = wordsOf(page);
    missing.push(...quotations.filter((each) => !words.includes(each)).map((each) => `${page}: ${each}`));
  }
  assertEquals(missing, []);
});
