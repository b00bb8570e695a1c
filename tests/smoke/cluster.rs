//! Replication, failover and mirrors.

use harness::test_cluster::TestCluster;
use harness::wait::until_true;

use crate::tools::Tools;

#[test]
fn acknowledged_records_survive_the_loss_of_their_leader() {
    let cluster = TestCluster::start(&["--nodes=3", "--topic=orders:1"]);
    let tools = Tools::new(cluster.bootstrap_servers());
    cluster.control("POST", "/topics/orders/partitions/0/leader", r#"{"node":2}"#);
    tools.produce("orders", "a\nb\n");
    cluster.control("POST", "/nodes/2/kill", "");
    tools.produce("orders", "c\n");

    // The former leader catches up, and then serves all records.
    cluster.control("POST", "/nodes/2/start", "");
    cluster.control("POST", "/topics/orders/partitions/0/leader", r#"{"node":2}"#);
    assert_eq!(tools.consume("orders", 3), "a\nb\nc\n");
}

#[test]
fn mirror_copies_a_topic_that_accepts_writes_after_its_promotion() {
    let source = TestCluster::start(&["--topic=orders:1"]);
    Tools::new(source.bootstrap_servers()).produce("orders", "a\nb\n");
    let destination = TestCluster::start(&[]);
    let tools = Tools::new(destination.bootstrap_servers());
    let file = destination.directory().join("mirror.properties");
    std::fs::write(&file, format!("bootstrap.servers={}", source.bootstrap_servers())).unwrap();

    tools.run_with_path("cluster-mirrors --create --mirror old --mirror-config", &file);
    until_true("the mirror has created the topic", || {
        tools.run("topics --list").contains("orders")
    });
    tools.run("cluster-mirrors --promote --mirror old --topics orders");
    tools.produce("orders", "c\n");
    assert_eq!(tools.consume("orders", 3), "a\nb\nc\n");
}
