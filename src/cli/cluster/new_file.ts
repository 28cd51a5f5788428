/** Generates a new cluster file, with comments on the most commonly changed options. @module */

/** Ports of the first replica. The other replicas use consecutive ports. */
export const WIRE_PORT = 7411;
const HTTP_PORT = 8411;

/** The replication factor, if there are enough replicas. */
const COPIES = 3;

/** The text of a cluster file with replicas on this machine. With `hasFaults`, clients may inject faults. */
export function newClusterFile(
  replicaCount: number,
  { hasFaults }: { readonly hasFaults: boolean },
): string {
  const copies = Math.min(COPIES, replicaCount);
  const replicas = Array.from({ length: replicaCount }, (_, index) => {
    const [about, aboutHttp] = index === 0
      ? [
        "        # for clients and the other replicas",
        "           # the HTTP API and the dashboard; optional",
      ]
      : ["", ""];
    return `[[replica]]
id = "r${index + 1}"
address = "127.0.0.1:${WIRE_PORT + index}"${about}
http = "127.0.0.1:${HTTP_PORT + index}"${aboutHttp}
`;
  });
  return `# A quartet cluster. All replicas start with the same file, and clients can use it too.
# "quartet help configuration" explains every key; "quartet client apply" applies changes to running replicas.
cluster = "quartet"
default_keyspace = "main"         # for requests that name no keyspace

# Required if other machines can reach a replica. Then also run: chmod 600 cluster.toml
# secret = "at least sixteen characters"

# Lets clients cut links and pause replicas, to test failures (quartet help faults). Not for production.
${hasFaults ? "" : "# "}faults = true

# To use several machines, replace 127.0.0.1 with their addresses.
${replicas.join("\n")}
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

[settings]
# request_timeout_ms = 2000       # time limit of a request
# failure_timeout_ms = 1000       # a replica that is silent for this long counts as down
# value_bytes_max = 1048576       # the largest value, up to 16 MiB
# memory_bytes_max = 0            # memory limit of a replica; 0: the memory of the machine
`;
}
