# shellcheck shell=bash
# An Ottla node with the ID and listeners of Apache Kafka's quick start, which starts much faster than a JVM.
cat > stand-in.properties <<'END'
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
log.dirs=stand-in-data
END
ottla storage format --config stand-in.properties --cluster-id "$(ottla storage random-uuid)" --standalone
ottla start stand-in.properties > stand-in.log 2>&1 &
wait_until grep 'stop with' stand-in.log
