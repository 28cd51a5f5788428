/** Prepares the start of a replica that is configured by environment variables instead of a cluster file. @module */
import { join } from "@std/path";
import { attempt } from "../base/attempt.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { REAL_CLOCK } from "../client/real_clock.ts";
import { type ClusterConfig, placeText } from "../config/cluster.ts";
import { isMissing } from "../host/disk_error.ts";
import type { ProcessOptions } from "../host/process.ts";
import { UnreadableError } from "../host/unreadable.ts";
import { type ConfigurationStart, startOf } from "../replica/configuration/configuration_start.ts";
import type { Known } from "../messages/configuration.ts";
import type { Starting } from "./find_cluster.ts";
import { LiveMembers } from "./live_members.ts";
import { emptyOut, finishEmptying } from "./set_aside.ts";
import { findView } from "./view_directory.ts";
import { parseView, SPELLINGS } from "./view_start.ts";
import { overHttp, ViewRequests } from "./view_requests.ts";

/**
 * The file in which version 0.1.0 kept the members. It is used until the directory has stored an agreed change of the
 * initial configuration.
 */
export const VIEW_FILE = "view.json";

/** The content of `VIEW_FILE`. */
interface StoredView {
  /** The members and `K` from the environment, as JSON. The file is ignored if the environment has changed since. */
  readonly configured: string;
  readonly view: { readonly at_ms: number; readonly members: readonly string[]; readonly copies?: number };
}

/** What the flags, and the cluster file or the environment, say about a replica. */
export type Launch =
  & Pick<ProcessOptions, "id" | "dataDirectory" | "view" | "afterLeaving">
  & Pick<Starting, "file" | "oldView">;

/** Reads the environment and the directory. `data` is the value of `--data`. Throws `UnreadableError`. */
export async function openView(
  env: ReadonlyMap<string, string>,
  { data, secret, oldSecret, onLeft }: {
    readonly data: string | undefined;
    readonly secret: string | undefined;
    readonly oldSecret?: string | undefined;
    /** Called after this member was removed, with the directory to which its old data has been moved. */
    readonly onLeft: (aside: string) => void;
  },
): Promise<Result<Launch, string>> {
  const found = await findView(env, data);
  if (!found.ok) return found;
  const { id, dataDirectory, config } = found.value;
  const file: ClusterConfig = {
    ...config,
    ...(secret !== undefined && { secret }),
    ...(oldSecret !== undefined && { oldSecret }),
  };
  const addresses = config.members.map(({ http }) => placeText(http!));
  const self = addresses[config.members.findIndex((member) => member.id === id)]!;
  const copies = Number(env.get("K")) || undefined;
  const requests = new ViewRequests(overHttp(() => live.config));
  const live: LiveMembers = new LiveMembers({ self, copies, clock: REAL_CLOCK, requests });
  /** Builds the initial configuration (number 0) with the given members, instead of those in the environment. */
  const firstWith = (members: readonly string[], tls?: string): Result<Known, string> => {
    const changed = new Map([...env, ["VIEW", members.join()], ["IPPORT", self], ["PORT", ""]]);
    if (tls !== undefined) changed.set("QUARTET_TLS", tls);
    const views = SPELLINGS.map((spell) => parseView(changed, spell));
    const other = views.find((each) => each.ok && each.value.id === id) ?? views[0]!;
    return other.ok ? ok({ number: 0, value: { content: other.value.config.content } }) : other;
  };
  const afterLeaving = async (last: ClusterConfig): Promise<ConfigurationStart> => {
    onLeft(await emptyOut(dataDirectory));
    // Keep TLS on if a command has turned it on, because this server still accepts the secret of the cluster.
    const { tls } = last.settings;
    const first = firstWith([self], tls === "off" ? undefined : tls);
    if (!first.ok) throw new TypeError(first.failure);
    const alone = startOf({ id, file, stored: undefined, isNew: true, joined: first.value });
    if (!alone.ok) throw new TypeError(alone.failure.message);
    return alone.value;
  };
  await finishEmptying(dataDirectory);
  const earlier = await readView(dataDirectory);
  if (!earlier.ok) return earlier;
  const view = earlier.value?.configured === JSON.stringify({ at_ms: 0, members: addresses, copies })
    ? earlier.value.view
    : undefined;
  return ok({
    id,
    dataDirectory,
    afterLeaving,
    file,
    oldView: view && firstWith(view.members),
    view: live,
  });
}

/** The content of `VIEW_FILE`; undefined if the file is missing. Throws `UnreadableError`. */
async function readView(directory: string): Promise<Result<StoredView | undefined, string>> {
  const path = join(directory, VIEW_FILE);
  const wayOut = "remove it to start with the members in VIEW";
  const text = await Deno.readTextFile(path).catch((cause) => {
    if (isMissing(cause)) return undefined;
    throw new UnreadableError({ name: path, directory, wayOut }, cause);
  });
  if (text === undefined) return ok(undefined);
  const stored = attempt(() => JSON.parse(text));
  const members: unknown = stored?.view?.members;
  const isValid = Array.isArray(members) && members.every((member) => typeof member === "string");
  return isValid ? ok(stored) : fail(`${path} is damaged; ${wayOut}`);
}
