/**
 * Generates a random scenario from a seed. This file picks the kind of scenario. Most kinds then draw their traits
 * (`draw_traits.ts`), and add them to a cluster with requests and faults (`draw_base.ts`).
 * @module
 */
import { Random } from "../../base/random.ts";
import { SESSIONS_PER_MILLE } from "./draw_base.ts";
import { withBacklogs, withOverwrites, withSlowWatcher } from "./draw_backlogs.ts";
import { withCalmMoves } from "./draw_calm_moves.ts";
import { withStepUnderLease } from "./draw_clock_steps.ts";
import { drawCollecting, drawHarriedMoves, drawSessions } from "./draw_deliveries.ts";
import { withElections } from "./draw_elections.ts";
import { withFormat } from "./draw_format.ts";
import { withLeaseFaults } from "./draw_lease.ts";
import type { DrawOptions } from "./draw_options.ts";
import { withFailFast, withOutage } from "./draw_outage.ts";
import { withPieces } from "./draw_pieces.ts";
import { withUpdates } from "./draw_updates.ts";
import { withBusyProgram } from "./draw_programs.ts";
import { withRanges } from "./draw_ranges.ts";
import { withLastingTtls, withRenewals } from "./draw_renewals.ts";
import { drawAbsence, drawCrowded, drawLasting } from "./draw_room.ts";
import { withScans } from "./draw_scans.ts";
import { withRestarts, withSomeKillsClean } from "./draw_stops.ts";
import { withSmallStores } from "./draw_stores.ts";
import { drawWithOptions } from "./draw_traits.ts";
import type { Scenario } from "./scenario.ts";

/** A special kind of scenario. */
interface Kind {
  /** The name of the random stream that decides whether a seed is of this kind. */
  readonly stream: string;
  /** The chance of this kind in a seed that is of no earlier kind. */
  readonly perMille: number;
  readonly draw: (seed: number) => Scenario;
}

/**
 * The special kinds of scenario for a seed without any option. The kinds exclude each other: the first whose chance
 * comes up is drawn, and if none does, the scenario is an ordinary one. So add a new kind at the end, where it takes
 * no seeds from the other special kinds.
 */
const KINDS: readonly Kind[] = [
  // Programs begin many writes at once in a healthy cluster.
  { stream: "healthy", perMille: 125, draw: (seed) => drawLoaded(seed, { load: "backlogs" }) },
  // A program makes streams of calls during a lasting outage.
  { stream: "has outage", perMille: 80, draw: (seed) => drawLoaded(seed, { load: "outage" }) },
  // The cluster has no cluster file, no faults, and equal clocks.
  { stream: "calm", perMille: 30, draw: drawCalmWithoutFile },
  // Faults try to break a leader lease. Other seeds may have `leader_lease` on too, but without these faults.
  { stream: "has lease", perMille: 60, draw: (seed) => drawLeased(seed, { lease: true }) },
  // Keys move in a healthy cluster.
  { stream: "has calm moves", perMille: 30, draw: (seed) => withScans(drawCalmMoves(seed)) },
  // A program with `fail_fast` meets an outage, and is later paused repeatedly.
  { stream: "has fail fast", perMille: 70, draw: (seed) => drawLoaded(seed, { load: "fail_fast" }) },
  // A fault outlasts the requests.
  { stream: "has lasting fault", perMille: 80, draw: drawLasting },
  // Many strong keyspaces run short of memory or disk space.
  { stream: "is crowded", perMille: 40, draw: drawCrowded },
  // Watches must resume after clean stops of replicas.
  { stream: "has restarts", perMille: 50, draw: drawRestarts },
  // Only hints repair the copies, and all values have a TTL.
  { stream: "has only hints", perMille: 40, draw: drawOnlyHints },
  // Tombstones are removed while copies are late or lost.
  { stream: "is collecting", perMille: 110, draw: drawCollecting },
  // Sessions meet stale copies.
  { stream: "has stale sessions", perMille: 100, draw: drawSessions },
  // Faults strike in each step of a move.
  { stream: "has harried moves", perMille: 130, draw: drawHarriedMoves },
  // A member of a strong keyspace catches up after many writes, from the log or from a snapshot.
  { stream: "has absence", perMille: 60, draw: drawAbsence },
];

/**
 * The TTL in the seeds of `drawOnlyHints`. It is longer than the run, so the checkers expect the values on
 * every replica.
 */
const LONG_TTL_MS = 3_600_000;

/**
 * How long a cluster may stay busy after the final reads. It is this long because of the scrub, which checks the
 * stored files in the background. After a restart, the scrub writes its progress to disk often at first, and only
 * gradually less often.
 */
const REST_MS = 120_000;

/** Chance that an ordinary scenario with programs gets a program whose event loop is busy during partitions. */
const BUSY_PER_MILLE = 600;

/** Chance of each episode of `withElections` in an ordinary scenario. With only strong keyspaces, all are drawn. */
const ELECTIONS_PER_MILLE = 500;

/** Generates the scenario for a seed. */
export function drawScenario(seed: number, given: DrawOptions = {}): Scenario {
  const scenario = withFormat(drawAnyKind(seed, given));
  return scenario.phases.safetyOnly
    ? scenario
    : { ...scenario, phases: { ...scenario.phases, restMs: REST_MS } };
}

function drawAnyKind(seed: number, given: DrawOptions): Scenario {
  if (given.lasting) return drawLasting(seed, given.lasting);
  if (given.shortage) return drawCrowded(seed, given.shortage);
  if (given.load) return drawLoaded(seed, given);
  if (given.lease) return drawLeased(seed, given);
  if (given.restarts) return drawRestarts(seed);
  if (given.scans) return withScans(drawWithOptions(seed, given));
  if (given.mode === "strong" && !given.faults) {
    return withRanges(withElections(drawWithOptions(seed, given), 1000));
  }
  if (Object.keys(given).length > 0) return drawWithOptions(seed, given);
  const kind = KINDS.find(({ stream, perMille }) => Random.of(seed, stream).chance(perMille));
  return withRanges(
    withSmallStores(withLastingTtls(kind === undefined ? drawOrdinary(seed) : kind.draw(seed))),
  );
}

function drawOrdinary(seed: number): Scenario {
  const scenario = withSomeKillsClean(drawWithOptions(seed, {}, { stepFactor: stepFactorOf(seed) }));
  const isBusy = scenario.clients.library && Random.of(seed, "busy").chance(BUSY_PER_MILLE);
  if (isBusy) return withBusyProgram(scenario);
  return withRenewals(withElections(withScans(withPieces(scenario)), ELECTIONS_PER_MILLE));
}

/**
 * The factor for the number of steps in a seed that gets no special kind of scenario. One seed in eight gets four
 * times as many steps, because a denser run checks more requests for the same CPU time. The factor is computed from
 * the seed's number instead of being drawn, so that the scenarios of all other seeds stay the same.
 */
function stepFactorOf(seed: number): number {
  return seed % 8 === 5 ? 4 : 1;
}

function drawLoaded(seed: number, given: DrawOptions): Scenario {
  const scenario = drawWithOptions(seed, { ...given, library: true, faults: [] });
  if (given.load === "fail_fast") return withFailFast(scenario);
  return given.load === "outage"
    ? withOutage(scenario)
    : withStepUnderLease(withSlowWatcher(withOverwrites(withUpdates(withBacklogs(scenario)))));
}

function drawCalmMoves(seed: number): Scenario {
  return withCalmMoves(
    drawWithOptions(seed, { library: true, faults: [], sessions: false, mode: "eventual" }),
  );
}

function drawOnlyHints(seed: number): Scenario {
  const scenario = drawWithOptions(seed, {
    mode: "eventual",
    antiEntropy: false,
    hintedHandoff: true,
    faults: ["partition", "kill"],
  });
  const steps = scenario.steps.map((step) => step.op === "put" ? { ...step, ttlMs: LONG_TTL_MS } : step);
  return { ...scenario, steps };
}

function drawRestarts(seed: number): Scenario {
  return withRestarts(
    drawWithOptions(seed, { library: true, faults: [], sessions: false, mode: "eventual" }),
  );
}

function drawLeased(seed: number, given: DrawOptions): Scenario {
  return withLeaseFaults(drawWithOptions(seed, { mode: "strong", ...given }));
}

/**
 * Generates a fault-free scenario for a cluster without a cluster file, as in a course project
 * (`manual/course.md`): requests are at `ONE`, and the replicas take turns to coordinate them.
 */
function drawCalmWithoutFile(seed: number): Scenario {
  const sessions = Random.of(seed, "sessions").chance(SESSIONS_PER_MILLE);
  const options = {
    withoutFile: true,
    faults: [],
    coordination: "spread",
    siblings: false,
    copiesMin: 2,
  } as const;
  const scenario = drawWithOptions(seed, { ...options, sessions });
  return {
    ...scenario,
    phases: { ...scenario.phases, healthy: true },
    network: { ...scenario.network, lossPerMille: 0, stragglerPerMille: 0 },
    clocks: [],
  };
}
