//! Short sequences that reproduce bugs found by seeded runs. Unlike seeds, they are unaffected by
//! planner changes.

use super::execute;
use super::operation::{ClientOperation, Operation, TopicName};
use super::report::Report;
use super::shape::Shape;
use crate::harness::cluster::Voters;
use crate::harness::node::unique_host;

#[test]
fn partitions_are_placed_on_a_broker_that_was_shut_down_cleanly() {
    check(
        "placement",
        3,
        &[
            create("a"),
            Operation::Verify,
            Operation::Stop { nodes: vec![3] },
            create("b"),
            Operation::Client(ClientOperation::AddPartitions { topic: "a", total: 4 }),
            start(&[3]),
        ],
    );
}

#[test]
fn reassignment_completes_after_a_new_target_drops_a_replica_that_was_being_added() {
    check(
        "dropped replica",
        1,
        &[
            create("a"),
            reassign(&[1]),
            Operation::Verify,
            Operation::Kill { nodes: vec![2, 3] },
            reassign(&[2, 3]),
            reassign(&[3]),
            start(&[2, 3]),
        ],
    );
}

#[test]
fn reassignment_keeps_a_replica_that_the_previous_target_was_removing() {
    check(
        "kept replica",
        1,
        &[
            create("a"),
            reassign(&[1]),
            Operation::Verify,
            Operation::Kill { nodes: vec![2] },
            reassign(&[2]),
            reassign(&[1, 2]),
            start(&[2]),
        ],
    );
}

/// Starts three brokers with the first as controller, runs the operations, and verifies the
/// cluster.
fn check(name: &str, replication_factor: usize, operations: &[Operation]) {
    let shape = Shape {
        brokers: 3,
        controllers: 1,
        is_combined: true,
        voters: Voters::Configured,
        log_directories: 1,
        replication_factor,
        min_insync_replicas: 1,
        durability: "os",
        has_small_segments: false,
        has_wide_topic: false,
        background_interval_ms: 60_000,
        has_short_sessions: true,
    };
    let operations =
        [&[start(&[1, 2, 3]), Operation::Verify], operations, &[Operation::Verify]].concat();
    assert!(execute(Report::new(name, &shape), &shape, &operations, unique_host()));
}

fn start(nodes: &[i32]) -> Operation {
    Operation::Start { nodes: nodes.to_vec(), gap_ms: 0 }
}

fn create(topic: TopicName) -> Operation {
    Operation::Client(ClientOperation::CreateTopic { topic, partitions: 3, is_compacted: false })
}

fn reassign(replicas: &[i32]) -> Operation {
    Operation::Client(ClientOperation::Reassign { topic: "a", replicas: replicas.to_vec() })
}
