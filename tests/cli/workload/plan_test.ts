/** Tests of `src/cli/workload/plan.ts`. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { parseFlags } from "../../../src/cli/text/syntax.ts";
import { keyspaceOf, parseWorkload, WORKLOAD_FLAGS } from "../../../src/cli/workload/plan.ts";
import { type ClusterConfig, parseClusterConfig } from "../../../src/config/cluster.ts";

function planOf(flags: Readonly<Record<string, string>>): ReturnType<typeof parseWorkload> {
  return parseWorkload(
    parseFlags(WORKLOAD_FLAGS, new Map(Object.entries({ history: "out.ndjson", ...flags }))),
  );
}

function clusterOf(): ClusterConfig {
  const parsed = parseClusterConfig({
    cluster: "test",
    default_keyspace: "main",
    replica: [1, 2].map((number) => ({ id: `r${number}`, address: `127.0.0.1:${7410 + number}` })),
    keyspace: {
      main: { keys: "byte" },
      texts: { keys: "text", default_level: "ONE" },
      ledger: { keys: "text", mode: "strong" },
    },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.failure));
  return parsed.value;
}

Deno.test("--keys takes a range of integer keys", () => {
  const { keys, firstKey } = planOf({ keys: "0-255" });
  assertEquals([keys, firstKey], [256, 0]);
  for (const keys of ["9-3", "0-10000", "-5", "1-"]) {
    assertThrows(() => planOf({ keys }), UsageError, "--keys");
  }
});

Deno.test("All flags except --history have a default, and levels are case-insensitive", () => {
  assertThrows(() => parseWorkload({}), UsageError, "--history FILE");
  assertEquals(planOf({}), {
    history: "out.ndjson",
    seconds: 60,
    clients: 8,
    getPerMille: 500,
    keys: 16,
    rate: 200,
    writeLevel: undefined,
    readLevel: undefined,
    seed: undefined,
    isCompared: true,
    hasSessions: false,
  });
  assert(planOf({ sessions: "" }).hasSessions);
  const plan = planOf({ "write-level": "two", mix: "0.25", seed: "0", "no-final": "", seconds: "0.5" });
  assertEquals(
    [plan.writeLevel, plan.getPerMille, plan.seed, plan.isCompared, plan.seconds],
    ["TWO", 250, 0, false, 0.5],
  );
});

Deno.test("A flag out of its range is refused, with the range", () => {
  const cases: readonly (readonly [string, string, string])[] = [
    ["seconds", "0", "--seconds 0: not a number from 0.1 to 86400"],
    ["seconds", "1x", "--seconds 1x: not a number"],
    ["clients", "101", "--clients 101: not a number from 1 to 100"],
    ["clients", "2.5", "--clients 2.5: not an integer; allowed: 1 to 100"],
    ["mix", "1.1", "--mix 1.1: not a number from 0 to 1"],
    ["read-level", "MOST", "--read-level MOST: unknown level; allowed: ONE, TWO, THREE, QUORUM, ALL"],
  ];
  for (const [flag, text, message] of cases) {
    assertThrows(() => planOf({ [flag]: text }), UsageError, message);
  }
});

Deno.test("A plan that the keyspace does not support is refused", () => {
  const config = clusterOf();
  assertEquals(keyspaceOf(planOf({ keys: "256" }), config).name, "main");
  assertEquals(keyspaceOf(planOf({ keys: "257" }), config, "texts").name, "texts");
  assertThrows(() => keyspaceOf(planOf({ keys: "257" }), config), UsageError, "allowed: 1 to 256");
  assertThrows(() => keyspaceOf(planOf({}), config, "other"), UsageError, "known: main texts ledger");
  assertThrows(
    () => keyspaceOf(planOf({ "read-level": "THREE" }), config),
    UsageError,
    '--read-level THREE needs 3 copies; keyspace "main" has 2',
  );
});

Deno.test("LINEARIZABLE is the only level of a strong keyspace, and not allowed in others", () => {
  const config = clusterOf();
  assertEquals(keyspaceOf(planOf({}), config, "ledger").mode, "strong");
  assertEquals(keyspaceOf(planOf({ "read-level": "linearizable" }), config, "ledger").name, "ledger");
  assertThrows(
    () => keyspaceOf(planOf({ "read-level": "ONE" }), config, "ledger"),
    UsageError,
    '--read-level ONE: not supported by keyspace "ledger"; allowed: LINEARIZABLE',
  );
  assertThrows(
    () => keyspaceOf(planOf({ "write-level": "LINEARIZABLE" }), config),
    UsageError,
    '--write-level LINEARIZABLE: not supported by keyspace "main"; allowed: ONE TWO THREE QUORUM ALL',
  );
});

Deno.test("--seconds also takes a duration", () => {
  assertEquals(["90", "1m30s"].map((seconds) => planOf({ seconds }).seconds), [90, 90]);
});
