# Three sotto nodes, each of them an issuer. See docs/containers.md.
#
#   (umask 077; echo "SOTTO_ISSUER_SECRET=$(openssl rand -hex 32)" > .env)
#   SOTTO_BOOTSTRAP=true docker compose up --detach --wait   # only the first time
#   docker compose up --detach --wait
#   docker compose exec gw-1 sotto members
name: sotto

x-node: &node
  image: ${SOTTO_IMAGE:-sotto:0.10.0}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    SOTTO_CLUSTER: edge
    SOTTO_ISSUERS: gw-1,gw-2,gw-3
    SOTTO_ISSUER_SECRET: ${SOTTO_ISSUER_SECRET:?create the file .env as shown in compose.yaml}
    # If true, gw-1 creates a cluster when all three nodes confirm that they have no state.
    SOTTO_BOOTSTRAP: ${SOTTO_BOOTSTRAP:-false}
  healthcheck:
    test: [CMD, sotto, wait, --ready, --timeout, 2s]
    interval: 5s
    start_period: 1m

services:
  gw-1:
    <<: *node
    hostname: gw-1
    volumes: ["gw-1:/var/lib/sotto"]
  gw-2:
    <<: *node
    hostname: gw-2
    volumes: ["gw-2:/var/lib/sotto"]
  gw-3:
    <<: *node
    hostname: gw-3
    volumes: ["gw-3:/var/lib/sotto"]

volumes:
  gw-1:
  gw-2:
  gw-3:
