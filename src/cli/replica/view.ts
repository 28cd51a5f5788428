/** What a replica starts with when the environment takes the place of the cluster file. @module */
import { join } from "@std/path";
import { fail, ok, type Result } from "../../base/failure.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import type { ProcessOptions } from "../../host/process.ts";
import { type ConfigurationStart, startOf } from "../../replica/configuration/stored.ts";
import { type Consents, siftConsents, type Sifted } from "./consent.ts";
import { hasStore, readStored } from "./find_cluster.ts";
import { LiveMembers } from "./live_members.ts";
import { emptyOut, finishEmptying } from "./set_aside.ts";
import { siteAt } from "./site.ts";
import { findView } from "./view_directory.ts";
import { parseView, SPELLINGS } from "./view_start.ts";
import { overHttp, ViewRequests } from "./view_requests.ts";

/** The file in which version 0.1.0 kept the members. It counts until the directory has a configuration. */
export const VIEW_FILE = "view.json";

/** The content of that file. */
interface StoredView {
  /** The members and `K` from the environment, as JSON. The file is void if they have changed. */
  readonly configured: string;
  readonly view: { readonly at_ms: number; readonly members: readonly string[]; readonly copies?: number };
}

type ViewProcess = Pick<ProcessOptions, "id" | "dataDirectory" | "start" | "view" | "afterLeaving">;

/** Reads the environment and the directory. `data` is the value of `--data`. Throws `UsageError`. */
export async function openView(
  env: ReadonlyMap<string, string>,
  { data, secret, oldSecret, consents: given = { isRebuilt: false, acceptLoss: [] }, onLeft }: {
    readonly data: string | undefined;
    readonly secret: string | undefined;
    readonly oldSecret?: string | undefined;
    readonly consents?: Consents;
    /** Called with the directory that has the data of a removed member. */
    readonly onLeft: (aside: string) => void;
  },
): Promise<Result<ViewProcess & { readonly consents: Sifted }, string>> {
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
  /** A start from other members than those in the environment. */
  const startWith = (
    members: readonly string[],
    { isNew }: { readonly isNew: boolean },
  ): Result<ConfigurationStart, string> => {
    const changed = new Map([...env, ["VIEW", members.join()], ["IPPORT", self], ["PORT", ""]]);
    const views = SPELLINGS.map((spell) => parseView(changed, spell));
    const other = views.find((each) => each.ok && each.value.id === id) ?? views[0]!;
    if (!other.ok) return other;
    return startOf({
      id,
      file,
      stored: undefined,
      isNew,
      joined: { number: 0, value: { content: other.value.config.content } },
    });
  };
  const afterLeaving = async (): Promise<ConfigurationStart> => {
    onLeft(await emptyOut(dataDirectory));
    const alone = startWith([self], { isNew: true });
    if (!alone.ok) throw new TypeError(alone.failure);
    return alone.value;
  };
  await finishEmptying(dataDirectory);
  const consents = await siftConsents(given, id, siteAt(dataDirectory));
  const { isRebuilt } = consents;
  const stored = isRebuilt ? undefined : await readStored(siteAt(dataDirectory));
  const earlier = await readView(dataDirectory);
  if (!earlier.ok) return earlier;
  const view = earlier.value?.configured === JSON.stringify({ at_ms: 0, members: addresses, copies })
    ? earlier.value.view
    : undefined;
  const isNew = isRebuilt || !await hasStore(siteAt(dataDirectory));
  // A configuration that version 0.1.0 has outlived, after a step back to it, is still number 0.
  const isViewNewer = view !== undefined && (stored?.vote.chosen.number ?? 0) === 0;
  const start = isViewNewer ? startWith(view.members, { isNew }) : startOf({ id, file, stored, isNew });
  if (!start.ok) return start;
  return ok({
    ...{ id, dataDirectory, afterLeaving, consents },
    start: start.value,
    view: new LiveMembers({ self, copies, clock: REAL_CLOCK, requests: new ViewRequests(overHttp(secret)) }),
  });
}

async function readView(directory: string): Promise<Result<StoredView | undefined, string>> {
  const path = join(directory, VIEW_FILE);
  try {
    const stored = JSON.parse(await Deno.readTextFile(path));
    if (stored.view.members.every((member: unknown) => typeof member === "string")) return ok(stored);
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound || cause instanceof Deno.errors.NotADirectory) {
      return ok(undefined);
    }
  }
  return fail(`${path} is damaged; remove it to start with the members in VIEW`);
}
