//! The addresses of a node's default listeners. Each test has a private network and hosts file.

use std::fs;

use crate::security_page::{allows_namespaces, run_in_namespaces};

/// Prepares a machine that is not a container, and whose `localhost` has both addresses.
const PRELUDE: &str = r#"
set -eu
fail() { echo "$*"; cat node.log; exit 1; }
ip link set lo up
printf '::1 localhost\n127.0.0.1 localhost\n' > hosts
mount --bind hosts /etc/hosts
for file in /.dockerenv /run/.containerenv; do [ ! -f $file ] || mount --bind /dev/null $file; done
unset container KUBERNETES_SERVICE_HOST OTTLA_PROFILE
ottla() { "$OTTLA_BINARY" "$@"; }
start() {
  : > node.log
  "$OTTLA_BINARY" start "$@" >> node.log 2>&1 & node=$!
  until grep -q 'stop with' node.log; do kill -0 $node || fail "the node exited"; sleep 0.05; done
}
stop() { kill $node; wait $node; }
accepts() { (exec 3<> "/dev/tcp/$1/$2") 2> /dev/null; }
is_open() { host=$1; shift; for port; do accepts $host $port || fail "$host:$port is closed at line $BASH_LINENO"; done; }
is_closed() { host=$1; shift; for port; do ! accepts $host $port || fail "$host:$port is open at line $BASH_LINENO"; done; }
# Only a listener on all interfaces serves this address.
other=127.0.0.2
"#;

#[track_caller]
fn run(script: &str) {
    let directory = tempfile::tempdir().expect("a directory");
    if !allows_namespaces(directory.path()) {
        return;
    }
    fs::write(directory.path().join("server.properties"), "log.dirs=data\n").expect("written");
    let output = run_in_namespaces(&format!("{PRELUDE}{script}"), directory.path());
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn localhost_means_each_loopback_address_that_the_machine_has() {
    run(r#"
ports='9092 8081 8088 5439 9021 9464'
start --override ottla.http.listener=localhost:9464
is_open 127.0.0.1 $ports
is_closed $other $ports
if ip -6 address show lo | grep -q ::1; then
  is_open ::1 $ports
  stop
  ip address delete ::1/128 dev lo
  start --override ottla.http.listener=localhost:9464
  is_open 127.0.0.1 $ports
fi
"#);
}

#[test]
fn only_a_single_node_that_formatted_itself_defaults_to_loopback() {
    run(r#"
for _ in new restarted; do
  start server.properties; is_open 127.0.0.1 9092; is_closed $other 9092; stop
done
container=podman start server.properties; is_open $other 9092; stop
start server.properties --override advertised.listeners=PLAINTEXT://broker.test:9092; is_open $other 9092; stop
# An earlier release wrote no such file.
rm data/ottla-defaults
for _ in upgraded restarted; do
  start server.properties; is_open $other 9092; stop
done
"#);
}

#[test]
fn single_node_keeps_the_services_that_it_has_run_when_listeners_is_set() {
    run(r#"
remote='--override listeners=PLAINTEXT://:9092 --override advertised.listeners=PLAINTEXT://localhost:9092'
start
ottla sql -e "CREATE STREAM kept (a INT) WITH (KAFKA_TOPIC='kept', VALUE_FORMAT='JSON', PARTITIONS=1);"
stop
start $remote
is_open $other 9092
is_open 127.0.0.1 8081 8088 5439 9021
is_closed $other 8081 8088 5439 9021
ottla sql -e 'SHOW STREAMS;' | grep KEPT || fail "the stream is gone"
stop
# Another registry may have taken over in the meantime.
start $remote --override ottla.registry.listener=; stop
start $remote; is_open 127.0.0.1 8088; is_closed 127.0.0.1 8081; stop

start $remote --override log.dirs=foreign
ottla topics --create --topic _schemas
ottla topics --create --topic _confluent-ksql-default__command_topic
stop
start $remote --override log.dirs=foreign; is_closed 127.0.0.1 8081 8088 5439 9021
"#);
}
