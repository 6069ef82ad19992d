# Five independent Redis nodes for local experiments, on 127.0.0.1:7001 to 7005.
#
#   docker compose up -d --wait
#   export REDLOCK_NODES="redis://127.0.0.1:7001 redis://127.0.0.1:7002 redis://127.0.0.1:7003 redis://127.0.0.1:7004 redis://127.0.0.1:7005"
#   redlock run my-key -- echo locked
#   docker compose down -v
#
# Compose v1 (`docker-compose`) has no `--wait`. Omit it there, and allow the nodes a moment to start.
#
# Set REDLOCK_PORT_1 to REDLOCK_PORT_5 to use other ports. The nodes sync every write to disk, so
# they keep their locks across a restart. tools/scripts/dev-nodes.sh starts the same servers without Compose.
#
# `--appendfsync always` makes a lock several times slower, depending on the disk. docs/choosing.md
# has measurements. Use `--appendonly no` to measure the latency without persistence.

x-node: &node
  image: ${REDLOCK_IMAGE:-redis:8}
  command: redis-server --appendonly yes --appendfsync always --no-appendfsync-on-rewrite no --maxmemory-policy noeviction --save "" --protected-mode no
  restart: "no"
  healthcheck:
    test: [CMD-SHELL, "redis-cli ping | grep -q PONG"]
    interval: 2s
    timeout: 1s
    retries: 15

services:
  n1:
    <<: *node
    ports: ["127.0.0.1:${REDLOCK_PORT_1:-7001}:6379"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    ports: ["127.0.0.1:${REDLOCK_PORT_2:-7002}:6379"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    ports: ["127.0.0.1:${REDLOCK_PORT_3:-7003}:6379"]
    volumes: ["n3:/data"]
  n4:
    <<: *node
    ports: ["127.0.0.1:${REDLOCK_PORT_4:-7004}:6379"]
    volumes: ["n4:/data"]
  n5:
    <<: *node
    ports: ["127.0.0.1:${REDLOCK_PORT_5:-7005}:6379"]
    volumes: ["n5:/data"]

volumes:
  n1:
  n2:
  n3:
  n4:
  n5:
