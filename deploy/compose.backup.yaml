# Adds a backup that follows the compose cluster (docs/guides/operations/backup.md):
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.backup.yaml up -d
#   docker compose -f deploy/compose.yaml -f deploy/compose.backup.yaml exec backup engram backup list repository
#
# BACKUP_REPOSITORY  s3://BUCKET/PREFIX, with the AWS_ variables below. Default: a directory in the volume `backup`,
#                    which is lost with this machine, and with `down --volumes`.
# BACKUP_RETENTION   How far back it can be restored. Default: 7d.
# BACKUP_RECIPIENT   A public key (age1...) to encrypt to.
#
# A repository takes one follower: do not scale this service.

services:
  backup:
    image: "engram:${TAG:-latest}"
    restart: unless-stopped
    # As process 1, a follower of a directory would ignore SIGTERM.
    init: true
    # A shell, because docker-compose 1 cannot leave out an argument whose variable is empty.
    entrypoint:
      - bash
      - -c
      - exec engram "$$@" $${BACKUP_RECIPIENT:+"--recipient=$$BACKUP_RECIPIENT"}
      - engram
    command:
      - backup
      - create
      - "${BACKUP_REPOSITORY:-repository}"
      - --follow
      - "--retention=${BACKUP_RETENTION:-7d}"
    environment:
      ENGRAM_ENDPOINT: "node1:7400,node2:7400,node3:7400"
      ENGRAM_CA: /material/ca.crt
      ENGRAM_CLIENT_TOKEN_FILE: /material/admin.token
      # These are passed on if they are set.
      BACKUP_RECIPIENT:
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_REGION:
      AWS_ENDPOINT_URL:
      AWS_ALLOW_HTTP:
    volumes:
      # The image's working directory, which its user owns.
      - backup:/var/lib/engram
      - material:/material:ro
    depends_on:
      node1:
        condition: service_started
      node2:
        condition: service_started
      node3:
        condition: service_started
    # The image's check asks a node.
    healthcheck:
      test: ["NONE"]

volumes:
  backup:
