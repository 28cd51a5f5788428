/** Tests that drawn scenarios use every key of a keyspace, and every setting. @module */
import { assert, assertEquals } from "@std/assert";
import { SETTING_KEYS } from "../../src/config/cluster.ts";
import { KEYSPACE_KEYS } from "../../src/config/keyspace.ts";
import type { Domain } from "../../src/config/table.ts";
import { PARTITIONERS } from "../../src/membership/partitioner.ts";
import { drawScenario } from "../../src/sim/scenario/draw.ts";
import type { Values } from "../../src/sim/scenario/draw_config.ts";
import { configOf, contentOf, type Scenario } from "../../src/sim/scenario/scenario.ts";

const DOMAINS: Readonly<Record<string, Domain>> = { ...KEYSPACE_KEYS, ...SETTING_KEYS };

const SCENARIOS = Array.from(
  { length: 500 },
  (_, seed) => drawScenario(seed, seed % 3 ? { moves: true } : {}),
);

/** The settings and each keyspace, after this many changes. */
function tablesOf({ cluster, changes }: Scenario, count: number): [string, Values][] {
  const { settings, keyspace } = contentOf(cluster, changes.slice(0, count));
  return Object.entries({ "[settings]": settings, ...keyspace as object }) as [string, Values][];
}

/** Each table that a fault of the scenario changes, with the last table of its name. */
function changesOf(scenario: Scenario): { before: Values; after: Values; wasDropped: boolean }[] {
  const last = new Map(tablesOf(scenario, 0));
  const counts = new Set(scenario.faults.map(({ change }) => change).sort((a, b) => a - b));
  return [...counts].filter((count) => count > 0).flatMap((count) => {
    const declared = new Map(tablesOf(scenario, count - 1));
    return tablesOf(scenario, count).flatMap(([name, after]) => {
      const before = last.get(name);
      last.set(name, after);
      return before === undefined ? [] : [{ before, after, wasDropped: !declared.has(name) }];
    });
  });
}

const FIRST = SCENARIOS.flatMap((scenario) => tablesOf(scenario, 0).map(([, table]) => table));
const CHANGES = SCENARIOS.flatMap(changesOf);

/** Whether the tables have every word of a key, or several numbers. */
function isDrawn(key: string, tables: readonly Values[]): boolean {
  const values = new Set(tables.map((table) => table[key]).filter((value) => value !== undefined));
  const domain = DOMAINS[key]!;
  return "allowed" in domain ? domain.allowed.every((value) => values.has(value)) : values.size >= 3;
}

/** The keys that EXEMPTIONS.md lists as not drawn, with a reason. */
function exemptKeys(): string[] {
  const page = Deno.readTextFileSync(new URL("../EXEMPTIONS.md", import.meta.url));
  const [table] = page.split("| never drawn | reason |")[1]!.split("\n\n");
  return Array.from(table!.matchAll(/^\| `(\w+)` \| \w.+ \|$/gm), ([, key]) => key!);
}

Deno.test("Each key of a keyspace and each setting is drawn at the start and in changes, or is exempt", () => {
  const changed = (key: string): Values[] =>
    CHANGES.filter(({ before, after }) => before[key] !== after[key]).map(({ after }) => after);
  const undrawn = Object.keys(DOMAINS).filter((key) => !isDrawn(key, FIRST) || !isDrawn(key, changed(key)));
  assertEquals(undrawn.sort(), exemptKeys().sort());
});

Deno.test("Drawn changes go from each partitioner to each other one, with both kinds of keys", () => {
  const drawn = CHANGES.filter(({ wasDropped }) => !wasDropped)
    .map(({ before, after }) => `${after["keys"]}: ${before["partitioner"]} to ${after["partitioner"]}`);
  for (const keys of KEYSPACE_KEYS.keys.allowed) {
    const possible = PARTITIONERS.filter((each) => keys === "byte" || each !== "byte-ordered");
    const all = possible.flatMap((from) => possible.map((to) => `${keys}: ${from} to ${to}`));
    assertEquals(all.filter((each) => !drawn.includes(each)), []);
  }
  assert(
    CHANGES.some(({ before, after, wasDropped }) =>
      wasDropped && before["partitioner"] !== after["partitioner"]
    ),
  );
});

Deno.test("Every configuration of a drawn scenario is valid", () => {
  for (const { name, cluster, changes } of SCENARIOS) {
    for (let count = 0; count <= changes.length; count++) {
      const config = configOf(cluster, changes.slice(0, count));
      assert(config.ok, `${name}, change ${count}: ${!config.ok && config.failure}`);
    }
  }
});

Deno.test("A timeout is far from its default only where time is not judged", () => {
  const isFar = ({ cluster: { settings } }: Scenario): boolean =>
    Math.abs(Number(settings["failure_timeout_ms"]) - Number(SETTING_KEYS["failure_timeout_ms"]!.fallback)) >
    500;
  assertEquals(new Set(SCENARIOS.filter(isFar).map(({ phases }) => phases.safetyOnly)), new Set([true]));
});
