//! `ottla cluster decommission`.

use std::process::Stdio;

use super::fixture::{assert_departs, wait_for_registrations, wait_for_voters, with_role};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::{until, until_true};

const TOPIC: &str = "kept";

/// Runs the command with node `through` as its only bootstrap server. Returns its exit status and
/// its output.
fn decommission(cluster: &Cluster, through: i32, id: i32, options: &[&str]) -> (i32, String) {
    let mut command = command(cluster, through, id);
    let output = command.args(options).output().expect("the tool starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("the tool exits"), text)
}

fn command(cluster: &Cluster, through: i32, id: i32) -> std::process::Command {
    let setup = cluster.setup(through);
    let mut command = setup.command();
    command.args(["cluster", "decommission", "--id", &id.to_string()]);
    command.args(["--bootstrap-server", &setup.address().to_string()]);
    command
}

#[track_caller]
fn expect((status, output): (i32, String), expected_status: i32, text: &str) {
    assert!(status == expected_status && output.contains(text), "status {status}:\n{output}");
}

/// Returns a running broker's dynamic settings.
fn settings(cluster: &Cluster, id: i32) -> String {
    cluster.tool("configs", &["--describe", "--broker", &id.to_string()])
}

#[test]
fn active_controller_leaves_a_manually_formatted_cluster_and_its_id_is_reused() {
    let mut cluster = Cluster::start(3, Voters::InLog, "controller.quorum.auto.join.enable=true");
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[("min.insync.replicas", "2")]);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    until("a record is written", || client.produce(TOPIC, &[b"one"]).expect("a response").ok());
    expect(decommission(&cluster, 1, 2, &[]), 1, "Too few brokers would remain");
    expect(decommission(&cluster, 1, 9, &[]), 1, "No node with id 9");
    assert!(!settings(&cluster, 2).contains("cordoned"));

    cluster.join();
    wait_for_voters(&cluster, &[1, 2, 3, 4]);
    let id = cluster.active_controller();
    let others: Vec<i32> = (1..=4).filter(|other| *other != id).collect();
    expect(decommission(&cluster, id, id, &[]), 0, &format!("Node {id} is decommissioned."));
    assert_departs(&mut cluster, id);
    wait_for_voters(&cluster, &others);
    wait_for_registrations(&cluster, &others, &others);
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC), ["one"]);
    expect(decommission(&cluster, others[0], id, &[]), 0, "already decommissioned");
    cluster.spawn(id);
    assert_departs(&mut cluster, id);

    cluster.wipe(id);
    cluster.restart(id);
    wait_for_voters(&cluster, &[1, 2, 3, 4]);
    until_true("the new node has no settings", || !settings(&cluster, id).contains('='));
}

#[test]
fn dead_nodes_and_controllers_leave_and_the_last_seed_can_be_replaced() {
    let mut cluster = Cluster::unformatted(4, 1, "", |id, setup| match id {
        3 => with_role(setup, "broker"),
        4 => with_role(setup, "controller"),
        _ => setup,
    });
    cluster.start_together(&[1, 2, 3, 4]);
    wait_for_registrations(&cluster, &[1, 2, 3], &[1, 2, 4]);
    cluster.tool("topics", &["--create", "--topic", TOPIC, "--replica-assignment", "3"]);
    cluster.kill(3);

    // The only replica is on the dead broker, so the decommission cannot finish.
    let waiting = command(&cluster, 1, 3).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let waiting = waiting.expect("the tool starts");
    until_true("the balancer is stalled", || {
        let status = cluster.try_tool("cluster", &["balance", "--status", "--json"]);
        status.unwrap_or_else(|output| output).contains("stalled")
    });
    expect(decommission(&cluster, 1, 3, &["--cancel"]), 0, "Canceled");
    let canceled = waiting.wait_with_output().expect("the tool exits");
    assert!(String::from_utf8_lossy(&canceled.stderr).contains("was canceled"), "{canceled:?}");

    cluster.tool("topics", &["--delete", "--topic", TOPIC]);
    std::thread::scope(|scope| {
        for id in [3, 4] {
            let cluster = &cluster;
            scope.spawn(move || expect(decommission(cluster, 1, id, &[]), 0, "is decommissioned"));
        }
    });
    assert_departs(&mut cluster, 4);
    // The broker was down the whole time.
    cluster.spawn(3);
    assert_departs(&mut cluster, 3);

    // The cluster continues without the command.
    let key = ["--alter", "--broker", "1", "--add-config", "ottla.decommission=true"];
    cluster.tool("configs", &key);
    assert_departs(&mut cluster, 1);
    wait_for_voters(&cluster, &[2]);
    wait_for_registrations(&cluster, &[2], &[2]);
    expect(decommission(&cluster, 2, 2, &[]), 1, "the last running broker");
}

#[test]
fn voter_of_a_static_quorum_is_rejected() {
    let cluster = Cluster::start(2, Voters::Configured, "");
    expect(decommission(&cluster, 1, 2, &[]), 1, "a voter in a static quorum");
    assert!(!settings(&cluster, 2).contains("decommission"));
}
