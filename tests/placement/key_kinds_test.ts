/** Tests of `src/placement/key_kinds.ts`: configurations that do not match a data directory. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { type ClusterConfig, parseClusterConfig } from "../../src/config/cluster.ts";
import type { ByteString } from "../../src/base/bytes.ts";
import { keysProblem, keysWrite, purgedIn } from "../../src/placement/key_kinds.ts";
import { dataKey, groupRange, KEYS_KEY } from "../../src/placement/store_keys.ts";
import { StageDisk } from "../harness/stage_disk.ts";

function configOf(
  ...keyspaces: readonly [name: string, keys: "byte" | "text", options?: { siblings: boolean }][]
): ClusterConfig {
  const tables = keyspaces.map(([name, keys, options]) => [name, { keys, ...options }]);
  const parsed = parseClusterConfig({
    cluster: "lab",
    default_keyspace: tables[0]![0],
    replica: [{ id: "r1", address: "127.0.0.1:7411" }],
    keyspace: Object.fromEntries(tables),
  });
  assert(parsed.ok);
  return parsed.value;
}

Deno.test("a new directory accepts any configuration and records the kind of each keyspace", () => {
  const config = configOf(["main", "byte"], ["words", "text"]);
  assertEquals(keysProblem(undefined, config), undefined);
  const stored = keysWrite(undefined, config)!.value;
  assertEquals(keysProblem(stored, config), undefined);
  assertEquals(keysWrite(stored, config), undefined, "nothing is new");
});

Deno.test("a keyspace with another kind of keys is refused, also after it was not declared for a while", () => {
  const first = keysWrite(undefined, configOf(["main", "byte"], ["words", "text"]))!.value;
  const problem = keysProblem(first, configOf(["main", "byte"], ["words", "byte"]))?.message;
  assertMatch(
    problem ?? "",
    /has keyspace "words" with keys = "text", but the configuration has keys = "byte"; restore/,
  );
  const second = keysWrite(first, configOf(["main", "byte"], ["constructor", "text"]))!.value;
  assertMatch(keysProblem(second, configOf(["words", "byte"]))?.message ?? "", /"words" with keys = "text"/);
  assertMatch(
    keysProblem(second, configOf(["constructor", "byte"]))?.message ?? "",
    /"constructor" with keys = "text"/,
  );
});

Deno.test("siblings cannot be turned on or off for existing data, because deleted values could reappear", () => {
  const one = configOf(["carts", "text"]);
  const many = configOf(["carts", "text", { siblings: true }]);
  const words = 'keys = "text"';
  for (
    const [before, after, held, said] of [
      [one, many, words, `${words} and siblings = true`],
      [many, one, `${words} and siblings = true`, words],
    ] as const
  ) {
    const stored = keysWrite(undefined, before)!.value;
    assertEquals(keysProblem(stored, before), undefined);
    const problem = keysProblem(stored, after)?.message ?? "";
    assertStringIncludes(
      problem,
      `has keyspace "carts" with ${held}, but the configuration has ${said}; restore`,
    );
  }
});

Deno.test("an old directory that does not record siblings accepts both settings, and then records the one used", () => {
  const one = configOf(["carts", "text"]);
  const many = configOf(["carts", "text", { siblings: true }]);
  const stored = new TextEncoder().encode('{"carts":"text"}');
  assertEquals(keysProblem(stored, one), undefined);
  assertEquals(keysProblem(stored, many), undefined);
  assertStringIncludes(keysProblem(keysWrite(stored, many)!.value, one)?.message ?? "", "siblings = true");
});

Deno.test("an incomplete directory gives up a keyspace of another kind only if it was purged, or is empty", () => {
  const givenUp = (
    stored: readonly ByteString[],
    { purged, kind = "text single" }: { purged?: Record<string, number>; kind?: string } = {},
  ): string[] => {
    const disk = new StageDisk();
    disk.entries.set(KEYS_KEY, new TextEncoder().encode(JSON.stringify({ main: kind })));
    for (const key of stored) disk.entries.set(key, Uint8Array.of(1));
    const agreement = {
      number: 1,
      identity: "a",
      settled: 1,
      revived: [],
      forced: undefined,
      absentMs: 0,
      purged,
    };
    const config = { ...configOf(["main", "text", { siblings: true }]), agreement };
    return Object.keys(purgedIn(disk.reader, config));
  };
  const key = dataKey("main", "k" as ByteString);
  assertEquals(givenUp([]), ["main"]);
  assertEquals(givenUp([key]), []);
  assertEquals(givenUp([groupRange("main", "l").begin]), []);
  assertEquals(givenUp([key], { purged: { main: 1 } }), ["main"]);
  // An old directory does not record siblings, so its kind fits.
  assertEquals(givenUp([], { kind: "text" }), []);
});
