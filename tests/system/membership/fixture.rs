//! Checks shared by the membership tests.

use std::fs;

use ottla_wire::Uuid;

use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

/// Returns a value from a node's `meta.properties`, or `None` if the node is not formatted.
pub fn property(cluster: &Cluster, id: i32, name: &str) -> Option<String> {
    let text = fs::read_to_string(cluster.data(id).join("meta.properties")).ok()?;
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

/// Waits until the voters are exactly these nodes, with their current directories.
#[track_caller]
pub fn wait_for_voters(cluster: &Cluster, ids: &[i32]) {
    let directory = |id| property(cluster, id, "directory.id")?.parse::<Uuid>().ok();
    let expected: Vec<_> = ids.iter().map(|id| (*id, directory(*id))).collect();
    until_true(&format!("the voters are {expected:?}"), || {
        let voters = cluster.quorum().current_voters.into_iter();
        voters
            .map(|voter| (voter.replica_id, Some(voter.replica_directory_id)))
            .eq(expected.clone())
    });
}

/// Gives a node a single role.
pub fn with_role(setup: Setup, role: &str) -> Setup {
    let host = *setup.address().ip();
    let listener = match role {
        "broker" => format!("PLAINTEXT://{host}:9092"),
        _ => format!("CONTROLLER://{host}:9093"),
    };
    setup.set("process.roles", role).set("listeners", listener)
}

/// Waits until a node exits with status 0 because it has been decommissioned.
#[track_caller]
pub fn assert_departs(cluster: &mut Cluster, id: i32) {
    let exit = cluster.wait_for_exit(id);
    assert!(exit.status.success(), "{}:\n{}", exit.status, exit.output);
    assert!(exit.output.contains("has been decommissioned"), "{}", exit.output);
}

/// Returns the IDs in the output of `ottla cluster list-endpoints`, which is run with `arguments`.
#[track_caller]
pub fn endpoints(setup: &Setup, arguments: &[&str]) -> Vec<i32> {
    let mut command = setup.command();
    let output = command.args(["cluster", "list-endpoints"]).args(arguments).output();
    let output = output.expect("the tool starts");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    let mut ids: Vec<i32> =
        text.lines().filter_map(|line| line.split(' ').next()?.parse().ok()).collect();
    ids.sort_unstable();
    ids
}

/// Waits until exactly these brokers and controllers are registered.
#[track_caller]
pub fn wait_for_registrations(cluster: &Cluster, brokers: &[i32], controllers: &[i32]) {
    let setup = cluster.setup(brokers[0]);
    let broker = setup.address().to_string();
    let controller = format!("{}:9093", cluster.setup(controllers[0]).address().ip());
    until_true(&format!("brokers {brokers:?} and controllers {controllers:?}"), || {
        endpoints(setup, &["--bootstrap-server", &broker, "--include-fenced-brokers"]) == brokers
            && endpoints(setup, &["--bootstrap-controller", &controller]) == controllers
    });
}
