//! Nodes that start with the ID of another node.

use std::process::Command;

use rustix::process::Signal;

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

#[test]
fn new_host_takes_the_id_of_a_sole_replica_only_after_it_is_unregistered() {
    let twin = |number, setup| match number {
        1 => setup,
        2 => with_role(setup, "broker"),
        _ => with_role(setup, "broker").set("node.id", 2),
    };
    let mut cluster = Cluster::unformatted(3, 1, "", twin);
    cluster.start_together(&[1, 2]);
    cluster.retry_tool(1, "topics", &["--create", "--topic", "sole", "--replica-assignment", "2"]);

    // A replaced disk on the same host needs no confirmation.
    cluster.kill(2);
    cluster.erase(2);
    cluster.restart(2);

    // A supervisor starts the node again after it has exited.
    cluster.stop(2);
    for _ in 0..2 {
        let output = cluster.setup(3).fail().output;
        assert!(output.contains("has the only replica of sole-0"), "{output}");
    }
    cluster.tool("cluster", &["unregister", "--id", "2"]);
    cluster.restart(3);
}

#[test]
fn broker_that_was_replaced_while_it_was_unreachable_exits() {
    let twin = |number, setup| match number {
        1 => setup,
        _ => with_role(setup, "broker").set("node.id", 2),
    };
    let mut cluster = Cluster::unformatted(3, 1, "broker.session.timeout.ms=3000\n", twin);
    cluster.start_together(&[1, 2]);
    cluster.signal(2, Signal::STOP);
    cluster.restart(3);
    cluster.signal(2, Signal::CONT);
    let exit = cluster.wait_for_exit(2);
    let is_reported = exit.output.contains("has taken over node.id 2");
    assert!(!exit.status.success() && is_reported, "{}", exit.output);
    wait_for_registrations(&cluster, &[1, 2], &[1]);
}

#[test]
fn controller_with_a_copy_of_a_running_controllers_disk_exits() {
    let twin = |number, setup| match number {
        1 => setup,
        _ => with_role(setup, "controller").set("node.id", 2),
    };
    let mut cluster = Cluster::unformatted(3, 1, "", twin);
    cluster.start_together(&[1, 2]);
    wait_for_registrations(&cluster, &[1], &[1, 2]);
    cluster.stop(2);
    let mut copy = Command::new("cp");
    copy.arg("-R").arg(cluster.data(2).join(".")).arg(cluster.data(3));
    assert!(copy.status().expect("cp starts").success());
    cluster.restart(2);
    cluster.spawn(3);
    let output = cluster.wait_for_exit(3).output;
    assert!(output.contains("is in use by the running node"), "{output}");
}
