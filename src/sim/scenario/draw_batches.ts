/** Gives some requests of a scenario company, so that they are sent as batches. @module */
import { Random } from "../../base/random.ts";
import type { Scenario, Step } from "./scenario.ts";

const BATCH_PER_MILLE = 120;
const COMPANIONS_MAX = 4;

/** The number of a companion is that of its client, plus a multiple of this. */
const CLIENT_STRIDE = 1000;

export function withBatches(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "batches");
  const byKeyspace = Map.groupBy(scenario.steps, ({ keyspace }) => keyspace);
  const companion = (step: Step, number: number): Step => ({
    ...step,
    client: step.client + number * CLIENT_STRIDE,
    key: random.pick(byKeyspace.get(step.keyspace)!).key,
    value: step.value && `${step.value}_${number}`,
    valueChars: Math.min(step.valueChars, 100),
  });
  const steps = scenario.steps.flatMap((step) => {
    const mayJoin = step.op !== "delete" && step.level !== "LINEARIZABLE" && !step.trace;
    const count = mayJoin && random.chance(BATCH_PER_MILLE) ? random.between(1, COMPANIONS_MAX) : 0;
    return [step, ...Array.from({ length: count }, (_, index) => companion(step, index + 1))];
  });
  return { ...scenario, steps, clients: { ...scenario.clients, batches: true } };
}
