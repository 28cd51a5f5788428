/** Tests of `src/storage/sealed_file.ts`, also with content that quartet did not write. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { encodeText } from "../../src/base/bytes.ts";
import { crc32 } from "../../src/base/crc32.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { seal, unseal } from "../../src/storage/sealed_file.ts";

/** A file with this content and a valid checksum. */
function sealed(json: string): Uint8Array {
  const checksum = crc32(encodeText(json)).toString(16).padStart(8, "0");
  return encodeText(`quartet manifest 1 ${checksum}\n${json}\n`);
}

Deno.test("A sealed file is read back unchanged", () => {
  // A start with little memory can write many thousand tables.
  const tables = Array.from({ length: 50_000 }, (_, index) => 100_000 + index);
  for (const content of [{ segment: 7, name: "é" }, { tables }]) {
    const bytes = encodeText(seal("manifest", content));
    assertEquals(unseal("MANIFEST", "manifest", bytes), { ok: true, value: content });
  }
});

Deno.test("Content with a valid checksum that is not a JSON object is a failure, not an exception", () => {
  const deep = "[".repeat(50_000);
  for (const json of ["", "null", "7", '"text"', "{", deep, `${deep}${"]".repeat(10)}`, "nonsense"]) {
    const result = unseal("MANIFEST", "manifest", sealed(json));
    assert(!result.ok, json.slice(0, 20));
    assertStringIncludes(result.failure.expected, "JSON");
  }
});

Deno.test("A sealed file of several megabytes is a failure", () => {
  const bytes = new Uint8Array(10 * 1024 * 1024).fill(0x78);
  const result = unseal("MANIFEST", "manifest", bytes);
  assert(!result.ok);
});

Deno.test("A file in a newer format is not called damaged, and no rebuild is advised", () => {
  const bytes = encodeText(seal("manifest", { a: 1 }, 4));
  const result = unseal("MANIFEST", "manifest", bytes, 3);
  assert(!result.ok);
  assertEquals(
    new CorruptionError(result.failure).message,
    "MANIFEST was written by a newer version of quartet: expected format 3 or an earlier one, found format 4. " +
      "Nothing was changed; start that version again",
  );
});
