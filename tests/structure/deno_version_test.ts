/** The pages repeat the version of Deno in `DENO_VERSION`. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { DENO_VERSION } from "../../scripts/package/find_deno.ts";
import { ROOT } from "../../scripts/repository.ts";
import { lifetimeWarning } from "../../src/cli/deno_version.ts";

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

Deno.test("Replicas warn of a Deno before 2.9, and not of the one that the package brings", () => {
  const versions = ["2.7.11", "2.8.3", "2.9.0", DENO_VERSION, "2.10.0", "3.0.0"];
  assertEquals(versions.filter((version) => lifetimeWarning(version) !== undefined), ["2.7.11", "2.8.3"]);
});
