/** What commands say when the agreed configuration has a key or a value that this release does not know. @module */
import { causeOf } from "../../base/problem.ts";
import { configOf } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ConfigProblem } from "../../config/table.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { UsageError } from "../text/arguments.ts";

/**
 * The message for an agreed configuration that this client cannot parse. It omits the usual advice on how to correct
 * each problem: the replicas have accepted the configuration, so the client is probably too old.
 */
export function unreadableText(problems: readonly ConfigProblem[]): string {
  const causes = problems.map((problem) => `${problem.path}: ${causeOf(problem)}`).join(", ");
  return `this client cannot read the configuration, which is probably newer than the client (${causes}); ` +
    "use the same release of quartet as the replicas";
}

/**
 * Parses the agreed configuration, for a command that cannot go on without it. Throws `UsageError` if parsing fails.
 */
export function requireConfig(agreed: Agreed): ClusterConfig {
  const config = configOf(agreed);
  if (!config.ok) throw new UsageError(unreadableText(config.failure));
  return config.value;
}
