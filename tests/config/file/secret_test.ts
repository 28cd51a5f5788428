/**
 * Tests of `src/config/file/secret.ts`: which addresses need a secret. `tests/cluster/network/secret_test.ts`
 * tests where it is read from.
 * @module
 */
import { assertEquals } from "@std/assert";
import { secretProblem } from "../../../src/config/file/secret.ts";
import { parseClusterConfig } from "../../../src/config/cluster.ts";

function problemOf(replica: Record<string, string>, more: Record<string, unknown> = {}): string | undefined {
  const parsed = parseClusterConfig({ cluster: "lab", keyspace: { main: {} }, replica: [replica], ...more });
  if (!parsed.ok) throw new TypeError(JSON.stringify(parsed.failure));
  return secretProblem(parsed.value, { isInsecure: false })?.text;
}

Deno.test("An HTTP address that other machines can reach needs a secret, as a wire address does", () => {
  const wire = { id: "r1", address: "127.0.0.1:7411" };
  assertEquals(problemOf({ ...wire, http: "127.0.0.1:8411" }), undefined);
  assertEquals(
    problemOf({ ...wire, http: "10.0.0.1:8411" }),
    "no secret is set, and other machines can reach r1 10.0.0.1",
  );
  assertEquals(
    problemOf({ ...wire, http: "10.0.0.1:8411" }, { faults: true }),
    "faults = true, but no secret is set, and other machines can reach r1 10.0.0.1: anyone could inject faults",
  );
  assertEquals(
    problemOf({ id: "r1", address: "10.0.0.1:7411", http: "10.0.0.1:8411" }),
    "no secret is set, and other machines can reach r1 10.0.0.1",
    "a host is named once",
  );
  assertEquals(problemOf({ ...wire, http: "10.0.0.1:8411" }, { secret: "sixteen characters" }), undefined);
});
