# Three replicas of the image that the Containerfile makes. Keep the secret: every later start needs it.
#
#   export QUARTET_SECRET=$(quartet client secret --first)
#   (umask 077; set -C; echo "$QUARTET_SECRET" >~/quartet.secret)
#   docker compose -f scripts/lab/compose.yaml up --wait
#   quartet client --connect 127.0.0.1:7411 put greeting hello
#
# In a later terminal, this replaces the first two lines: export QUARTET_SECRET=$(cat ~/quartet.secret)
name: quartet

x-replica: &replica
  image: quartet
  pull_policy: never
  restart: unless-stopped
  environment: { QUARTET_LISTEN: 0.0.0.0, QUARTET_SECRET_FILE: /run/secrets/secret }
  configs: [{ source: cluster, target: /etc/quartet/cluster.toml }]
  # The replica reads the secret through group 0, because Docker 20.10 fails if a secret has a uid or gid.
  user: "7411:0"
  secrets: [{ source: secret, mode: 0440 }]
  healthcheck:
    test: [CMD, quartet, client, --connect, "127.0.0.1:7411", status]
    interval: 10s

services:
  r1:
    <<: *replica
    command: [--id, r1]
    ports: ["127.0.0.1:7411:7411", "127.0.0.1:8411:8411"]
    volumes: ["r1:/data"]
  r2:
    <<: *replica
    command: [--id, r2]
    ports: ["127.0.0.1:7412:7411", "127.0.0.1:8412:8411"]
    volumes: ["r2:/data"]
  r3:
    <<: *replica
    command: [--id, r3]
    ports: ["127.0.0.1:7413:7411", "127.0.0.1:8413:8411"]
    volumes: ["r3:/data"]

volumes: { r1: {}, r2: {}, r3: {} }

secrets:
  secret: { environment: QUARTET_SECRET }

configs:
  cluster:
    content: |
      cluster = "quartet"
      default_keyspace = "main"
      replica = [
        { id = "r1", address = "r1:7411", http = "r1:8411" },
        { id = "r2", address = "r2:7411", http = "r2:8411" },
        { id = "r3", address = "r3:7411", http = "r3:8411" },
      ]
      keyspace.main = { keys = "text", partitioner = "consistent-hash", replication = 3, default_level = "QUORUM" }
      keyspace.ledger = { keys = "text", mode = "strong", replication = 3 }
      settings.tls = "required"
