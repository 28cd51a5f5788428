/** What the wire protocol tolerates in a request, and what it does not. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { parseRequestLine } from "../../../src/transport/codec/request.ts";

function requestOf(fields: string): unknown {
  const parsed = parseRequestLine(`{"id":1,"op":"put","keyspace":"k","key":"a",${fields}}`);
  assert(parsed.ok && parsed.value[0]!.isRequest);
  return parsed.value[0]!.request;
}

Deno.test("The wire takes the last of two equal fields, and reads ttl like ttl_ms", () => {
  const put = { op: "put", keyspace: "k", key: "a", value: "x" };
  assertEquals(requestOf('"value":"w","value":"x"'), put);
  assertEquals(requestOf('"value":"x","ttl":"1m30s"'), { ...put, ttl_ms: 90_000 });
});

Deno.test("A long line of brackets is refused before it is parsed, but a value may consist of brackets", () => {
  const brackets = "[".repeat(200_000);
  const parsed = parseRequestLine(brackets);
  assert(!parsed.ok);
  assertStringIncludes(parsed.failure.message, "nested too deeply");
  requestOf(`"value":"\\\\\\"${brackets}"`);
});
