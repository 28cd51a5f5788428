/** How a simulated operator chooses among restored copies, for which `status` recommends nothing. @module */
import { acceptLoss, rebuild, type Remedy } from "../../protocol/remedy.ts";
import type { Status } from "../../protocol/status.ts";

/**
 * Answers each replica that asks which copy of a keyspace to keep. Keeps the copy of that replica, unless the keyspace
 * has gone on without it, and has a later write.
 */
export function chooseCopies(statuses: readonly Status[]): Remedy[] {
  const copies = statuses.flatMap(({ id, groups = [] }) =>
    groups.map(({ keyspace, undecided, generation = 0, last_stamp = 0 }) => (
      { id, keyspace, undecided, generation, last_stamp }
    ))
  );
  return copies.filter(({ undecided }) => undecided).map(({ id, keyspace, generation, last_stamp }) => {
    const successors = copies.filter((copy) => copy.keyspace === keyspace && copy.generation > generation);
    const isOutdated = successors.some((copy) => copy.last_stamp > last_stamp);
    return isOutdated ? rebuild(id) : acceptLoss(id, keyspace);
  });
}
