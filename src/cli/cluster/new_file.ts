/** Generates a new cluster file, with comments on the most commonly changed options. @module */
import { placeText } from "../../config/cluster.ts";

/** Ports of the first replica. The other replicas use consecutive ports. */
export const WIRE_PORT = 7411;
const HTTP_PORT = 8411;

/** The replication factor, if there are enough replicas. */
const COPIES = 3;

/**
 * Options for a new cluster file. With `hasFaults`, the file lets clients inject faults, and has the keyspaces that
 * the manual's examples use. With a `secret`, the file requires TLS.
 */
export interface NewFile {
  readonly hasFaults: boolean;
  /** The machine of each replica, and perhaps its port; by default this machine. */
  readonly places?: readonly { readonly host: string; readonly port?: number | undefined }[] | undefined;
  readonly secret?: string | undefined;
}

export function newClusterFile(replicaCount: number, { hasFaults, places, secret }: NewFile): string {
  const copies = Math.min(COPIES, replicaCount);
  const hosts = Array.from({ length: replicaCount }, (_, index) => places?.[index]?.host ?? "127.0.0.1");
  const replicas = hosts.map((host, index) => {
    const earlier = hosts.slice(0, index).filter((other) => other === host).length;
    const port = places?.[index]?.port ?? WIRE_PORT + earlier;
    const [about, aboutHttp] = index === 0
      ? [
        "        # for clients and the other replicas",
        "           # the HTTP API and the dashboard; optional",
      ]
      : ["", ""];
    return `[[replica]]
id = "r${index + 1}"
address = "${placeText({ host, port })}"${about}
http = "${placeText({ host, port: port + HTTP_PORT - WIRE_PORT })}"${aboutHttp}
`;
  });
  return `# A quartet cluster. All replicas start with the same file, and clients can use it too.
# "quartet help configuration" explains every key; "quartet client apply" applies changes to running replicas.
cluster = "quartet"
default_keyspace = "main"         # for requests that name no keyspace

# Required if other machines can reach a replica. Keep it private: chmod 600 cluster.toml
${secret === undefined ? '# secret = "at least sixteen characters"' : `secret = "${secret}"`}

# Lets clients cut links and pause replicas, to test failures (quartet help faults). Not for production.
${hasFaults ? "" : "# "}faults = true

${places ? "" : "# For several machines, run quartet client init with their addresses.\n"}${
  replicas.join("\n")
}
[keyspace.main]
keys = "text"                     # or "byte": the integers 0 to 255
partitioner = "consistent-hash"   # spreads the keys over the replicas
replication = ${copies}                   # copies of each key
default_level = "QUORUM"          # copies that must answer: ONE, TWO, THREE, QUORUM, ALL
# siblings = true                 # keep concurrent writes side by side; otherwise the last write wins

[keyspace.ledger]
mode = "strong"                   # linearizable, with compare-and-set: needs a majority of its replicas
keys = "text"
replication = ${copies}
${hasFaults ? exampleKeyspaces(copies) : ""}
[settings]
${
  secret === undefined
    ? ""
    : 'tls = "required"                  # or "preferred", "off"; see quartet help security\n'
}# request_timeout_ms = 2000       # time limit of a request
# failure_timeout_ms = 1000       # a replica that is silent for this long counts as down
# value_bytes_max = 1048576       # the largest value, up to 16 MiB
# memory_bytes_max = 0            # memory limit of a replica; 0: the memory of the machine
`;
}

/** The other keyspaces that the examples of the manual use. */
function exampleKeyspaces(copies: number): string {
  return `
[keyspace.ranges]
keys = "byte"
partitioner = "byte-ordered"      # each replica has a range of the keys
replication = ${copies}

[keyspace.items]
keys = "text"
partitioner = "consistent-hash"
replication = ${copies}

[keyspace.carts]
keys = "text"
partitioner = "consistent-hash"
replication = ${copies}
siblings = true
`;
}
