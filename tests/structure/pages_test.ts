/** Checks the links, settings and paths in the Markdown pages. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { dirname, join, relative } from "@std/path";
import { parseHazards } from "../../scripts/report/hazard.ts";
import { ROOT } from "../../scripts/repository.ts";
import { QUARTET_VERSION } from "../../src/base/quartet_version.ts";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import { manualTopics } from "../../src/manual/manual.ts";

const PAGES = [
  "README.md",
  ".github/CONTRIBUTING.md",
  ".github/SECURITY.md",
  "src/README.md",
  "src/GUIDE.md",
  "src/DESIGN.md",
  "src/replica/README.md",
  "src/replica/directory/README.md",
  "src/transport/PROTOCOL.md",
  "src/TERMS.md",
  "tests/README.md",
  "tests/EXEMPTIONS.md",
  "scripts/README.md",
  "scripts/bench/README.md",
  ...manualPaths(),
];

const document = (settings: Record<string, unknown>): unknown => ({
  cluster: "lab",
  replica: [{ id: "r1", address: "127.0.0.1:7411" }],
  keyspace: { main: {} },
  settings,
});

function manualPaths(): string[] {
  return manualTopics().map(({ name }) => `src/manual/${name}.md`);
}

async function pageOf(path: string): Promise<string> {
  return await Deno.readTextFile(join(ROOT, path));
}

/** Cells of the table rows whose first cell matches, without back quotes. */
function rowsOf(page: string, first: RegExp): string[][] {
  return page.split("\n").filter((line) => line.startsWith("| "))
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()))
    .filter((cells) => first.test(cells[0]!));
}

Deno.test("Every relative link of a page leads to a file", async () => {
  for (const path of PAGES) {
    const links = [...(await pageOf(path)).matchAll(/\]\(([^)#\s]+)\)/g)].map((match) => match[1]!);
    for (const link of links.filter((link) => !link.includes("://"))) {
      const target = join(ROOT, dirname(path), link);
      const isFile = await Deno.stat(target).then((found) => found.isFile, () => false);
      assert(isFile, `${path} links to ${link}, and there is no ${relative(ROOT, target)}`);
    }
  }
});

Deno.test("Every link to a chapter of the guide leads to a heading", async () => {
  const guide = await pageOf("src/GUIDE.md");
  const ids = Array.from(
    guide.matchAll(/^## (.*)/gm),
    ([, title]) => title!.toLowerCase().replaceAll(" ", "-"),
  );
  const pages = [guide.replaceAll("](#", "](GUIDE.md#"), ...await Promise.all(PAGES.map(pageOf))];
  for (const [link, id] of pages.join("").matchAll(/GUIDE\.md#([^)]*)/g)) assert(ids.includes(id!), link);
});

Deno.test("The map, the design and the terms name files only in links", async () => {
  for (const path of ["src/README.md", "src/DESIGN.md", "src/TERMS.md"]) {
    assertEquals((await pageOf(path)).match(/`[\w/.]+\.ts`/g), null, path);
  }
});

Deno.test("The settings in the manual have the defaults and ranges that the code has", async () => {
  const config = parseClusterConfig(document({}));
  assert(config.ok);
  const names = Object.keys(config.value.settings).filter((name) => name !== "tls");
  const rows = rowsOf(await pageOf("src/manual/configuration.md"), /^`[a-z_]+`$/)
    .filter(([, , range]) => /^\d+–\d+$/.test(range!));
  const camelCase = (name: string): string =>
    name.replaceAll(/_([a-z])/g, (_, letter) => letter.toUpperCase());
  assertEquals(rows.map(([name]) => camelCase(name!.slice(1, -1))).sort(), names.sort());
  for (const [quoted, fallback, range] of rows) {
    const name = quoted!.slice(1, -1);
    const value = config.value.settings[camelCase(name) as keyof typeof config.value.settings];
    assertEquals(fallback, String(value), name);
    const refused = parseClusterConfig(document({ [name]: -1 }));
    assert(!refused.ok);
    const [first, last] = range!.split("–");
    assertMatch(
      refused.failure[0]!.message,
      new RegExp(`: an integer from ${first} to ${last}$`),
      `the manual has ${range} for ${name}`,
    );
  }
});

Deno.test("src/README.md has a row for every folder of src", async () => {
  const page = await pageOf("src/README.md");
  const folders = [...Deno.readDirSync(join(ROOT, "src"))].filter((entry) => entry.isDirectory);
  for (const { name } of folders) assertMatch(page, new RegExp(`^\\| \`${name}/\` \\| `, "m"), name);
});

Deno.test("scripts/README.md names every file and folder of scripts, and every file of scripts/lab", async () => {
  const page = await pageOf("scripts/README.md");
  const namesIn = (folder: string): string[] =>
    Array.from(
      Deno.readDirSync(join(ROOT, folder)),
      ({ name, isDirectory }) => isDirectory ? `${name}/` : name,
    );
  const names = [...namesIn("scripts"), ...namesIn("scripts/lab")].filter((name) => name !== "README.md");
  assertEquals(names.filter((name) => !name.startsWith(".") && !page.includes(`\`${name}\``)), []);
});

Deno.test("The table of hazards has exactly the numbers that tests carry in their names", async () => {
  const carried = new Set<string>();
  for await (const path of filesIn(join(ROOT, "tests"))) {
    if (!path.endsWith("_test.ts") || path.includes("/tests/scripts/")) continue;
    for (const [number] of Deno.readTextFileSync(path).matchAll(/\bH\d+(?=[:,)])/g)) carried.add(number);
  }
  assertEquals(parseHazards(await pageOf("src/README.md")).sort(), [...carried].sort());
});

/** The paths of all files in a folder and its subfolders, with `/`. */
async function* filesIn(folder: string): AsyncGenerator<string> {
  for await (const { name, isDirectory } of Deno.readDir(folder)) {
    if (isDirectory) yield* filesIn(join(folder, name));
    else yield join(folder, name).replaceAll("\\", "/");
  }
}

Deno.test("The pages install Deno before deno install, whose command needs it, and the package from a file", async () => {
  assertMatch(await pageOf("src/manual/install.md"), /npm install -g deno@[^#]*deno install -g/);
  for (const path of ["README.md", "scripts/package/readme.md", ...manualPaths()]) {
    assert(!/npm install (-g )?quartet-kv/.test(await pageOf(path)), `${path}: the package is unpublished`);
  }
});

Deno.test("The pages install the package from a copy in the application, whose name has this version", async () => {
  const paths = ["README.md", "scripts/package/readme.md", ...manualPaths()];
  for (const path of paths.filter((path) => !path.endsWith("changelog.md"))) {
    const page = await pageOf(path);
    for (const [command, tarball] of page.matchAll(/(?:npm install|pnpm add) (?!-g )[^`\n]*?(\S+\.tgz)/g)) {
      assert(tarball!.startsWith("./vendor/"), `${path}: ${command} records a path outside the application`);
    }
    for (const [name] of page.matchAll(/vendor\/\S*\.tgz/g)) {
      assertEquals(name, `vendor/quartet-${QUARTET_VERSION}.tgz`, path);
    }
  }
});

Deno.test("No page joins the steps of a numbered list into one paragraph", async () => {
  const inSources = (await Array.fromAsync(filesIn(join(ROOT, "src")))).filter((path) =>
    path.endsWith(".md")
  );
  const paths = [...PAGES, "scripts/package/readme.md", ...inSources.map((path) => relative(ROOT, path))];
  const joined: string[] = [];
  for (const path of new Set(paths)) {
    const prose = (await pageOf(path)).replaceAll(/^ *```[^]*?^ *```/gm, "");
    for (const step of prose.split(/\n\n|\n(?= *\d+\. )/)) {
      const number = /^ *(\d+)\. /.exec(step)?.[1];
      if (number === undefined) continue;
      const nextStep = new RegExp(`[.:;)\`] ${Number(number) + 1}\\.\\s`);
      if (nextStep.test(step)) joined.push(`${path}: ${step.slice(0, 60)}`);
    }
  }
  assertEquals(joined, []);
});

Deno.test("The manual explains every alert rule", async () => {
  const alertsIn = async (path: string): Promise<unknown> => (await pageOf(path)).match(/\bQuartet[A-Z]\w+/g);
  assertEquals(await alertsIn("src/manual/monitoring.md"), await alertsIn("src/manual/files/alerts.yml"));
});

Deno.test("No page, message or script uses curl --json, which the curl 7.81 of Ubuntu 22.04 lacks", async () => {
  const paths = [join(ROOT, "README.md")];
  for (const folder of ["src", "scripts", ".ci", ".github"]) {
    paths.push(...await Array.fromAsync(filesIn(join(ROOT, folder))));
  }
  // A command continues after a backslash, and ends at a pipe, a semicolon, `&&` or a back quote.
  const command = /\bcurl\b(?:\\\r?\n|(?!&&)[^\n|;`])*\s--json\b/;
  const found = paths.filter((path) => !path.endsWith("changelog.md"))
    .filter((path) => command.test(Deno.readTextFileSync(path)));
  assertEquals(found.map((path) => relative(ROOT, path)), []);
});
