//! Nodes that start with the ID of another node.

use super::fixture::{wait_for_registrations, with_role};
use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;

#[test]
fn node_exits_if_a_running_node_has_its_id() {
    // Nodes 1 to 3 are a seed, a broker and a controller. The others repeat their IDs.
    let twins = |number: usize, setup: Setup| match number {
        1 => setup,
        2 => with_role(setup, "broker"),
        3 => with_role(setup, "controller"),
        4 => setup.set("node.id", 1),
        5 => with_role(setup, "broker").set("node.id", 2),
        6 => with_role(setup, "controller").set("node.id", 2),
        7 => with_role(setup, "controller").set("node.id", 3),
        _ => with_role(setup, "broker").set("node.id", 3),
    };
    let mut cluster = Cluster::unformatted(8, 1, "", twins);
    cluster.start_together(&[1, 2, 3]);
    wait_for_registrations(&cluster, &[1, 2], &[1, 3]);
    for number in 4..=8 {
        cluster.spawn(number);
        let exit = cluster.wait_for_exit(number);
        let is_reported = exit.output.contains("is in use by the running node");
        assert!(!exit.status.success() && is_reported, "node {number}: {}", exit.output);
    }
    wait_for_registrations(&cluster, &[1, 2], &[1, 3]);
}
