/**
 * Refuses to start a member of a grown cluster from a cluster file that lists only that member, and reads the file
 * again for a running replica. `replica/configuration/lone_file.ts` has the reason.
 * @module
 */
import { dirname, join } from "@std/path";
import { fail, ok } from "../base/failure.ts";
import type { Problem } from "../base/problem.ts";
import { isWithout } from "../config/agreed.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { parseConfigText } from "../config/file/config_file.ts";
import { textOf } from "../config/file/text_file.ts";
import { reasonOf } from "../host/disk_error.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { type Listing, listingProblem } from "../replica/configuration/lone_file.ts";
import type { StoredConfiguration } from "../replica/configuration/stored.ts";

/** A replica, the cluster file with which it starts, and its data directory. */
interface Launched {
  readonly id: ReplicaId;
  readonly file: ClusterConfig;
  readonly dataDirectory: string;
}

/** Why the replica must not start with its file, given what its directory has stored; undefined if it may. */
export function loneFileProblem(
  launched: Launched,
  stored: StoredConfiguration | undefined,
): Problem | undefined {
  const { id, file } = launched;
  if (file.isFromEnvironment || stored === undefined) return undefined;
  const agreed = stored.vote.chosen.value;
  if (isWithout(agreed, id)) return undefined;
  const listing = { path: file.local?.mark?.file, ids: ok(idsIn(file)), ...localPlaces(launched) };
  return listingProblem(id, listing, agreed.content);
}

/** Returns a function that reads the cluster file at `path` again; undefined for a replica without a file. */
export function listingReader(launched: Launched, path: string): (() => Listing) | undefined {
  if (launched.file.isFromEnvironment) return undefined;
  return () => ({ path, ...readFile(path), ...localPlaces(launched) });
}

function readFile(path: string): Pick<Listing, "ids" | "content"> {
  let text: string;
  try {
    text = textOf(Deno.readFileSync(path));
  } catch (cause) {
    return { ids: fail(`${path} cannot be read: ${reasonOf(cause)}`) };
  }
  const config = parseConfigText(text, path);
  // Leave out what is wrong. The refusal goes to a client, and the problem may quote a secret in the file.
  if (!config.ok) return { ids: fail(`${path} is invalid (quartet replica --check says why)`) };
  return { ids: ok(idsIn(config.value)), content: config.value.content };
}

function idsIn({ members }: ClusterConfig): ReplicaId[] {
  return members.map(({ id }) => id);
}

/** `--local` keeps the data directories of its replicas side by side. */
function localPlaces({ file, dataDirectory }: Launched): Pick<Listing, "localDirectoryOf"> {
  if (file.local?.mark === undefined) return {};
  return { localDirectoryOf: (id) => join(dirname(dataDirectory), id) };
}
