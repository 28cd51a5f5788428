/** Logs each edit of the cluster file that has no effect, once, with the reason and a way out. @module */
import { type ClusterTable, configOf } from "../../config/agreed.ts";
import { type Edit, editsText, placingEdits, unmetEdits, withEdits } from "../../config/edits.ts";
import { problemsText } from "../../config/table.ts";
import type { Log } from "../../ports.ts";
import { localEdits, openEdits } from "./baseline.ts";
import type { ConfigurationStart } from "./configuration_start.ts";

export class IgnoredEdits {
  readonly #log: Log;
  /** The edits that are not agreed, and not logged as ignored yet. A later configuration may still override them. */
  #edits: readonly Edit[];

  constructor({ edits = [] }: ConfigurationStart, log: Log) {
    this.#edits = edits;
    this.#log = log;
  }

  /**
   * Logs the edits that have turned out to have no effect. Called at startup, and when a newer configuration is on
   * disk.
   */
  check(start: ConfigurationStart): void {
    if (this.#edits.length === 0) return;
    const { value, value: { content } } = start.stored.vote.chosen;
    const open = openEdits(start);
    const local = withEdits(content, localEdits(value, open));
    const ignored = unmetEdits(withEdits(local, placingEdits(open)), this.#edits);
    this.#edits = unmetEdits(content, this.#edits).filter((edit) => !ignored.includes(edit));
    const [source, wayOut] = start.file.isFromEnvironment
      ? ["change of the environment", "use quartet client setting, or change the members over HTTP"]
      : [
        "edit of the cluster file",
        "use quartet client setting, keyspace or member, or apply for the whole file",
      ];
    const reasonOf = (edit: Edit): string => reasonFor(edit, { content, open, ignored });
    for (const [reason, edits] of Map.groupBy(ignored, reasonOf)) {
      this.#log.write("warn", `the ${source} (${editsText(edits)}) is ignored, because ${reason}; ${wayOut}`);
    }
  }
}

function reasonFor(
  { path }: Edit,
  { content, open, ignored }: {
    readonly content: ClusterTable;
    readonly open: readonly Edit[];
    readonly ignored: readonly Edit[];
  },
): string {
  const table = path.slice(0, 2);
  const isTableEdited = ignored.some((edit) => edit.path.join() === table.join());
  if (path.length === 3 && !isTableEdited && unmetEdits(content, [{ path: table, value: true }]).length > 0) {
    return `the cluster has no ${table.join(" ")}`;
  }
  const placing = placingEdits(open);
  const local = open.filter((edit) => !placing.includes(edit));
  const edited = configOf({ content: withEdits(content, local) });
  if (!edited.ok && local.some((edit) => edit.path.join() === path.join())) {
    return `it does not fit the agreed configuration (${problemsText(edited.failure)})`;
  }
  return "the cluster has agreed on something else, and a file that may be outdated must not undo that";
}
