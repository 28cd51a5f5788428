/** The commands that the dashboard offers for starting a replica that is down. @module */
import type { ClusterConfig } from "../../config/cluster.ts";
import { startAgain } from "../../protocol/remedy.ts";
import type { Status } from "../../protocol/status.ts";
import { typedRemedies } from "../../view/remedies.ts";

/**
 * The command that starts the replica `id`. `statuses` has the last status that each member has sent. If the member
 * has sent none, the command may contain placeholders.
 */
export function startCommand(id: string, { local }: ClusterConfig, statuses: readonly Status[]): string {
  const flags = local?.mark && statuses.map(localFlags).find(Boolean);
  if (flags) return `quartet replica --local restart ${id} ${flags}`;
  return typedRemedies([startAgain(id)], statuses)[0]!.command;
}

/**
 * The `--config` and `--data` flags with which `quartet replica --local` runs the whole cluster, derived from the start
 * command of one replica. If that replica has `--data DIR/ID`, the cluster has `--data DIR`.
 */
function localFlags({ start }: Status): string | undefined {
  const match = / (--config .+) --id (\S+) (--data .+?)[\\/]\2(['"]?)(?: --|$)/.exec(start?.command ?? "");
  if (match === null) return undefined;
  const [, config, , data, closingQuote] = match;
  return `${config} ${data}${closingQuote}`;
}
