/** Tests of `src/replica/eventual/scan_digest.ts`. @module */
import { assertEquals } from "@std/assert";
import { utf8ByteString } from "../../../src/base/bytes.ts";
import { orderOf, type StoredEntry } from "../../../src/replica/core/pages.ts";
import { withShared } from "../../../src/replica/eventual/scan_digest.ts";

function entries(...keys: string[]): StoredEntry[] {
  return keys.map((key) => ({ key: utf8ByteString(key), versions: [] }));
}

Deno.test("A peer's page gets back the keys that it has left out, and is refused if one then comes twice", () => {
  const page = { entries: entries("b", "d"), more: false };
  assertEquals(withShared(page, entries("a", "c"), orderOf({}))?.entries, entries("a", "b", "c", "d"));
  assertEquals(withShared(page, entries("a", "d"), orderOf({})), undefined);
});
