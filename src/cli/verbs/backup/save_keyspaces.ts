/** Reads the keyspaces of a backup, as far as they can be read, and tells what is missing. @module */
import { isPassing } from "../../../backup/cluster.ts";
import type { BackupWriter } from "../../../backup/files/backup_file.ts";
import type { Reading, Sink } from "../../../backup/read.ts";
import { counted } from "../../../base/counted.ts";
import { causeOf } from "../../../base/problem.ts";
import { QuartetError } from "../../../client/library/quartet_error.ts";
import type { KeyspaceConfig } from "../../../config/keyspace.ts";
import type { ErrorCode } from "../../../protocol/error_codes.ts";
import { HALF_RESTORED_ADVICE, type Job, operatorAdvice } from "./job.ts";

/** Something that a backup was asked for, and could not read. */
export interface Shortfall {
  readonly code: ErrorCode;
  readonly cause: string;
  readonly advice: string;
}

/** How long later keyspaces wait for missing replicas, once one keyspace has waited for the whole `--timeout`. */
const LATER_PATIENCE_MS = 3000;

const TOKEN_ADVICE = "use the secret or a token that reads all, or choose with --keyspace";
const STATUS_ADVICE = "see quartet client status, and back up again";
const WAIT_ADVICE = "bring the replicas back, or wait longer with --timeout";

/**
 * Adds the keyspaces to a backup, and returns what is missing. With `acceptsDoubt`, a keyspace that may lack writes
 * does not count as missing. Throws `QuartetError` if no keyspace can be read.
 */
export async function saveKeyspaces(
  job: Job,
  writer: BackupWriter,
  { keyspaces, acceptsDoubt }: {
    readonly keyspaces: readonly KeyspaceConfig[];
    readonly acceptsDoubt: boolean;
  },
): Promise<Shortfall[]> {
  const shortfalls: Shortfall[] = [];
  if (job.hiddenKeyspaces > 0 && job.call.keyspace === undefined) {
    const cause = `the token cannot read ${counted(job.hiddenKeyspaces, "keyspace")}`;
    shortfalls.push({ code: "forbidden", cause, advice: TOKEN_ADVICE });
  }
  // Record the times of writes if the file may be what is left of a cluster, because `restore --since` needs them.
  const hasTimes = acceptsDoubt || job.cluster.live.length < job.config.members.length;
  let savedCount = 0;
  for (const keyspace of keyspaces) {
    const read = async (sink: Sink): Promise<Reading> => {
      const { index, doubt, advice } = await readKeyspace(job, keyspace, sink);
      if (doubt !== undefined && !acceptsDoubt) {
        shortfalls.push({ code: "unavailable", cause: `${keyspace.name} ${doubt}`, advice });
      }
      return { index, doubt };
    };
    try {
      await writer.add(keyspace.name, read, { hasTimes });
      savedCount++;
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      if (isPassing(error)) shortenWait(job);
      const cause = `${keyspace.name} cannot be read: ${causeOf(error.failure)}`;
      shortfalls.push({ code: error.code, cause, advice: adviceFor(error) });
    }
  }
  if (savedCount === 0) throw shortfallError("no backup was made", shortfalls);
  return shortfalls;
}

/** The error that ends a backup. `outcome` says what has become of the file. Requires: `shortfalls` is not empty. */
export function shortfallError(outcome: string, shortfalls: readonly Shortfall[]): QuartetError {
  const causes = shortfalls.map(({ cause }) => cause);
  const advice = new Set(shortfalls.map(({ advice }) => advice));
  const message = `${outcome}: ${[...causes, ...advice].join("; ")}`;
  return new QuartetError({ code: shortfalls[0]!.code, message, definite: true });
}

/** Reads a keyspace, from fewer replicas if need be. `advice` says how to get a copy without `doubt`. */
async function readKeyspace(
  job: Job,
  keyspace: KeyspaceConfig,
  sink: Sink,
): Promise<Reading & { readonly advice: string }> {
  const reading = await job.copy("backup", { keyspace, acceptsDoubt: true }, sink);
  if (reading.doubt !== undefined) {
    shortenWait(job);
    return { ...reading, advice: WAIT_ADVICE };
  }
  const doubt = job.isHalfRestored(keyspace) ? "was read while its restore was incomplete" : undefined;
  return { ...reading, doubt, advice: HALF_RESTORED_ADVICE };
}

/** Shortens the wait for missing replicas. Otherwise each keyspace could cost the whole `--timeout` again. */
function shortenWait(job: Job): void {
  job.cluster = { ...job.cluster, patienceMs: Math.min(job.cluster.patienceMs, LATER_PATIENCE_MS) };
}

function adviceFor(error: QuartetError): string {
  const { failure } = error;
  if (failure.code === "forbidden") return TOKEN_ADVICE;
  return operatorAdvice(failure) ?? (isPassing(error) ? WAIT_ADVICE : STATUS_ADVICE);
}
