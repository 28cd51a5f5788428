/** Finds out which replica owns a data directory, without opening its store. @module */
import { prefixed } from "../base/problem.ts";
import { startWith } from "../protocol/remedy.ts";
import { type Owner, wrongOwner } from "../storage/identity.ts";
import type { StartProblem } from "./find_cluster.ts";
import { ownerAt, type Site } from "./site.ts";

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
