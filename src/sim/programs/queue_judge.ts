/**
 * Judges the keys that the programs of `queue.ts` have left: no job is lost, and each has ended at most once. It reads
 * the keys by their stored format, and uses no code of the queue.
 * @module
 */

export const QUEUE_NAME = "sim";
export const QUEUE_ROOT = `queues/${QUEUE_NAME}/`;

/** The prefixes of the counters of how often a job has entered the queue, and how often an ending has happened. */
export const BEGUN = `${QUEUE_ROOT}begun/`;
export const ENDED = `${QUEUE_ROOT}ended/`;

/** What the programs know of their jobs, by id. */
export interface JobFacts {
  /** The queue has acknowledged these jobs. */
  readonly added: Set<string>;
  /** A handler has done the work of these jobs, or a program has tried to cancel them. */
  readonly mayBeGone: Set<string>;
}

const JOB_KEY = /^(?<kind>job|due|running|failed|begun|ended)\/(?:(?<=^due\/)\d{16}\/)?(?<id>.*)$/s;

export function* judgeQueue(
  keys: ReadonlyMap<string, string>,
  { added, mayBeGone }: JobFacts,
  { mustBeDrained }: { readonly mustBeDrained: boolean },
): Generator<{ readonly kind: string; readonly text: string }> {
  const kindsById = new Map(Array.from(added, (id): [string, string[]] => [id, []]));
  for (const key of keys.keys()) {
    const { kind, id } = JOB_KEY.exec(key.slice(QUEUE_ROOT.length))?.groups ?? {};
    if (kind !== undefined) kindsById.getOrInsert(id!, []).push(kind);
  }
  for (const [id, kinds] of kindsById) {
    const job = `the job ${JSON.stringify(id)}`;
    const exists = kinds.includes("job");
    const states = kinds.filter((kind) => ["due", "running", "failed"].includes(kind));
    const isOpen = exists && !states.includes("failed");
    if (states.length !== (exists ? 1 : 0)) {
      yield { kind: "state", text: `${job} has the keys ${kinds.join(", ")}` };
    }
    if (!exists && !mayBeGone.has(id)) {
      yield { kind: "lost", text: `${job} is gone, although no handler has done it` };
    }
    if (isOpen && mustBeDrained) {
      yield { kind: "stuck", text: `${job} is still ${states} long after the faults` };
    }
    if (!kinds.includes("begun")) continue;
    const [begun, ended] = [BEGUN, ENDED].map((prefix) => Number(keys.get(prefix + id) ?? 0)) as [
      number,
      number,
    ];
    if (begun === ended + (isOpen ? 1 : 0)) continue;
    const text = `${job} has begun ${begun} and ended ${ended} times, and is ${states[0] ?? "gone"}`;
    yield { kind: ended >= begun ? "ended twice" : "lost", text };
  }
}
