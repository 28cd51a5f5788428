/**
 * Decides which traits a random scenario has, such as moves or expiring values, and adds them to its base
 * (`draw_base.ts`). A scenario is of one kind (`draw.ts`), but may have several traits.
 * @module
 */
import { Random } from "../../base/random.ts";
import { DRAWN_FAULTS } from "../faults/draw.ts";
import { drawBase } from "./draw_base.ts";
import { withClockSteps } from "./draw_clock_steps.ts";
import { withExpiry } from "./draw_expiry.ts";
import { withFounder } from "./draw_founder.ts";
import { withLocks } from "./draw_locks.ts";
import type { DrawOptions } from "./draw_options.ts";
import { withCounters, withPrograms } from "./draw_programs.ts";
import { withRegions } from "./draw_regions.ts";
import { withSickness } from "./draw_sickness.ts";
import { withWander } from "./draw_wander.ts";
import type { Scenario } from "./scenario.ts";

/** The names of the traits. Each is also an option, which overrides the chance and the exclusions of its trait. */
type TraitName = "moves" | "withoutFile" | "founder" | "expiry" | "library" | "regions" | "extremes";

type Traits = Readonly<Record<TraitName, boolean>>;

/** When a seed gets a trait that the options leave open. */
interface Trait {
  readonly name: TraitName;
  /** The name of the random stream that decides. */
  readonly stream: string;
  /** The chance of the trait in a seed that meets the conditions below. */
  readonly perMille: number;
  /** Whether the options let the seed decide. */
  readonly isAllowed: (given: DrawOptions) => boolean;
  readonly needs?: TraitName;
  readonly excludedBy?: readonly TraitName[];
}

/** The traits, in the order in which they are decided. Invariant: `needs` and `excludedBy` name only earlier rows. */
const TRAITS: readonly Trait[] = [
  {
    name: "moves",
    stream: "has moves",
    perMille: 300,
    isAllowed: ({ faults, expiry, restores }) => faults === undefined && !expiry && !restores,
  },
  { name: "withoutFile", stream: "no file", perMille: 150, isAllowed: isOpen, needs: "moves" },
  {
    name: "founder",
    stream: "has founder",
    perMille: 80,
    isAllowed: isOpen,
    needs: "moves",
    excludedBy: ["withoutFile"],
  },
  {
    name: "expiry",
    stream: "has expiry",
    perMille: 200,
    isAllowed: ({ mode, library }) => !mode && !library,
    excludedBy: ["moves", "founder"],
  },
  {
    name: "library",
    stream: "library",
    perMille: 480,
    isAllowed: isOpen,
    excludedBy: ["withoutFile", "founder", "expiry"],
  },
  {
    name: "regions",
    stream: "has regions",
    perMille: 250,
    isAllowed: isOpen,
    excludedBy: ["withoutFile", "founder", "library"],
  },
  {
    name: "extremes",
    stream: "extremes",
    perMille: 120,
    isAllowed: isOpen,
    excludedBy: ["withoutFile", "founder", "expiry"],
  },
];

/**
 * The options for a cluster without a cluster file. Such a cluster has no strong keyspaces. It may change its members
 * without a majority, so a read quorum after a change need not overlap a write quorum before it. The generated
 * steps therefore use `ONE`, which promises no such overlap.
 */
const WITHOUT_FILE: DrawOptions = {
  mode: "eventual",
  partitioner: "all",
  sessions: false,
  readRepair: "background",
  antiEntropy: true,
  levels: [["ONE"], ["ONE"]],
};

/** Share of seeds whose links have a limited bandwidth, if no option but `moves` is given. */
const BANDWIDTH_PER_MILLE = 150;

/** The choices for the option `copiesMin`, the lowest replication factor, in seeds with moves and in other seeds. */
const COPIES_MIN = {
  moves: [1, 2, 2, undefined],
  others: [1, 2, ...Array<undefined>(10).fill(undefined)],
} as const;

/** Generates a scenario with the traits that the options ask for, or that the seed draws. */
export function drawWithOptions(seed: number, given: DrawOptions, { stepFactor = 1 } = {}): Scenario {
  const traits = drawTraits(seed, given);
  const options = {
    copiesMin: isOpen(given) ? drawCopiesMin(seed, traits) : undefined,
    ...traits.withoutFile && WITHOUT_FILE,
    ...given,
    ...traits,
  };
  let scenario = drawBase(seed, options, stepFactor);
  if (isOpen(given)) scenario = withWander(withBandwidth(scenario));
  if (traits.regions) scenario = withRegions(scenario);
  if (traits.founder) return withFounder(scenario);
  if (!traits.expiry && !given.faults) scenario = withClockSteps(scenario);
  if (traits.library) {
    if (!traits.moves && !given.faults) scenario = withSickness(scenario);
    scenario = withPrograms(scenario);
    if (isOpen(given) && !traits.moves) return withCounters(scenario);
  }
  if (!traits.expiry) return scenario;
  scenario = withExpiry(scenario, options.faults ?? DRAWN_FAULTS);
  const hasLocks = given.locks ?? (Object.keys(given).length === 0);
  return hasLocks ? withLocks(scenario) : scenario;
}

/** Whether no option other than `moves` is given. */
function isOpen(given: DrawOptions): boolean {
  return Object.keys(given).every((name) => name === "moves");
}

function drawTraits(seed: number, given: DrawOptions): Traits {
  const traits = {} as Record<TraitName, boolean>;
  const isDrawn = ({ stream, perMille, isAllowed, needs, excludedBy = [] }: Trait): boolean => {
    if (!isAllowed(given)) return false;
    if (needs !== undefined && !traits[needs]) return false;
    if (excludedBy.some((other) => traits[other])) return false;
    return Random.of(seed, stream).chance(perMille);
  };
  for (const trait of TRAITS) traits[trait.name] = given[trait.name] ?? isDrawn(trait);
  return traits;
}

function drawCopiesMin(seed: number, { moves, withoutFile, founder, regions }: Traits): number | undefined {
  if (withoutFile || founder || regions) return undefined;
  return Random.of(seed, "copies min").pick(COPIES_MIN[moves ? "moves" : "others"]);
}

function withBandwidth(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "bandwidth");
  if (!random.chance(BANDWIDTH_PER_MILLE)) return scenario;
  const bytesPerSecond = random.pick([250_000, 1_000_000, 10_000_000]);
  return { ...scenario, network: { ...scenario.network, bytesPerSecond } };
}
