//! Starts a single node of Apache Kafka, which needs a JDK and Maven.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::launch::{CONFIG_FILE, LOG_FILE, prepare_kafka, single_node_kafka_settings};

use super::address::free_port;
use super::child::ChildProcess;

/// Returns the node and its address. `edit` gets the node's settings.
pub fn start(directory: &Path, edit: impl FnOnce(String) -> String) -> (ChildProcess, String) {
    let cache = harness::cache_directory().expect("a cache");
    let clients = harness::Clients { root: harness::root().to_owned(), cache };
    let classpath = clients.jars().expect("Apache Kafka's jars");
    let port = free_port();
    let settings = edit(single_node_kafka_settings(directory, port, free_port()));
    fs::write(directory.join(CONFIG_FILE), settings).expect("written");
    let java = || {
        let mut java = Command::new("java");
        java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", &classpath]);
        java
    };
    let mut command = prepare_kafka(java, directory).expect("a formatted directory");
    let mut kafka =
        ChildProcess::spawn_logged(&mut command, &directory.join(LOG_FILE)).expect("java starts");
    let bootstrap = format!("127.0.0.1:{port}");
    kafka.wait_for_listener(&bootstrap).expect("Apache Kafka starts");
    (kafka, bootstrap)
}
