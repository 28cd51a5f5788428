/** Generates the cluster file for a new cluster into which a backup can be restored. @module */
import { parse, stringify } from "smol-toml";
import { leftOutLines } from "../../backup/files/coverage.ts";
import type { Contents } from "../../backup/files/backup_file.ts";
import { fittedTable } from "../../backup/keyspaces.ts";
import { printable } from "../../base/printable.ts";
import { isLoopback } from "../../config/cluster.ts";
import { Output } from "../text/output.ts";
import { Progress } from "../text/progress.ts";
import { contentsOf } from "../verbs/backup/backup.ts";
import { newClusterFile } from "./new_file.ts";

/** Verifies the backup in `--from`. Throws `UsageError`. */
export function backupFrom(path: string): Promise<Contents> {
  return contentsOf(path, new Progress(new Output({ isJson: false })));
}

/**
 * Generates a cluster file like `newClusterFile`, but with the keyspaces and settings of a backup. Prints a warning
 * for each thing that the new cluster will lack, such as some copies of a keyspace.
 */
export function fileFromBackup(backup: Contents, ...made: Parameters<typeof newClusterFile>): string {
  const { head: { configuration, created }, config } = backup;
  const output = new Output({ isJson: false });
  for (const text of lossesOf(backup, ...made)) output.note(`warning: ${printable(text)}`);
  const { cluster, secret, replica, faults, settings: own } = parse(newClusterFile(...made));
  const keyspaces = [...config.keyspaces].map((
    [name, each],
  ) => [name, fittedTable(configuration, each, made[0])]);
  const isRemote = made[1].places?.some(({ host }) => !isLoopback(host));
  const tls = secret === undefined || isRemote ? (own as { tls?: string }).tls : config.settings.tls;
  const settings = { ...configuration.settings as object, tls };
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

function lossesOf(backup: Contents, ...[count, { secret }]: Parameters<typeof newClusterFile>): string[] {
  const { keyspaces, settings: { tls } } = backup.config;
  const losses = [...keyspaces.values()].filter(({ replication }) => replication > count).map((
    { name, replication },
  ) => `${name} gets ${count} of its ${replication} copies; to keep all, use ${replication} replicas`);
  if (tls !== "off" && secret === undefined) {
    losses.push(
      `tls = "${tls}" is dropped, because this cluster has no secret; quartet client init --from keeps it`,
    );
  }
  return [...losses, ...leftOutLines(backup).map((line) => `the backup has ${line}`)];
}
