# Three nodes of Engram on one machine, with TLS between nodes, TLS and tokens for clients.
#
#   make image && docker compose -f deploy/compose.yaml up -d      (or docker-compose)
#   docker compose -f deploy/compose.yaml exec node1 engram cluster nodes --token-file /material/admin.token
#
# TAG chooses the image. The service `material` makes the certificates and a token once, into a
# volume. That volume also holds the authority's key: on real machines keep it apart, and give each
# node only its own directory. The service `founder` founds the cluster in node1's volume if all three
# data volumes are empty. The nodes themselves only join, so one that loses its volume returns as a new node.

x-node: &node
  image: "engram:${TAG:-latest}"
  restart: unless-stopped
  # A stopping node finishes requests, hands over its leaderships and saves its indexes.
  stop_grace_period: 60s
  # Connections and the store's files share this limit; Docker's default can be as low as 1,024. A
  # container does not start if the value exceeds the hard limit of a Docker daemon that may not raise it.
  ulimits:
    nofile:
      soft: 16384
      hard: 16384
  depends_on:
    material:
      condition: service_completed_successfully
    founder:
      condition: service_completed_successfully

x-client: &client
  # What the engram command in these containers finds the cluster with.
  ENGRAM_ENDPOINT: "node1:7400,node2:7400,node3:7400"
  ENGRAM_CA: /material/ca.crt

services:
  material:
    image: "engram:${TAG:-latest}"
    # Root, for a moment: a new volume belongs to root, and the nodes run as `engram`.
    user: root
    entrypoint: ["bash", "/make-material.sh"]
    volumes:
      - ./make-material.sh:/make-material.sh:ro
      - material:/material
    healthcheck:
      test: ["NONE"]

  founder:
    image: "engram:${TAG:-latest}"
    entrypoint: ["bash", "/found-cluster.sh", "/var/lib/engram", "/data2", "/data3"]
    # Root, to look into the other volumes whoever owns them.
    user: root
    network_mode: none
    volumes:
      - ./found-cluster.sh:/found-cluster.sh:ro
      - data1:/var/lib/engram
      - data2:/data2:ro
      - data3:/data3:ro
    healthcheck:
      test: ["NONE"]

  node1:
    <<: *node
    hostname: node1
    command: &start
      - start
      - --listen=0.0.0.0:7400
      - --peer-listen=0.0.0.0:7401
      - --http-listen=0.0.0.0:7402
      - --token-file=/material/tokens
    environment:
      <<: *client
      ENGRAM_ADVERTISE_HOST: node1
      ENGRAM_TLS_DIR: /material/node1
      ENGRAM_JOIN: "node2:7401,node3:7401"
    volumes:
      - data1:/var/lib/engram
      - material:/material:ro
    ports:
      - "127.0.0.1:7400:7400"
      - "127.0.0.1:7402:7402"

  node2:
    <<: *node
    hostname: node2
    command: *start
    environment:
      <<: *client
      ENGRAM_ADVERTISE_HOST: node2
      ENGRAM_TLS_DIR: /material/node2
      ENGRAM_JOIN: "node1:7401,node3:7401"
    volumes:
      - data2:/var/lib/engram
      - material:/material:ro

  node3:
    <<: *node
    hostname: node3
    command: *start
    environment:
      <<: *client
      ENGRAM_ADVERTISE_HOST: node3
      ENGRAM_TLS_DIR: /material/node3
      ENGRAM_JOIN: "node1:7401,node2:7401"
    volumes:
      - data3:/var/lib/engram
      - material:/material:ro

volumes:
  material:
  data1:
  data2:
  data3:
