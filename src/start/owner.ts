/** To which replica a data directory belongs, before it is opened. @module */
import { prefixed } from "../base/problem.ts";
import { startWith } from "../protocol/remedy.ts";
import { IDENTITY_FILES, IDENTITY_FORMAT, type Owner, parseOwner, wrongOwner } from "../storage/identity.ts";
import { readSealed } from "../storage/sealed_file.ts";
import type { StartProblem } from "./find_cluster.ts";
import type { Site } from "./site.ts";

/** Undefined if no copy of the identity can be read. The cause is reported when the directory is opened. */
export async function ownerAt({ disk }: Site): Promise<Owner | undefined> {
  const names: readonly string[] = await disk.list().catch(() => []);
  for (const file of IDENTITY_FILES.filter((name) => names.includes(name))) {
    const sealed = await readSealed(disk, file, "identity", IDENTITY_FORMAT).catch(() => undefined);
    const owner = sealed && parseOwner(file, sealed);
    if (owner?.ok) return owner.value;
  }
}

export async function foreignProblem(
  site: Site,
  who: Pick<Owner, "cluster" | "id">,
): Promise<StartProblem | undefined> {
  const owner = await ownerAt(site);
  if (owner === undefined || owner.cluster === who.cluster && owner.id === who.id) return undefined;
  return {
    ...prefixed(`${site.directory}: `, wrongOwner(owner, who)),
    remedy: startWith(
      [who.id],
      "",
      `starts ${who.id} with its own directory, or with an empty one`,
    ),
  };
}
