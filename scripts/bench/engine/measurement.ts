/** Measures two storage engines in turn, and formats the results. @module */
import { join } from "@std/path";
import { formatTable } from "../../../src/cli/text/table.ts";
import type { Table } from "../results.ts";
import { ratioOf, type Spread, spreadOf, spreadText, takeTurns } from "../rounds.ts";
import type { BenchEngine, BenchStore } from "./store.ts";
import { type Sample, TestData, WORK, type Work } from "./work.ts";

/** If the SSTables stay unchanged for this long, compaction has probably finished. */
const SETTLED_MS = 200;

/** The parameters of a measurement. */
export interface EngineLoad {
  readonly keyCount: number;
  readonly valueBytes: number;
  readonly rounds: number;
}

/** The results of one workload. `ours` (quartet) and `peer` (LevelDB) are medians over all rounds. */
export interface EngineRow {
  readonly work: string;
  readonly ours: Sample;
  readonly peer: Sample;
  /** The throughput of quartet divided by the throughput of LevelDB in the same round. */
  readonly ratio: Spread;
}

/** Measures two engines in turn, with files in `directory`. */
export async function measureEngines(
  engines: readonly [ours: BenchEngine, peer: BenchEngine],
  { keyCount, valueBytes, rounds }: EngineLoad,
  directory: string,
): Promise<EngineRow[]> {
  const data = new TestData(keyCount, valueBytes);
  const places = engines.map((engine, index) => new Place(engine, join(directory, `store-${index}`)));
  const contenders = WORK.map((work) =>
    places.map((place) => ({ name: `${work.name}, ${place.name}`, take: () => place.run(work, data) }))
  );
  const samples = await takeTurns(rounds, contenders, 0);
  for (const place of places) await place.clear();
  const rates = (taken: readonly Sample[]): number[] => taken.map(({ perSecond }) => perSecond);
  const median = (taken: readonly Sample[]): Sample => ({
    perSecond: spreadOf(rates(taken)).median,
    p99Us: spreadOf(taken.map(({ p99Us }) => p99Us)).median,
  });
  return WORK.map(({ name }, index) => {
    const [ours, peer] = samples[index] as [Sample[], Sample[]];
    const ratio = ratioOf(rates(ours), rates(peer));
    return { work: name, ours: median(ours), peer: median(peer), ratio };
  });
}

/** One line that describes the load, and a table of the results. */
export function engineLines(load: EngineLoad, measured: readonly EngineRow[]): string[] {
  const { remarks, titles, rows } = engineTable(load, measured);
  return [...remarks, "", ...formatTable([titles, ...rows])];
}

/** The results as `--save` keeps them. */
export function engineTable(
  { keyCount, valueBytes, rounds }: EngineLoad,
  rows: readonly EngineRow[],
): Table {
  const cells = rows.map(({ work, ours, peer, ratio }) => [
    work,
    ours.perSecond.toFixed(0),
    peer.perSecond.toFixed(0),
    spreadText(ratio, 2),
    ours.p99Us.toFixed(1),
    peer.p99Us.toFixed(1),
  ]);
  const titles = [
    "workload",
    "quartet/s",
    "LevelDB/s",
    "ratio (min–max)",
    "p99 µs",
    "LevelDB p99 µs",
  ];
  return {
    remarks: [`${keyCount} entries, values of ${valueBytes} bytes, rounds: ${rounds}`],
    titles,
    rows: cells,
  };
}

/** An engine and the directory of its store. */
class Place {
  readonly name: string;
  readonly #engine: BenchEngine;
  readonly #directory: string;
  #store: BenchStore | undefined;

  constructor(engine: BenchEngine, directory: string) {
    this.name = engine.name;
    this.#engine = engine;
    this.#directory = directory;
  }

  async run(work: Work, data: TestData): Promise<Sample> {
    if (work.isFill) await this.clear();
    this.#store ??= await this.#engine.open(this.#directory);
    const sample = await work.run(this.#store, data);
    // Waits for compactions to end. Why: a compaction would slow down the other engine and the next reads.
    if (work.isFill) await settle(this.#store);
    return sample;
  }

  /** Closes and removes the store. */
  async clear(): Promise<void> {
    if (this.#store === undefined) return;
    await this.#store.close();
    this.#store = undefined;
    await Deno.remove(this.#directory, { recursive: true });
  }
}

/** Resolves when no compaction is due, and the tables have not changed for `SETTLED_MS`. */
async function settle(store: BenchStore): Promise<void> {
  let before: string | undefined;
  for (;;) {
    const tables = store.tables();
    if (tables !== undefined && tables === before) return;
    before = tables;
    await new Promise((resolve) => setTimeout(resolve, SETTLED_MS));
  }
}
