/**
 * Runs the startup steps that come before a replica opens its store. Real and simulated machines share this code.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { Disk } from "../ports.ts";
import {
  type ConfigurationStart,
  runningConfig,
  spentText,
} from "../replica/configuration/configuration_start.ts";
import { type Consents, keepOnlySpent, siftConsents, withConsents } from "./consent.ts";
import { findStart, readStoredUnlessLost, type Starting, type StartProblem } from "./find_cluster.ts";
import { lastCopyProblem } from "./last_copy.ts";
import { loneFileProblem } from "./lone_file.ts";
import { foreignProblem } from "./owner.ts";
import { namesAt } from "./site.ts";

/** The steps that differ between real and simulated machines. Each may also abort the start by throwing. */
export interface StartPorts {
  /** Called when the configuration is known, before anything is changed. */
  onFound?(start: ConfigurationStart): Promise<void>;
  /** Runs `action` while no replica can use the directory. */
  whileLocked(action: (disk: Disk) => Promise<StartProblem | undefined>): Promise<StartProblem | undefined>;
  tryAddresses(config: ClusterConfig): StartProblem | undefined;
  /** Moves the old data out of the way for `--rebuild`, so that the replica starts with an empty directory. */
  setAside(): Promise<void>;
}

/**
 * Returns what the replica starts with, and the keyspaces for which `--accept-loss` acts. Throws
 * `DamagedConfigurationError` or `UnreadableError`.
 */
export async function prepareStart(
  starting: Starting & Consents,
  ports: StartPorts,
): Promise<Result<{ readonly start: ConfigurationStart } & Pick<Consents, "acceptLoss">, StartProblem>> {
  const { id, file, site } = starting;
  const consents = await siftConsents(starting, id, site);
  const { isRebuilt, acceptLoss, spent, earlier, lacksConfiguration } = consents;
  const foreign = await foreignProblem(site, { cluster: file.cluster, id });
  // Forget the flags of the last start (`--rebuild`, `--accept-loss`) that are no longer given, so that they act
  // when they are next given. Do not do so in another replica's directory: its owner may still have these flags on
  // its command line, and they would then act a second time.
  const forgets = foreign === undefined && earlier.some((flag) => !spent.includes(flag));
  const forget = async (disk: Disk): Promise<undefined> => {
    await keepOnlySpent(consents, { ...site, disk });
  };
  // Forget them at once if the start may fail for lack of a configuration, because `--rebuild` is then the way out.
  if (forgets && lacksConfiguration) await ports.whileLocked(forget);
  const found = await findStart({ ...starting, isRebuilt });
  // Report a foreign directory first, because it may be the real cause: another replica's directory may hold a
  // configuration that does not list this replica.
  if (!found.ok) return fail(foreign ?? withSpent(found.failure, spent, id));
  // `--rebuild` starts as if nothing were stored, so ask the directory that it is about to set aside.
  const stored = isRebuilt ? await readStoredUnlessLost(site) : found.value.stored;
  const loneFile = loneFileProblem({ id, file, dataDirectory: site.directory }, stored);
  if (loneFile !== undefined && foreign === undefined) return fail(loneFile);
  const start = withConsents(found.value, consents);
  if (!start.ok) return fail(withSpent(start.failure, spent, id));
  await ports.onFound?.(start.value);
  const prepared = ok({ start: start.value, acceptLoss });
  // A missing directory needs no further checks. It is created when the store is opened.
  if (await namesAt(site) === undefined) return prepared;
  const problem = await ports.whileLocked(async (disk) => {
    if (forgets && !lacksConfiguration) await forget(disk);
    if (!isRebuilt) return foreign;
    const config = runningConfig(start.value);
    // Try the addresses before setting the data aside. If a port is in use, the start will fail, and the data must
    // stay in place.
    const refusal = ports.tryAddresses(config) ?? await lastCopyProblem({ config, id, site }, acceptLoss);
    if (refusal === undefined) await ports.setAside();
    return refusal;
  });
  return problem === undefined ? prepared : fail(problem);
}

/** Says which flags were ignored, because the remedy of the problem may be one of them. */
function withSpent(problem: StartProblem, spent: readonly string[], id: string): StartProblem {
  if (spent.length === 0) return problem;
  return { ...problem, message: `${spentText(spent, id)}. ${problem.message}` };
}
