/**
 * Tells an edit of the cluster file that was made after a command from one that was made before it.
 *
 * A start cannot see the difference. Say that commands set a value to 3000 and then to 4000, and the next start finds
 * 3000 in the file. If the operator wrote that between the commands, to keep the file up to date, it must not undo the
 * second one. If the operator wrote it after both, it must take effect. So a running replica reads its file whenever the
 * cluster changes a value, and records what the file says at that time.
 * @module
 */
import type { ClusterTable } from "../../config/agreed.ts";
import { type Edit, editsBetween, placingEdits } from "../../config/edits.ts";

/** What the cluster file had for each field when the cluster last changed that field. */
export interface FileRecord {
  /**
   * The newest configuration that the record covers. Release 0.15.0 kept the record without updating it, which
   * shows here.
   */
  readonly number: number;
  readonly values: readonly Edit[];
}

/**
 * The values of a record after the cluster has made the edits `agreed`. `file` is the cluster file as it is now;
 * undefined if it cannot be read, and the values of these fields are then unknown.
 */
export function valuesAfter(
  values: readonly Edit[],
  agreed: readonly Edit[],
  file: ClusterTable | undefined,
): Edit[] {
  const kept = values.filter((each) => editAt(agreed, each) === undefined);
  if (file === undefined) return kept;
  const written = editsBetween({}, file);
  const recorded = optionEdits(agreed).map((edit) => editAt(written, edit) ?? { ...edit, value: undefined });
  return [...kept, ...recorded];
}

/** The edits whose field had another value in the file when the cluster last changed it. */
export function laterEdits(values: readonly Edit[], edits: readonly Edit[]): Edit[] {
  return optionEdits(edits).filter((edit) => {
    const recorded = editAt(values, edit);
    return recorded !== undefined && JSON.stringify(recorded.value) !== JSON.stringify(edit.value);
  });
}

/**
 * The edits of settings and options. Edits of members, keyspaces, placement and `tls` are left out: an outdated file
 * that is copied to the replicas late would count as a later edit, and could then delete data or end the encryption.
 */
function optionEdits(edits: readonly Edit[]): Edit[] {
  const placing = placingEdits(edits);
  const isTls = ({ path }: Edit): boolean => path.join() === "settings,tls";
  return edits.filter((edit) => edit.path[0] !== "replica" && !placing.includes(edit) && !isTls(edit));
}

function editAt(edits: readonly Edit[], { path }: Edit): Edit | undefined {
  return edits.find((edit) => edit.path.join() === path.join());
}
