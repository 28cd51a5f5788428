/** The file in a data directory that keeps the agreed configuration. @module */
import { join } from "@std/path";
import { type Agreed, type ClusterTable, contentHash, isSameContent } from "../../config/agreed.ts";
import type { VoterState } from "../../consensus/register.ts";
import { syncDirectory } from "../../host/deno_disk.ts";
import { UsageError } from "../text/arguments.ts";

/** The name of the file. */
export const CONFIGURATION_FILE = "configuration.json";

/** The content of the file. Disk format: fields may only be added. */
export interface StoredConfiguration {
  /** The vote of this replica, and the newest agreed configuration that this replica knows. */
  readonly vote: VoterState<Agreed>;
  /** The content of the cluster file when the file was last processed; see `isEdited`. */
  readonly file: ClusterTable;
  /** Hashes of the latest agreed contents. A cluster file with such a hash does not count as edited. */
  readonly past?: readonly string[];
}

const PAST_MAX = 1000;

/**
 * Whether the cluster file was edited, and so overrides the agreed configuration. Always false while keys are
 * being moved. Why: the other replicas could reject this replica, and the move would then stall.
 */
export function isEdited({ vote, file, past = [] }: StoredConfiguration, content: ClusterTable): boolean {
  return vote.chosen.value.step === undefined && !isSameContent(file, content) &&
    !past.includes(contentHash(content));
}

/** Returns a copy of the stored configuration with the given vote. */
export function withVote(
  { file, past = [] }: Omit<StoredConfiguration, "vote">,
  vote: VoterState<Agreed>,
): StoredConfiguration {
  const hash = contentHash(vote.chosen.value.content);
  return { vote, file, past: past.includes(hash) ? past : [...past, hash].slice(-PAST_MAX) };
}

/** Reads the file; undefined if the file is missing or unreadable. Throws `UsageError` for a damaged file. */
export async function readConfiguration(directory: string): Promise<StoredConfiguration | undefined> {
  const path = join(directory, CONFIGURATION_FILE);
  let text: string;
  try {
    text = await Deno.readTextFile(path);
  } catch (cause) {
    // Operating system errors have a code. An unreadable directory is reported later during startup.
    if ((cause as { readonly code?: string }).code !== undefined) return undefined;
    throw cause;
  }
  try {
    const stored = JSON.parse(text) as StoredConfiguration;
    if (typeof stored.vote.chosen.number === "number" && typeof stored.file === "object") return stored;
  } catch {
    // The file is not valid JSON, or lacks the required fields.
  }
  // The file must not be removed during a change. Why: the file holds this replica's vote, which the other
  // voters may rely on.
  throw new UsageError(
    `${path} is damaged; remove it to start with the cluster file, but not while the configuration is being changed`,
  );
}

/** Stores the configuration. Resolves when the configuration is on disk. */
export async function writeConfiguration(directory: string, stored: StoredConfiguration): Promise<void> {
  const path = join(directory, CONFIGURATION_FILE);
  await Deno.writeTextFile(`${path}.new`, JSON.stringify(stored), { mode: 0o600 });
  using file = await Deno.open(`${path}.new`, { write: true });
  await file.syncData();
  await Deno.rename(`${path}.new`, path);
  await syncDirectory(directory);
}
