/** Finds out which replica owns a data directory, without opening its store. @module */
import { prefixed } from "../base/problem.ts";
import { startWith } from "../protocol/remedy.ts";
import { IDENTITY_FILES, IDENTITY_FORMAT, type Owner, parseOwner, wrongOwner } from "../storage/identity.ts";
import { readSealed } from "../storage/sealed_file.ts";
import type { StartProblem } from "./find_cluster.ts";
import { namesAt, requireLost, type Site } from "./site.ts";

/**
 * The owner that the directory's identity files name. Undefined if all these files are missing or damaged; opening
 * the store reports that later. Throws `UnreadableError`.
 */
export async function ownerAt(site: Site): Promise<Owner | undefined> {
  const names = await namesAt(site) ?? [];
  for (const file of IDENTITY_FILES.filter((name) => names.includes(name))) {
    const sealed = await readSealed(site.disk, file, "identity", IDENTITY_FORMAT)
      .catch((cause) => requireLost(site, cause, file));
    const owner = sealed && parseOwner(file, sealed);
    if (owner?.ok) return owner.value;
  }
}

export async function foreignProblem(
  site: Site,
  who: Pick<Owner, "cluster" | "id">,
): Promise<StartProblem | undefined> {
  const owner = await ownerAt(site);
  if (owner === undefined) return undefined;
  if (owner.cluster === who.cluster && owner.id === who.id) return undefined;
  return {
    ...prefixed(`${site.directory}: `, wrongOwner(owner, who)),
    remedy: startWith(
      [who.id],
      "",
      `starts ${who.id} with its own directory, or with an empty one`,
    ),
  };
}
