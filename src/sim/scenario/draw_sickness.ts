/**
 * Makes replicas slow, frozen or cut off for a while, so that the client library switches to other replicas.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

const STUTTER_MS = 350;

/**
 * The duration of a partition. It is long enough for the replica to notice that it is cut off, and then for
 * several calls to fail there.
 */
export const CUT_OFF_MS = 7000;

type Trouble = (
  sick: string,
  others: readonly string[],
  forMs: number,
) => (Partial<Fault> & Pick<Fault, "kind">)[];

function slowDisk(syncMs: number): Trouble {
  return (sick, _, forMs) => {
    const ms = Math.min(syncMs, forMs);
    return [{ kind: "slow_disk", replicas: [sick], firstMs: ms, lastMs: ms, forMs }];
  };
}

/**
 * The ways to make a replica unhealthy, each as a list of faults. Their `atMs` is relative to the start of the
 * trouble.
 */
export const TROUBLES: Readonly<Record<string, Trouble>> = {
  "slow disk": slowDisk(300),
  "hanging disk": slowDisk(Infinity),
  "slow links": (sick, others, forMs) => [
    { kind: "slow_link", replicas: [sick], peers: others, delayMs: 100, forMs },
    { kind: "slow_link", replicas: others, peers: [sick], delayMs: 100, forMs },
  ],
  frozen: (sick, _, forMs) => [{ kind: "pause", replicas: [sick], forMs }],
  "cut off": (sick, _, forMs) => [{ kind: "partition", replicas: [sick], forMs }],
  stuttering: (sick, _, forMs) =>
    Array.from(
      { length: forMs / STUTTER_MS },
      (_, at) => ({ kind: "pause", replicas: [sick], atMs: at * STUTTER_MS, forMs: STUTTER_MS - 50 }),
    ),
};

export function withSickness(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "sickness");
  const ids = Array.from({ length: scenario.cluster.replicas }, (_, index) => replicaName(index));
  // List these two troubles twice, because they are the most likely to make programs leave a replica.
  const names = [...Object.keys(TROUBLES), "frozen", "cut off"];
  const faults = [3000, 13_000, 23_000].flatMap((earliestMs) => {
    const [sick, ...others] = random.shuffle(ids);
    const beginMs = earliestMs + random.below(4000);
    const name = random.pick(names);
    return TROUBLES[name]!(sick!, others, name === "cut off" ? CUT_OFF_MS : random.between(1000, 6000))
      .map((fault) => ({ ...NO_FAULT, ...fault, atMs: beginMs + (fault.atMs ?? 0) }));
  });
  return { ...scenario, faults: [...scenario.faults, ...faults] };
}
