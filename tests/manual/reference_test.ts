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
