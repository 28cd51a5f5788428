/** Tests of `src/transport/tls/chain.ts`, on certificates without a key usage, of which only `root` is an authority. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { Buffer } from "node:buffer";
import { parseCertificate } from "../../../src/transport/tls/certificate.ts";
import { verifyChain } from "../../../src/transport/tls/chain.ts";

function der(name: string): Buffer {
  const pem = Deno.readTextFileSync(new URL(`testdata/${name}.pem`, import.meta.url));
  return Buffer.from(pem.replaceAll(/-----.*/g, ""), "base64");
}

function verdictOn(...shown: Buffer[]): string {
  const trust = { authorities: [parseCertificate(der("root"))!], pinned: [], host: "localhost" };
  const result = verifyChain(shown, trust, Date.UTC(2050, 0));
  return result.ok ? "trusted" : result.failure.message;
}

Deno.test("A certificate with one wrong bit in its signature is refused", () => {
  const server = der("server");
  assertEquals(verdictOn(server), "trusted");
  server[server.length - 1]! ^= 1;
  assertStringIncludes(verdictOn(server), "is not signed by its authority");
});

Deno.test("A server with a valid certificate cannot sign another one", () => {
  assertStringIncludes(verdictOn(der("signed_by_server"), der("server")), "may not sign certificates");
});
