/** Tests of `scripts/reference.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { referencePage } from "../../scripts/reference.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { EXAMPLES, METHODS } from "../client/library/doc_examples.ts";

Deno.test("The reference is current", async () => {
  assertEquals(manualPage("reference"), await referencePage(), "run deno task reference");
});

Deno.test("Each method of the library has a section in the reference, with an example that a test runs", () => {
  const library = manualPage("reference")!.split(/^## /m)[1]!;
  assertEquals(
    library.match(/^- `(get )?\w+[(<]/gm),
    null,
    "add the type to INSTANCES in scripts/reference.ts",
  );
  const sections = library.split(/^### /m);
  const headings = library.match(/(?<=^### )[a-z].*/gm)!;
  for (const method of new Set([...METHODS, ...headings])) {
    const example = EXAMPLES.find(({ name }) => name === method);
    assert(example !== undefined, `the doc comment of ${method} needs an @example`);
    assertStringIncludes(sections.find((text) => text.startsWith(`${method}\n`)) ?? "", example.code, method);
  }
});

Deno.test("The reference defines each type that it names, and each only once", () => {
  const page = manualPage("reference")!.replaceAll(/^```[^]*?^```$/gm, "");
  const defined = Array.from(page.matchAll(/^### (.+)/gm), ([, name]) => name!);
  assertEquals(defined, [...new Set(defined)]);
  const ofTypeScript =
    /^(A(sync|waited)\w*|ArrayBufferView|Extract|Omit|Partial|Pick|Readonly\w*|Record|Required)$/;
  const signatures = page.match(/^(- )?`[^`]+`/gm)!.join().replaceAll(/"[^"]*"/g, "");
  const named = new Set(signatures.match(/\b[A-Z][a-z]\w*/g));
  const parameters = Array.from(signatures.matchAll(/[a-z]\w*<(\w+)[^>(]*>\(/g), ([, name]) => name);
  const isKnown = (name: string): boolean =>
    defined.includes(name) || parameters.includes(name) || ofTypeScript.test(name) ||
    (name in globalThis && name !== "Request");
  assertEquals([...named].filter((name) => !isKnown(name)), []);
});
