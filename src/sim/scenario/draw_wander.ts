/** Lets the delays of disks and links wander over time (`world/wandering_delay.ts`). @module */
import { Random } from "../../base/random.ts";
import type { Scenario } from "./scenario.ts";

/** Chance that the delays of disks wander. The links have the same chance, drawn independently. */
const WANDER_PER_MILLE = 400;

export function withWander(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "wander");
  const draw = (choicesMs: readonly number[]): { readonly wanderMs?: number } =>
    random.chance(WANDER_PER_MILLE) ? { wanderMs: random.pick(choicesMs) } : {};
  return {
    ...scenario,
    disk: { ...scenario.disk, ...draw([15, 60, 240]) },
    network: { ...scenario.network, ...draw([10, 40, 120]) },
  };
}
