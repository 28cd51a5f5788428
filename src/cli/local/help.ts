/** The flags and the help page of `quartet replica --local`. @module */
import { ERRORS } from "../../protocol/error_codes.ts";
import type { Flags } from "../text/arguments.ts";
import { EXIT_MISUSE } from "../text/exit_codes.ts";
import { flagLines, rowLines } from "../text/help_text.ts";
import { CLUSTER_VERBS } from "./cluster_command.ts";

/** The number of replicas in a new cluster if the command line gives no number. */
export const REPLICAS_DEFAULT = 4;

/** The exit codes of failures, for the help page. */
export const LOCAL_EXITS =
  `${ERRORS.unavailable.exit} if the command fails, and ${EXIT_MISUSE} if the command line or the cluster file is wrong`;

export const LOCAL_FLAGS: Flags = {
  config: { value: "FILE", help: "cluster file (default: cluster.toml, else quartet-local/cluster.toml)" },
  data: {
    value: "DIR",
    help: "directory for all replicas of your own cluster file (default: in your state directory)",
  },
  binary: { value: "FILE", help: "run the replicas with this compiled quartet" },
  from: {
    value: "FILE",
    help: "make a cluster with a backup's keyspaces and settings; implies --other-ports",
  },
  private: { help: "give the cluster a secret, even on Linux; later starts keep it" },
  insecure: { help: "let every account of this machine use the cluster, until it stops" },
  "other-ports": { help: "start on other ports if another cluster of yours has those of this one" },
  detach: { help: "start in the background", short: "d" },
  follow: { help: "with logs: also show new lines", short: "f" },
  json: { help: "with status: print one JSON object" },
  orphans: { help: "with clean: list the data of deleted projects, and remove it after asking" },
  yes: { help: "with clean --orphans: do not ask" },
  rebuild: { help: "with restart: set the data aside and refill the replica from the others" },
  restore: { help: "with restart: stop all named replicas, then start them from copies" },
  "accept-loss": {
    value: "KEYSPACE",
    help: "with restart: continue a strong keyspace from this replica alone",
  },
  help: { help: "show this text", short: "h" },
};

export function localPage(typed: string, exits: string): string {
  const verbs = Object.entries(CLUSTER_VERBS).map(([verb, [ids, help]]) =>
    [`${verb} ${ids}`.trimEnd(), help] as const
  );
  return `${typed} – runs a cluster on this machine

USAGE
  ${typed} [N|VERB] [FLAG…]

DESCRIPTION
Without a verb, starts the replicas of the cluster file and shows their logs. Ctrl-C stops them. If there is no cluster
file, it makes one in quartet-local, with N replicas (default: ${REPLICAS_DEFAULT}). A client in this directory or below it finds the cluster.
If another account has its ports, it gets others. -d keeps it running after you log out. The verbs also control replicas
that you have started by hand from the same cluster file.
If only the file in quartet-local is missing, a start writes it again from the data.
A cluster that was started with --config or --data needs the same flags in later commands. See also: quartet help lab

VERBS
${rowLines(verbs).join("\n")}

FLAGS
${flagLines(LOCAL_FLAGS).join("\n")}

EXIT CODES
0 on success, ${exits}.

EXAMPLES
  ${typed} -d
  ${typed} kill r3 r4
  ${typed} stop
`;
}
