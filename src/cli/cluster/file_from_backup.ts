/** Makes the cluster file for a new cluster on this machine that can take a backup. @module */
import { parse, stringify } from "smol-toml";
import { InputError } from "../../backup/files/text.ts";
import { fittedTable } from "../../backup/keyspaces.ts";
import { UsageError } from "../text/arguments.ts";
import { Output } from "../text/output.ts";
import { Progress } from "../text/progress.ts";
import { openBackup } from "../verbs/backup/backup.ts";
import { newClusterFile } from "./new_file.ts";

/** Like `newClusterFile`, with the keyspaces and settings of a backup. Throws `UsageError`. */
export async function fileFromBackup(
  path: string,
  ...made: Parameters<typeof newClusterFile>
): Promise<string> {
  const progress = new Progress(new Output({ isJson: false }));
  using backup = await openBackup(path, progress).finally(() => progress.clear()).catch((error) => {
    throw error instanceof InputError ? new UsageError(`${path}: ${error.message}`) : error;
  });
  const { head: { configuration, created }, config } = backup.contents;
  const { cluster, secret, replica, faults, settings: own } = parse(newClusterFile(...made));
  const keyspaces = [...config.keyspaces].map((
    [name, each],
  ) => [name, fittedTable(configuration, each, made[0])]);
  // The new cluster has no secret, or one of its own.
  const settings = { ...configuration.settings as object, tls: undefined, ...own as object };
  const content = {
    ...configuration,
    cluster,
    secret,
    faults,
    replica,
    settings,
    keyspace: Object.fromEntries(keyspaces),
  };
  return `# The keyspaces and settings are those of ${config.cluster} on ${
    created.replaceAll(/[^\w:.-]/g, "")
  }.\n${stringify(content)}\n`;
}
