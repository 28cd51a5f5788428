/** Tests of `scripts/reference.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { referencePage } from "../../scripts/reference.ts";
import { KvClient } from "../../src/client/library/kv_client.ts";
import { manualPage } from "../../src/manual/manual.ts";

Deno.test("The reference is current, and has every method of the client", async () => {
  const page = await referencePage();
  assertEquals(manualPage("reference"), page, "run deno task reference");
  for (const name of Object.getOwnPropertyNames(KvClient.prototype)) {
    if (name !== "constructor") assertMatch(page, new RegExp(`^- \`(get )?${name}[(<]`, "m"));
  }
});

Deno.test("The reference defines each type that it names, and each only once", () => {
  const page = manualPage("reference")!;
  const defined = Array.from(page.matchAll(/^### (\w+)/gm), ([, name]) => name!);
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
