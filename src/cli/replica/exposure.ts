/**
 * Refuses a start that would let others into a cluster, or show them its secret. `quartet replica` and its `--check`
 * share these checks.
 * @module
 */
import { advised, type Problem } from "../../base/problem.ts";
import type { ClusterConfig, Listen } from "../../config/cluster.ts";
import { namesTls } from "../../config/agreed.ts";
import { modeAdvice } from "../../config/file/mode_advice.ts";
import { isReadableSecret, modeText, reachableText, secretProblem } from "../../config/file/secret.ts";
import { tellsAccountsApart } from "../../host/socket_owners.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { isGenerated } from "../../protocol/secret_text.ts";
import { type ConfigurationStart, runningConfig } from "../../replica/configuration/configuration_start.ts";
import { isUnjoined } from "../../replica/configuration/stored.ts";
import { causeAndFix, FAIL_EXIT, failing, type Finding, type Topic } from "./finding.ts";

/** What decides who can reach a replica that is about to start. */
export interface Exposure {
  readonly id: ReplicaId;
  /** The cluster file, or the environment variable that replaces it. */
  readonly path: string;
  readonly file: ClusterConfig;
  /** Whether the cluster file itself contains a secret that the replica accepts. */
  readonly isSecretInFile: boolean;
  /** The user id under which the replica runs. */
  readonly account: string | undefined;
  readonly listen: Listen;
  /** What allows a start without a secret: `--insecure`, or `QUARTET_INSECURE`. */
  readonly insecureBy: "flag" | "variable" | undefined;
}

/** All reasons to refuse the start. Without `start`, only those that need no look at the data directory. */
export function exposureFindings(exposure: Exposure, start?: ConfigurationStart): Finding[] {
  const problems: [Topic, Problem | undefined][] = [
    ["secret", (start && lostSecretProblem(exposure, start)) ?? missingSecretProblem(exposure, start)],
    ["secret", readableSecretProblem(exposure)],
    ["tls", start && unnamedTlsProblem(exposure, start)],
  ];
  return problems.flatMap(([topic, problem]) =>
    problem === undefined ? [] : [failing(topic, ...causeAndFix(problem, ""), FAIL_EXIT.change)]
  );
}

/** Only the flag gives a secret up, because the variable is meant to stay in an image or a profile for good. */
function lostSecretProblem({ id, insecureBy }: Exposure, start: ConfigurationStart): Problem | undefined {
  if (!start.hasLostSecret || insecureBy === "flag") return undefined;
  return advised(
    `${id} had a secret at its last start, and has none now`,
    "start it with its secret, in the cluster file or in QUARTET_SECRET; to give the secret up, start it once " +
      "with --insecure",
  );
}

/** Checks the agreed addresses too, because the cluster may have got members that the file does not list. */
function missingSecretProblem(
  { file, listen, insecureBy }: Exposure,
  start: ConfigurationStart | undefined,
): Problem | undefined {
  const options = { isInsecure: insecureBy !== undefined, listen };
  const problem = secretProblem(file, options) ?? (start && secretProblem(runningConfig(start), options));
  if (problem !== undefined) return advised(problem.text, problem.mend);
  if (file.secret !== undefined || options.isInsecure || tellsAccountsApart()) return undefined;
  const local = file.isFromEnvironment
    ? ""
    : "start the cluster with quartet replica --local, which makes a secret, or ";
  return advised(
    "no secret is set, and this system cannot tell accounts apart, so every account could read and write",
    `${local}set QUARTET_SECRET for all replicas and clients; to admit every account, set QUARTET_INSECURE=1`,
  );
}

function readableSecretProblem({ path, isSecretInFile, account }: Exposure): Problem | undefined {
  if (!isSecretInFile) return undefined;
  const file = Deno.statSync(path);
  if (!isReadableSecret(file)) return undefined;
  return advised(
    `other users have access to the secret in ${path} (mode ${modeText(file)})`,
    `${modeAdvice(path, file, account)}, or mount it with mode 0440`,
  );
}

/** Requires a choice of `tls` where a secret would otherwise suggest that the network learns nothing. */
function unnamedTlsProblem({ path, file, listen }: Exposure, start: ConfigurationStart): Problem | undefined {
  if (file.secret === undefined) return undefined;
  const config = runningConfig(start);
  const reachable = reachableText(config, listen);
  if (reachable === undefined || namesTls(file.content) || namesTls(config.content)) return undefined;
  const cause =
    `tls is not set, and ${reachable}: the network would see all values, and the secret of HTTP clients`;
  return advised(cause, tlsAdvice(start, path));
}

/**
 * Leads a running cluster to the value that it has. Any other value would take effect on this replica alone, and cut it
 * off from the others.
 */
function tlsAdvice({ file, stored, edits = [] }: ConfigurationStart, path: string): string {
  const where = file.isFromEnvironment ? "in the environment" : `under [settings] in ${path}`;
  const line = (mode: string): string => file.isFromEnvironment ? `QUARTET_TLS=${mode}` : `tls = "${mode}"`;
  if (isUnjoined(stored)) {
    const canUseTls = isGenerated(file.secret!) || file.tlsFiles !== undefined;
    const secret = canUseTls ? "" : ", with a secret from quartet client secret --first";
    return `add ${
      line("required")
    } ${where}${secret}; write "off" if the other replicas already run without TLS`;
  }
  const isDeleted = edits.some(({ path }) => path.join() === "settings,tls");
  if (isDeleted) {
    const deleted = file.isFromEnvironment ? "QUARTET_TLS" : "the deleted line";
    return `put ${deleted} back ${where}; quartet client setting shows the cluster's value`;
  }
  return `add ${
    line("off")
  } ${where}, as the cluster has it; when all replicas have restarted with that line, turn ` +
    "TLS on with quartet client setting tls preferred (see quartet help security)";
}
