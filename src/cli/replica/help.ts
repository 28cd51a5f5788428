/** The help page that `quartet replica --help` prints. @module */
import { LOCAL_FILE } from "../cluster/default_file.ts";
import type { Flags } from "../text/arguments.ts";
import { exitRows, REPLICA_EXITS } from "../text/exit_codes.ts";
import { flagLines, rowLines } from "../text/help_text.ts";
import { INSPECTORS } from "./inspect/inspectors.ts";
import { VIEW_ENVIRONMENT } from "../../start/view_start.ts";

/** Flags of `quartet replica`. */
export const REPLICA_FLAGS: Flags = {
  config: { value: "FILE", help: "cluster file (default: cluster.toml, else the file that --local wrote)" },
  id: { value: "ID", help: "id of this replica in the cluster file" },
  data: {
    value: "DIR",
    help: "data directory (default: data/ID beside the cluster file, unless --local has moved it)",
  },
  listen: {
    value: "HOST[:PORT]",
    help: "listen here instead of on the address that others dial, as behind NAT",
  },
  "listen-http": {
    value: "HOST[:PORT]",
    help: "the same for HTTP (default: the host of --listen, if both addresses share one)",
  },
  log: { value: "FILE", help: "append the log to this file (default: stderr)" },
  "log-format": { value: "FORMAT", help: "text (the default), or json for one object on each line" },
  local: { value: "N", help: "start N replicas on this machine, or control them with a verb; see above" },
  insecure: { help: "without a secret: serve other accounts and other machines too" },
  check: { help: "check whether the replica can start, without starting it" },
  json: { help: "with --check or --local status: print one JSON object" },
  rebuild: { help: "set the data aside and refill the replica from the others" },
  restore: { help: "start from a copy of the data directory, with all other replicas; see above" },
  "accept-loss": {
    value: "KEYSPACE",
    help: "continue a strong keyspace with the data of this replica alone; see above",
  },
  help: { help: "show this text", short: "h" },
};

/** The environment variables that supply the secret, as listed on the help pages. */
export const SECRET_ENVIRONMENT: readonly (readonly [name: string, meaning: string])[] = [
  ["QUARTET_SECRET", "the cluster's secret; overrides the one in the cluster file"],
  ["QUARTET_SECRET_FILE", "path of a file with the secret; mode 600, or 440 where it is mounted"],
  [
    "QUARTET_OLD_SECRET",
    "the secret that is being replaced; QUARTET_OLD_SECRET_FILE is the path of a file with it",
  ],
];

/** Returns the help page that `quartet replica --help` prints. */
export function replicaPage(): string {
  return `quartet replica – runs one replica of a cluster

USAGE
  quartet replica --config FILE --id ID [FLAG…]
  VIEW=IP:PORT,… IPPORT=IP:PORT K=N quartet replica
  PORT=PORT quartet replica
  quartet replica --local [N|VERB]
${INSPECTORS.map(({ name }) => `  quartet replica ${name} --data DIR`).join("\n")}

DESCRIPTION
Recovers its data directory, listens on its address, tries to connect to the other replicas, and then prints one
line on stdout: ready ID ADDRESS data=DIR epoch=EPOCH. It serves clients and peers until it is stopped.
At the first start, the cluster files of all replicas must have the same cluster name, replicas and keyspaces.

Without a secret, it serves only its own account on its own machine, unless it is started with --insecure.
See quartet help security.

SIGTERM and SIGINT stop it gracefully: it answers pending requests and syncs its data. A second signal
stops it at once. Even SIGKILL loses no acknowledged write.

A data directory belongs to one replica of one cluster, and is locked while it is in use. If it was
emptied, the other replicas refill it. Until then the answers of this replica do not count towards any
level. The same applies to a new replica until more than half of the others have confirmed that it is
new.

Without --config and --id, environment variables can replace the cluster file. VIEW lists the HTTP
addresses of all members, IPPORT is the address of this member, and K is the number of members that hold
copies: the first K by address; the others forward requests. With fewer than K members, all hold copies.
Peers and quartet client connect to the HTTP port + 10000. There is one keyspace, kv, with text keys and level
ONE; over HTTP it is /kv-store and /v1/keyspaces/kv. The data directory is data/IP_PORT in the current
directory. The id of a member
is its address padded with zeros (010-000-000-001_08080), so it stays the same when VIEW grows.
Members can be added and removed over HTTP while the others serve clients: see quartet help configuration.

--check tests the cluster file, the secret, the data directory, its disk, the addresses, the other
replicas and the clocks. Each line is ok, warn or FAIL, with the fix. It changes nothing and does not
disturb a running replica. It exits with 0 if no check fails, with the replica's own exit code if
startup would fail, and otherwise with 5: a peer is down, as at the first start of a cluster, or the clocks
differ too much.

A strong keyspace (mode = "strong") needs a majority of its replicas, with their data. If a majority is
lost permanently, no leader can be elected. Then start one replica with --accept-loss KEYSPACE, preferably
the one that quartet client status names, which has the most recent log. That replica keeps its data, and the other replicas copy the data.
Writes that only the lost replicas had are lost. Separate several keyspaces with commas. The flag acts once, and not at all
if the replica finds a leader.

A replica whose directory was put back from an older copy notices this when it meets a peer, and counts and votes again
when it has caught up. To restore all directories, stop all replicas, put the copies back, and start each replica once
with --restore. The cluster then has every key of the copies; keys that were deleted between two copies may return.

--rebuild acts once. It refuses to set data aside unless another replica is up that has the same keys, or --accept-loss names
the keyspace.

--local starts and controls a whole cluster on this machine. For its verbs and flags: quartet replica --local --help

COMMANDS FOR A STOPPED REPLICA
${rowLines(INSPECTORS.map(({ name, summary }) => [`${name} --help`, summary])).join("\n")}

FLAGS
${flagLines(REPLICA_FLAGS).join("\n")}

ENVIRONMENT
${
  rowLines([
    ...VIEW_ENVIRONMENT,
    [
      "QUARTET_LISTEN",
      "like --listen; QUARTET_LISTEN_HTTP is like --listen-http",
    ],
    ["QUARTET_INSECURE", "1 is like --insecure, but gives up no secret"],
    ...SECRET_ENVIRONMENT,
  ]).join("\n")
}

FILES
${
  rowLines([
    ["cluster.toml", "the cluster file: replicas, addresses, keyspaces, settings"],
    [LOCAL_FILE, "the cluster file that --local writes"],
    ["data/ID", "data directory: log, tables and identity; created if it does not exist"],
    ["data/ID.TIME", "old data after --rebuild; remove it when the replica is refilled"],
    ["data/ID/old-TIME", "the same, if data/ID is a mount point or a link"],
    ["data/ID/configuration.json", "the agreed members, keyspaces and settings"],
  ]).join("\n")
}

EXIT CODES
${rowLines(exitRows(REPLICA_EXITS)).join("\n")}

EXAMPLES
  quartet replica --local 4
  quartet replica --local kill r2
  quartet replica --config cluster.toml --id r1
  quartet replica --config cluster.toml --id r1 --check
  quartet replica --config cluster.toml --id r1 --listen 0.0.0.0
  quartet replica --config cluster.toml --id r1 --data /var/lib/quartet/r1 --log /var/log/quartet-r1.log
  quartet replica --config cluster.toml --id r1 --rebuild
  quartet replica --config cluster.toml --id r1 --restore
  quartet replica --config cluster.toml --id r1 --accept-loss ledger
  VIEW=10.0.0.1:80,10.0.0.2:80 IPPORT=10.0.0.1:80 quartet replica --insecure
  PORT=7777 quartet replica
  quartet replica verify --data data/r1
  quartet replica dump --data data/r1 --keyspace items --limit 20
`;
}
