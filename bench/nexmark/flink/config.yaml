# Every listener is on the loopback address, on a free port.
jobmanager.bind-host: 127.0.0.1
jobmanager.rpc.address: 127.0.0.1
taskmanager.bind-host: 127.0.0.1
taskmanager.host: 127.0.0.1
rest.address: 127.0.0.1
rest.bind-address: 127.0.0.1
rest.bind-port: "0"

parallelism.default: 1
restart-strategy.type: none
table.local-time-zone: UTC

# Nexmark's recommended settings.
state.backend.type: rocksdb
execution.checkpointing.incremental: true
execution.checkpointing.interval: 180 s
table.exec.mini-batch.enabled: true
table.exec.mini-batch.allow-latency: 2 s
table.exec.mini-batch.size: 50000
table.optimizer.distinct-agg.split.enabled: true

# The guarantee of a materialized view. The last checkpoint commits the results.
execution.checkpointing.mode: EXACTLY_ONCE
execution.checkpointing.checkpoints-after-tasks-finish: true

# Local mode would otherwise limit RocksDB to 128 MB.
taskmanager.memory.managed.size: 3 gb
# Chained operators do not copy rows.
pipeline.object-reuse: true
# Updates cannot be reordered at a parallelism of 1, so the sink needs no state.
table.exec.sink.upsert-materialize: NONE
