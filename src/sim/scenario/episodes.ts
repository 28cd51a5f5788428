/** Adds episodes to a scenario: short series of faults that bring a cluster into a rare state. @module */
import type { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, type Scenario } from "./scenario.ts";

const FIRST_MS = 2500;

/** A fault of an episode. Its time counts from the beginning of the episode. */
export type EpisodeFault = Pick<Fault, "kind"> & Partial<Fault>;

interface EpisodePlan {
  readonly random: Random;
  readonly episodes: readonly (() => readonly EpisodeFault[])[];
  /** The time from one episode to the next. */
  readonly episodeMs: number;
  /** The chance of each episode for which the run has time. */
  readonly perMille: number;
}

/** Adds the episodes in a random order. */
export function withEpisodes(scenario: Scenario, plan: EpisodePlan): Scenario {
  const { random, episodes, episodeMs, perMille } = plan;
  const faults = [...scenario.faults];
  let fromMs = FIRST_MS;
  for (const episode of random.shuffle(episodes)) {
    if (fromMs + episodeMs > scenario.phases.faultsMs) break;
    const atMs = fromMs + random.below(1000);
    fromMs += episodeMs;
    if (random.chance(perMille)) faults.push(...beginningAt(atMs, episode()));
  }
  return { ...scenario, faults };
}

export function beginningAt(atMs: number, episode: readonly EpisodeFault[]): Fault[] {
  return episode.map((fault) => ({ ...NO_FAULT, ...fault, atMs: atMs + (fault.atMs ?? 0) }));
}
