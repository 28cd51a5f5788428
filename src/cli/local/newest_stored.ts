/** Reads the configuration of a local cluster from the data directories of its replicas. @module */
import type { StoredConfiguration } from "../../replica/configuration/stored.ts";
import { readStored } from "../../start/find_cluster.ts";
import { siteAt } from "../../start/site.ts";

/** The stored configuration with the highest number. Skips a damaged file, because its replica reports the damage. */
export async function newestStored(directories: readonly string[]): Promise<StoredConfiguration | undefined> {
  const all = await Promise.all(directories.map((each) => readStored(siteAt(each)).catch(() => undefined)));
  return all.flatMap((each) => each ?? []).sort((a, b) => b.vote.chosen.number - a.vote.chosen.number)[0];
}
