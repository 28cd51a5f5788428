/**
 * Programs that use a job queue in a strong keyspace, beside the other clients of the scenario. Near faults, a producer
 * adds, cancels and retries jobs, while workers are killed, paused and replaced.
 *
 * Most jobs are *counted*. The transaction that puts such a job into the queue increments its key under `begun/`, and
 * whichever ending it has increments its key under `ended/`. `queue_judge.ts` compares these with the queue.
 * @module
 */
import type { Random } from "../../base/random.ts";
import { pause } from "../../client/clock.ts";
import type { Operation } from "../../client/library/kv_types.ts";
import type { Job, PreparedJob } from "../../client/library/queue_types.ts";
import type { Finding } from "../run_judges.ts";
import { failureOf } from "./invoke.ts";
import { BEGUN, ENDED, type JobFacts, judgeQueue, QUEUE_NAME, QUEUE_ROOT } from "./queue_judge.ts";
import { type SideOptions, type SideProgram, spawn, startProgram } from "./side_program.ts";

const WORKER_COUNT = 3;
const ROUND_COUNT = 5;

/** Few ids, so that programs often use one that is still in the queue. */
const COUNTED_IDS = ["a", "b", "c/1", "c/2", "d", "é"];

/** A key that holds text, so that an ending which increments it is refused for good. */
const TEXT_KEY = `${QUEUE_ROOT}text`;

/** After the faults, the workers get this long to end all jobs, if the scenario has that much time. */
const DRAIN_MS = 12_000;

const STEP_MS_MAX = 2000;

interface Data {
  readonly isCounted: boolean;
}

export class QueuePrograms {
  readonly #options: SideOptions;
  readonly #random: Random;
  readonly #workers: SideProgram[] = [];
  readonly #facts: JobFacts = { added: new Set(), mayBeGone: new Set() };
  readonly #findings: Finding[] = [];
  #producer: SideProgram | undefined;
  #nameCount = 0;

  constructor(options: SideOptions) {
    this.#options = options;
    this.#random = options.world.draw("queue");
  }

  start(): void {
    const { world, scenario: { faults, phases: { faultsMs } } } = this.#options;
    const random = this.#random;
    spawn(world, startProgram(this.#options, "producer").then((producer) => this.#producer = producer));
    for (let at = 0; at < WORKER_COUNT; at++) spawn(world, this.#work(at));
    const nearFaults = random.shuffle(faults).map(({ atMs }) => atMs - random.below(100));
    for (let round = 0; round < ROUND_COUNT; round++) {
      const atMs = nearFaults[round] ?? random.below(faultsMs);
      world.queue.after(Math.max(100, Math.min(atMs, faultsMs)), () => spawn(world, this.#runRound()));
    }
  }

  /** Kills the workers, and judges what they have left. Requires: the faults have ended `calmMs` ago. */
  readAgain(calmMs: number): void {
    const { world, scenario: { phases, faults } } = this.#options;
    for (const { kv } of this.#workers.splice(0)) kv.close();
    // Do not expect an empty queue after a clock step, because due times and claims wait for a clock that was set back.
    const hasStep = faults.some(({ kind, skewMs }) => kind === "clock" && Math.abs(skewMs) > STEP_MS_MAX);
    const mustRest = phases.restMs !== undefined && !phases.safetyOnly;
    const mustBeDrained = calmMs >= DRAIN_MS && mustRest && !hasStep;
    const judge = (keys: ReadonlyMap<string, string>): void => {
      world.trace(`queue: ${this.#facts.added.size} jobs were added, and ${keys.size} keys are left`);
      for (const { kind, text } of judgeQueue(keys, this.#facts, { mustBeDrained })) this.#report(kind, text);
    };
    spawn(world, this.#readAll().then(judge));
  }

  close(): void {
    this.#options.world.queue.needsSettling = true;
    for (const { kv } of [...this.#workers, this.#producer!]) kv.close();
  }

  get findings(): readonly Finding[] {
    return this.#findings;
  }

  /** All keys at one moment. Reads them until two listings agree, because writes of dead workers may still arrive. */
  async #readAll(): Promise<Map<string, string>> {
    for (let before = "";;) {
      const entries = await Array.fromAsync(this.#producer!.kv.scan(QUEUE_ROOT, { level: "LINEARIZABLE" }));
      if (JSON.stringify(entries) === before) return new Map(entries.map(({ key, value }) => [key, value]));
      before = JSON.stringify(entries);
    }
  }

  async #work(at: number): Promise<void> {
    const random = this.#random;
    const worker = await startProgram(this.#options, `worker${this.#nameCount++}`);
    this.#workers[at] = worker;
    const terms = {
      concurrency: random.pick([1, 2, 8]),
      attempts: 3,
      backoff: 20,
      ttl: random.pick([600, 2000]),
    };
    try {
      await worker.kv.queue<Data>(QUEUE_NAME).work((job) => this.#handle(worker, job), terms);
    } catch (error) {
      this.#report("stopped", `a worker has ended with ${failureOf(error).code}: ${error}`);
    }
  }

  async #handle({ application }: SideProgram, job: Job<Data>): Promise<void> {
    const random = this.#random;
    if (job.data.isCounted) job.endWith({ then: [increment(ENDED + job.id)] });
    if (random.chance(100)) job.endWith({ then: [increment(TEXT_KEY)] });
    await pause(application, random.pick([0, 0, 10, 100, 900]), random.chance(500) ? job.signal : undefined);
    // A handler that returns because of its signal has not done its work.
    if (job.signal.aborted) return;
    if (random.chance(350)) throw new Error("the job has failed");
    this.#facts.mayBeGone.add(job.id);
  }

  async #runRound(): Promise<void> {
    const { world } = this.#options;
    const random = this.#random;
    const { application, kv } = this.#producer!;
    spawn(world, kv.put(TEXT_KEY, "text"));
    for (let left = random.between(6, 14); left > 0 && this.#workers.length > 0; left--) {
      spawn(world, this.#call());
      if (random.chance(120)) this.#disturbWorker();
      await pause(application, random.pick([0, 0, 5, 50, 200]));
    }
  }

  #call(): Promise<unknown> {
    const random = this.#random;
    const { kv } = this.#producer!;
    const { added, mayBeGone } = this.#facts;
    const queue = kv.queue<Data>(QUEUE_NAME);
    const id = random.pick(COUNTED_IDS);
    const options = { delay: random.pick([0, 0, 300]), giveUpWith: { then: [increment(ENDED + id)] } };
    const begin = async (job: PreparedJob | undefined): Promise<void> => {
      if (job === undefined) return;
      const transaction = { if: job.conditions, then: [...job.operations, increment(BEGUN + id)] };
      if ((await kv.transaction(transaction)).succeeded) added.add(id);
    };
    const addCounted = async (): Promise<void> =>
      await begin(await queue.prepare({ isCounted: true }, { ...options, id }));
    const addPlain = async (): Promise<unknown> => added.add((await queue.add({ isCounted: false })).id);
    return random.pick<() => Promise<unknown>>([
      addCounted,
      addCounted,
      addCounted,
      // Calls that begin together share a transaction.
      () => Promise.all([addPlain(), addPlain()]),
      async () => await begin(await queue.prepareRetry(id, options)),
      () => {
        mayBeGone.add(id);
        return queue.cancel(id);
      },
    ])();
  }

  #disturbWorker(): void {
    const random = this.#random;
    const at = random.below(WORKER_COUNT);
    const { application, kv } = this.#workers[at]!;
    if (random.chance(500)) return application.pause(random.pick([300, 1000, 3000]));
    kv.close();
    spawn(this.#options.world, this.#work(at));
  }

  #report(kind: string, text: string): void {
    if (this.#findings.some((each) => each.kind === kind)) return;
    this.#findings.push({
      judge: "queue",
      kind,
      sentence: `in keyspace ${this.#options.keyspace}, ${text}`,
      operations: [],
    });
  }
}

function increment(key: string): Operation {
  return { op: "increment", key, by: 1 };
}
