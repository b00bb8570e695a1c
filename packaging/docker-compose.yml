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

x-settings: &settings
  CLUSTER_ID: b3R0bGEtaW4tY29tcG9zZQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,HOST:PLAINTEXT,NODES:PLAINTEXT,CONTROLLERS:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: NODES
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLERS
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@node-1:9093,2@node-2:9093,3@node-3:9093
  KAFKA_LOG_DIRS: /var/lib/ottla/data
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  KAFKA_OTTLA_CONSOLE_LISTENER: 0.0.0.0:9021
  KAFKA_OTTLA_CONSOLE_CONNECT_URL: ""
  KAFKA_OTTLA_HTTP_LISTENER: 0.0.0.0:9464

# The console, schema registry, and SQL server use the first listener, so it must be reachable from containers.
services:
  node-1:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_LISTENERS: CONTAINERS://node-1:9094,HOST://0.0.0.0:9092,NODES://node-1:9095,CONTROLLERS://node-1:9093
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-1:9094,HOST://localhost:9092,NODES://node-1:9095
      KAFKA_OTTLA_REGISTRY_LISTENER: 0.0.0.0:8081
      KAFKA_OTTLA_SQL_LISTENER: 0.0.0.0:8088
      KAFKA_OTTLA_SQL_POSTGRES_LISTENER: 0.0.0.0:5439
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9021:9021
      - 127.0.0.1:8081:8081
      - 127.0.0.1:8088:8088
      - 127.0.0.1:5439:5439
    volumes:
      - data-1:/var/lib/ottla
  node-2:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_LISTENERS: CONTAINERS://node-2:9094,HOST://0.0.0.0:9192,NODES://node-2:9095,CONTROLLERS://node-2:9093
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-2:9094,HOST://localhost:9192,NODES://node-2:9095
    ports:
      - 127.0.0.1:9192:9192
      - 127.0.0.1:9121:9021
    volumes:
      - data-2:/var/lib/ottla
  node-3:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_LISTENERS: CONTAINERS://node-3:9094,HOST://0.0.0.0:9292,NODES://node-3:9095,CONTROLLERS://node-3:9093
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-3:9094,HOST://localhost:9292,NODES://node-3:9095
    ports:
      - 127.0.0.1:9292:9292
      - 127.0.0.1:9221:9021
    volumes:
      - data-3:/var/lib/ottla

volumes:
  data-1:
  data-2:
  data-3:
