/** The pages repeat the version of Deno in `DENO_VERSION`. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { DENO_VERSION } from "../../scripts/package/find_deno.ts";
import { ROOT } from "../../scripts/repository.ts";

Deno.test("The pages advise the Deno that the package brings", () => {
  const manual = [...Deno.readDirSync(join(ROOT, "src/manual"))]
    .filter(({ name }) => name.endsWith(".md") && name !== "changelog.md")
    .map(({ name }) => `src/manual/${name}`);
  const advised = ["README.md", ".github/CONTRIBUTING.md", ...manual].flatMap((page) => {
    const text = Deno.readTextFileSync(join(ROOT, page));
    return [...text.matchAll(/(?:deno@|[Uu]se Deno )(\d+\.\d+\.\d+)/g)].map(([, version]) => ({
      page,
      version,
    }));
  });
  assert(advised.length > 0);
  assertEquals(advised.filter(({ version }) => version !== DENO_VERSION), []);
});
