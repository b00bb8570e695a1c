# A three-node cluster on one machine. Build the image first, in the output directory of `cargo xtask package`:
#
#   docker build --file Containerfile --tag ottla .
#   docker compose up --detach
#
# Clients on the host connect to localhost:9092, and containers in this file connect to node-1:9094.
# The console is at http://localhost:9021/.
# Authentication is disabled, so ports are published only on the host's loopback address.
name: ottla

x-node: &node
  image: ottla
  pull_policy: never
  restart: unless-stopped
  # Allow time for a clean shutdown, which flushes every log.
  stop_grace_period: 5m
  entrypoint:
    - sh
    - -ec
    - |
      cat > server.properties <<END
      process.roles=broker,controller
      node.id=$$NODE_ID
      # The console, schema registry, and SQL server use the first listener, so it must be reachable from containers.
      listeners=CONTAINERS://$$NODE_HOST:9094,HOST://0.0.0.0:$$HOST_PORT,NODES://$$NODE_HOST:9095,CONTROLLERS://$$NODE_HOST:9093
      advertised.listeners=CONTAINERS://$$NODE_HOST:9094,HOST://localhost:$$HOST_PORT,NODES://$$NODE_HOST:9095
      listener.security.protocol.map=CONTAINERS:PLAINTEXT,HOST:PLAINTEXT,NODES:PLAINTEXT,CONTROLLERS:PLAINTEXT
      inter.broker.listener.name=NODES
      controller.listener.names=CONTROLLERS
      controller.quorum.voters=1@node-1:9093,2@node-2:9093,3@node-3:9093
      log.dirs=data
      default.replication.factor=3
      min.insync.replicas=2
      group.initial.rebalance.delay.ms=0
      ottla.console.listener=0.0.0.0:9021
      ottla.console.connect.url=
      ottla.http.listener=0.0.0.0:9464
      END
      ottla storage format --config server.properties --cluster-id b3R0bGEtaW4tY29tcG9zZQ --ignore-formatted
      exec ottla start server.properties "$$@"
    - sh

services:
  node-1:
    <<: *node
    command: --override ottla.registry.listener=0.0.0.0:8081 --override ottla.sql.listener=0.0.0.0:8088
    environment:
      - NODE_ID=1
      - NODE_HOST=node-1
      - HOST_PORT=9092
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9021:9021
      - 127.0.0.1:8081:8081
      - 127.0.0.1:8088:8088
    volumes:
      - data-1:/var/lib/ottla
  node-2:
    <<: *node
    environment:
      - NODE_ID=2
      - NODE_HOST=node-2
      - HOST_PORT=9192
    ports:
      - 127.0.0.1:9192:9192
      - 127.0.0.1:9121:9021
    volumes:
      - data-2:/var/lib/ottla
  node-3:
    <<: *node
    environment:
      - NODE_ID=3
      - NODE_HOST=node-3
      - HOST_PORT=9292
    ports:
      - 127.0.0.1:9292:9292
      - 127.0.0.1:9221:9021
    volumes:
      - data-3:/var/lib/ottla

volumes:
  data-1:
  data-2:
  data-3:
