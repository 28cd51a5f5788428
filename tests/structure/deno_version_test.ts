/** `package.json` has the version of Deno that we advise, and other files repeat it. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { filesIn } from "../../scripts/compile/bundler.ts";
import { DENO_VERSION } from "../../scripts/package/find_deno.ts";
import { ROOT } from "../../scripts/repository.ts";
import { DENO_VERSION_MIN } from "../../src/cli/deno_version.ts";

/** Every file that advises a version. The results of benchmarks and the changelog tell what held at their time. */
function advisingFiles(): string[] {
  const inFolders = [".ci", ".github", "scripts", "src"].flatMap((folder) =>
    filesIn(join(ROOT, folder)).map((path) => `${folder}/${path}`)
  );
  const isHistory = (path: string): boolean =>
    /^scripts\/bench\/(results\/|README)|changelog\.md$/.test(path);
  return ["README.md", "tests/README.md", "deno.json", ...inFolders.filter((path) => !isHistory(path))];
}

Deno.test("Each file names the Deno that the package brings, and the oldest that replicas accept", () => {
  const texts = advisingFiles().map((path) => ({ path, text: Deno.readTextFileSync(join(ROOT, path)) }));
  const expected = new Map([
    [/(?:deno@|deno\/[\w-]+@|denoland\/deno:\D*|[Uu]se Deno )(\d+(?:\.\d+)*)/g, DENO_VERSION],
    [/Deno (\d+(?:\.\d+)*) or later/g, DENO_VERSION_MIN],
  ]);
  for (const [mention, version] of expected) {
    const found = texts.flatMap(({ path, text }) =>
      [...text.matchAll(mention)].map((match) => ({ path, match }))
    );
    assert(found.length > 0);
    const differing = found.filter(({ match }) => match[1] !== version);
    assertEquals(differing.map(({ path, match }) => `${path}: ${match[0]}`), []);
  }
});
