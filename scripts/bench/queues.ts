/** `--queue`: adding and finishing jobs, beside a work queue of NATS JetStream. @module */
import { join } from "@std/path";
import { plural } from "../report/plural.ts";
import { ROOT } from "../repository.ts";
import { disposable } from "./interrupt.ts";
import type { QueueRates } from "./library/queue_probe.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { ratioOf, spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { build } from "./scans.ts";
import { putsOn, start, type Store, STRONG } from "./steady.ts";
import { PEERS } from "./stores.ts";

const NATS: Store = { name: "NATS", start: PEERS.nats.start };

/** The numbers of jobs at a time, each with the share of `--keys` that it gets. */
const WIDTHS = [
  { name: "64 at a time", clientCount: 64, share: 1 },
  { name: "alone", clientCount: 1, share: 0.1 },
];

export async function measureQueues(given: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  await using _built = disposable(() => Deno.remove(directory, { recursive: true }));
  const options = { ...given, binary: given.binary ?? join(await build(ROOT, directory), "quartet") };
  const { keyCount, valueSizes, rounds } = options;
  const contenders = [STRONG, NATS].map((store) => ({
    name: store.name,
    take: () => takeSample(store, options),
  }));
  const [samples] = await takeTurns(rounds, [contenders]);
  const row = (work: keyof QueueRates, at: number): string[] => {
    const [ours = [], theirs = []] = samples!.map((each) => each.map((sample) => sample[at]![work]));
    const rates = [ours, theirs].map((each) => spreadText(spreadOf(each), 0));
    return [`${work}, ${WIDTHS[at]!.name}`, ...rates, spreadText(ratioOf(ours, theirs), 2)];
  };
  return tableReport({
    remarks: [
      `${keyCount} jobs, or a tenth alone, with ${valueSizes[0]} bytes of data, ${plural(rounds, "round")}`,
    ],
    titles: ["jobs a second, median (min–max)", "quartet", NATS.name, "ratio"],
    rows: [row("add", 1), row("finish", 1), row("add", 0), row("finish", 0)],
  });
}

async function takeSample(store: Store, options: BenchOptions): Promise<QueueRates[]> {
  await using system = await start(store, options);
  const command = { ...putsOn(system, store, options), probe: "queue" } as const;
  const rates: QueueRates[] = [];
  for (const { clientCount, share } of WIDTHS) {
    const keyCount = Math.ceil(share * options.keyCount);
    // The first run only warms up.
    await system.load.ask({ ...command, clientCount, keyCount: Math.ceil(keyCount / 2) });
    rates.push(await system.load.ask<QueueRates>({ ...command, clientCount, keyCount }));
  }
  return rates;
}
