# Adds Bolt to the compose cluster, for Neo4j's drivers on this machine:
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.bolt.yaml up -d
#
# The URL is neo4j+s://localhost:7687, the password is /material/admin.token, and /material/ca.crt must be trusted.

services:
  node1:
    environment:
      ENGRAM_BOLT_LISTEN: "0.0.0.0:7687"
      ENGRAM_BOLT_ADVERTISE: "localhost:7687"
    ports:
      - "127.0.0.1:7687:7687"

  node2:
    environment:
      ENGRAM_BOLT_LISTEN: "0.0.0.0:7687"
      ENGRAM_BOLT_ADVERTISE: "localhost:7688"
    ports:
      - "127.0.0.1:7688:7687"

  node3:
    environment:
      ENGRAM_BOLT_LISTEN: "0.0.0.0:7687"
      ENGRAM_BOLT_ADVERTISE: "localhost:7689"
    ports:
      - "127.0.0.1:7689:7687"
