/** Tests of the pages in `src/manual/`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { sectionsOf } from "../../src/http/pages/markdown.ts";
import { manualPage, manualText, manualTopics } from "../../src/manual/manual.ts";
import { PICTURES } from "../../src/manual/pictures/pictures.ts";
import { runQuartet } from "../harness/processes.ts";

const COLUMNS_MAX = 100;

const names = manualTopics().map(({ name }) => name);

Deno.test("every page in src/manual is a topic, and its heading begins with the topic", () => {
  const files = [...Deno.readDirSync(join(ROOT, "src/manual"))].map(({ name }) => name);
  const pages = files.filter((name) => name.endsWith(".md"));
  assertEquals(names.map((name) => `${name}.md`).sort(), pages.sort());
  for (const { name, title } of manualTopics()) {
    const heading = manualPage(name)!.split("\n")[0]!;
    assertEquals(heading.toLowerCase(), `# ${name.replaceAll("_", " ")}: ${title}`.toLowerCase());
    assertEquals(manualPage(`${name}.md`), manualPage(name));
  }
  assertEquals(manualPage("none"), undefined);
});

Deno.test("text and tables of the manual fit a terminal", () => {
  for (const name of names) {
    const blocks = manualPage(name)!.split(/^```.*$/m);
    const lines = blocks.filter((_, index) => index % 2 === 0).join("").split("\n");
    assertEquals(lines.filter((line) => [...line].length > COLUMNS_MAX), [], name);
  }
});

Deno.test("the manual uses only the Markdown that reads well as text, and that /manual shows", () => {
  for (const name of names) {
    const text = manualPage(name)!.replaceAll(/^```[^]*?^```$/gm, "").replaceAll(/`[^`]+`/g, "");
    assertEquals(text.match(/<http|^ *> /gm), null, name);
    assertEquals(text.match(/[^\n|]\n\|/g), null, `${name}: a table follows text without an empty line`);
  }
});

Deno.test("every link of the manual leads to a page and a heading that the program contains", () => {
  const broken: string[] = [];
  const pages = names.map((name) => manualPage(name)!);
  const ids = new Map(pages.map((page) => [page, sectionsOf(page).map(({ id }) => id)]));
  for (const name of names) {
    const text = manualPage(name)!.replaceAll(/^```[^]*?^```$/gm, "");
    for (const [, link] of text.matchAll(/\]\(((?!https?:)[^)\s]+)\)/g)) {
      if (Object.keys(PICTURES).some((picture) => link === `pictures/${picture}.svg`)) continue;
      // The served manual shows only the label of such a link, which says where the guide is.
      if (link!.startsWith("../GUIDE.md#")) continue;
      const page = manualPage(link!.startsWith("#") ? name : link!);
      const [, heading] = link!.split("#");
      const hasHeading = heading === undefined || ids.get(page!)?.includes(heading);
      if (page === undefined || !hasHeading) broken.push(`${name}: ${link}`);
    }
  }
  assertEquals(broken, []);
});

Deno.test("quartet help takes the target of a link as it is printed", async () => {
  assertEquals((await runQuartet(["help", "protocol.md#errors"])).stdout, manualText("protocol"));
});

Deno.test("quartet help prints the caption of a picture in its place", async () => {
  const captions = [...manualPage("concepts")!.matchAll(/^!\[([^]*?)\]\(pictures/gm)];
  assert(captions.length > 0);
  const { stdout } = await runQuartet(["help", "concepts"]);
  for (const [, caption] of captions) assertStringIncludes(stdout, `\n\n${caption}\n`);
  assertEquals(names.filter((name) => /!\[|\.svg\)/.test(manualText(name)!)), []);
});

Deno.test("the manual starts a replica on the directory of the service only as the service's user", () => {
  const lines = names.flatMap((name) => manualPage(name)!.split("\n"));
  const starts = lines.filter((line) => /quartet replica .*\/var\/lib\/quartet/.test(line));
  assert(starts.length > 0);
  assertEquals(starts.filter((line) => !line.startsWith("runuser -u quartet -- ")), []);
});

Deno.test("quartet help lists the topics, and prints the page of one", async () => {
  const { stdout } = await runQuartet(["help"]);
  for (const { name, title } of manualTopics()) {
    assert(new RegExp(`^  ${name} +${title.replaceAll(".", "\\.")}$`, "m").test(stdout), name);
  }
  assertEquals(await runQuartet(["help", "guarantees"]), {
    code: 0,
    stdout: manualText("guarantees")!,
    stderr: "",
  });
  const client = (await runQuartet(["help", "client"])).stdout;
  assertStringIncludes(client, "--coordinator ID");
  assertStringIncludes(client, manualText("client")!);
  const { code, stderr } = await runQuartet(["help", "guarantee"]);
  assertEquals(code, 64);
  assertStringIncludes(stderr, "did you mean guarantees?");
});

Deno.test("the table of the README lists each page of the manual once", () => {
  const rows = Deno.readTextFileSync(join(ROOT, "README.md")).match(/^\| .*/gm)!;
  const listed = Array.from(rows.join().matchAll(/src\/manual\/(\w+)\.md/g), ([, name]) => name);
  assertEquals(listed.sort(), names.toSorted());
});
