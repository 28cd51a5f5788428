/** Checks the types of the library and of its examples, which takes too long for the quick tests. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { writeDeclarations } from "../../scripts/package/declarations.ts";
import { ROOT } from "../../scripts/repository.ts";
import { EXAMPLES, moduleOf } from "../client/library/doc_examples.ts";

Deno.test("The examples of the library have no type errors", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-examples-" });
  try {
    const paths = EXAMPLES.map(({ name, code }) => {
      const path = join(directory, `${name}.ts`);
      Deno.writeTextFileSync(path, moduleOf(code));
      return path;
    });
    const args = ["check", "--quiet", "--config", join(ROOT, "deno.json"), ...paths];
    const { success, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
    assert(success, new TextDecoder().decode(stderr));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("The package gets its type declarations", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-types-" });
  try {
    assertEquals(await writeDeclarations(directory), undefined);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
