//! Stopped and killed nodes, and moved leaders.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::TestCluster;
use crate::harness::client::Client;
use crate::harness::random::Random;

#[test]
fn node_keeps_its_port_and_records() {
    let cluster = TestCluster::start("--topic a");
    for (offset, action) in [(0, "kill"), (1, "stop")] {
        let mut client = cluster.client(1);
        assert_eq!(client.produce("a", &[action.as_bytes()]).expect("a response"), Ok(offset));

        cluster.post(&format!("/nodes/1/{action}"));

        assert!(!client.is_responsive());
        let refused = Client::open(cluster.address(1)).err().map(|error| error.kind());
        assert_eq!(refused, Some(ErrorKind::ConnectionRefused));
        assert!(TcpListener::bind(cluster.address(1)).is_err(), "the port is still reserved");
        let expected = json!([{"id": 1, "address": cluster.address(1), "running": false}]);
        assert_eq!(cluster.control("GET", "/nodes", json!({}))["nodes"], expected);
        cluster.post("/nodes/1/start");
    }
    assert_eq!(cluster.client(1).read_all("a"), ["kill", "stop"]);
}

#[test]
fn last_of_three_nodes_keeps_serving() {
    let cluster = TestCluster::start("--nodes 3 --topic a");
    cluster.post("/nodes/1/kill");
    cluster.post("/nodes/2/stop");
    let partition = cluster.partition(3, "a");
    assert_eq!((partition.leader_id, partition.isr_nodes), (3, vec![3]));
    assert_eq!(cluster.client(3).produce("a", &[b"alone"]).expect("a response"), Ok(0));
    let (status, _) =
        cluster.request("control", "POST", "/topics/a/partitions/0/leader", r#"{"node":1}"#);
    assert_eq!(status, 409);

    cluster.post("/nodes/1/start");
    cluster.post("/nodes/3/kill");

    assert_eq!(cluster.client(1).read_all("a"), ["alone"]);
}

#[test]
fn group_routes_report_a_coordinator_without_a_leader() {
    let cluster = TestCluster::start("--nodes 2");
    for operation in ["1/kill", "2/kill", "1/start"] {
        cluster.post(&format!("/nodes/{operation}"));
    }
    assert_eq!(cluster.request("control", "POST", "/groups/g/expire", "").0, 409);
}

#[test]
fn leader_moves_to_any_node() {
    let cluster = TestCluster::start("--nodes 4");
    for (topic, replicas) in [("single", 1), ("triple", 3)] {
        cluster.client(1).create_replicated(topic, 1, replicas, &[]);
        for (offset, node) in [1, 2, 3, 4, 4, 1].into_iter().enumerate() {
            let path = format!("/topics/{topic}/partitions/0/leader");
            cluster.control("POST", &path, json!({"node": node}));
            for observer in 1..=4 {
                let partition = cluster.partition(observer, topic);
                assert_eq!(partition.leader_id, node);
                assert_eq!(partition.replica_nodes.len(), replicas as usize);
            }
            let appended = cluster.client(node).produce(topic, &[b"value"]).expect("a response");
            assert_eq!(appended, Ok(offset as i64), "{topic} on node {node}");
        }
    }
}

#[test]
fn acknowledged_records_survive_random_operations_under_load() {
    let mut random = Random::new();
    let cluster = TestCluster::start("--nodes 3 --topic a --override min.insync.replicas=2");
    let is_done = AtomicBool::new(false);
    let produce = || {
        let mut acknowledged = Vec::new();
        for node in (1..=3).cycle().take_while(|_| !is_done.load(Ordering::Relaxed)) {
            let Ok(mut client) = Client::open(cluster.address(node)) else { continue };
            while !is_done.load(Ordering::Relaxed) {
                let value = acknowledged.len().to_string();
                let Ok(Ok(offset)) = client.produce("a", &[value.as_bytes()]) else { break };
                acknowledged.push((offset, value));
            }
            std::thread::yield_now();
        }
        acknowledged
    };
    let acknowledged = std::thread::scope(|scope| {
        let producer = scope.spawn(produce);
        let operations = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for _ in 0..20 {
                let node = 1 + random.below(3);
                let action = ["kill", "kill", "stop", "start"][random.below(4)];
                cluster.post(&format!("/nodes/{node}/{action}"));
                if action != "start" && random.below(4) > 0 {
                    cluster.post(&format!("/nodes/{node}/start"));
                }
            }
            (1..=3).for_each(|node| cluster.post(&format!("/nodes/{node}/start")));
        }));
        is_done.store(true, Ordering::Relaxed);
        operations.expect("the operations succeed");
        producer.join().expect("the producer succeeds")
    });
    let values = cluster.client(cluster.partition(1, "a").leader_id).read_all("a");
    assert!(!acknowledged.is_empty());
    for (offset, value) in acknowledged {
        assert_eq!(values.get(offset as usize).map(|read| &read[..]), Some(value.as_bytes()));
    }
}
