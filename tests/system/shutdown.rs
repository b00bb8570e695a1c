//! On SIGTERM, accepted requests complete, and the next startup needs no recovery.

use std::sync::atomic::Ordering;

use crate::harness::client::{Client, fetch_request};
use crate::harness::cluster::Cluster;
use crate::harness::load::Load;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;
use crate::security_page::allows_namespaces;

/// Kafka's name for the clean shutdown marker file.
const MARKER: &str = ".kafka_cleanshutdown";

#[test]
fn under_load_what_was_accepted_is_finished() {
    let setup = Setup::new();
    let node = setup.start();
    let load = Load::prepare(&node);
    let mut ended = None;
    load.run(node, |acknowledged, node| {
        until_true("the load is under way", || acknowledged.load(Ordering::Relaxed) >= 200);
        ended = Some(node.stop());
    });
    let ended = ended.expect("stopped");
    assert!(!ended.output.contains(" ERROR "), "{}", ended.output);
    assert!(!ended.output.contains("did not finish"), "{}", ended.output);
    assert!(setup.data.join(MARKER).exists());
    assert!(setup.data.join(".lock").exists());

    let node = setup.start();
    assert!(!setup.data.join(MARKER).exists(), "the marker is removed at startup");
    let recovered: Vec<String> = node
        .output()
        .lines()
        .filter(|line| line.contains("recovering segment") && line.contains("load-"))
        .map(str::to_owned)
        .collect();
    assert!(recovered.is_empty(), "{recovered:#?}");
    load.verify(&node);
    node.stop();
}

/// Long-polling and idle clients do not delay the shutdown.
#[test]
fn waiting_clients_do_not_hold_it_up() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("quiet", 1, &[]);
    let mut waiting: Vec<Client> = (0..20).map(|_| Client::connect(node.address)).collect();
    for (number, client) in waiting.iter_mut().enumerate() {
        assert!(client.is_responsive());
        if number % 2 == 0 {
            client.send(&fetch_request("quiet", 0, 600_000), 12).expect("the send succeeds");
        }
    }
    let ended = node.stop();
    assert!(!ended.output.contains("did not finish"), "{}", ended.output);
    assert!(setup.data.join(MARKER).exists());
}

/// The leader commits nothing until the quorum has its confirmation of the smaller ISR.
#[test]
fn leader_on_another_machine_commits_after_the_only_voter_has_stopped() {
    let directory = tempfile::tempdir().expect("a directory");
    if !allows_namespaces(directory.path()) {
        return;
    }
    let boot_id = directory.path().join("boot_id");
    std::fs::write(&boot_id, "7d5c1f0e-3b2a-4c69-8e47-9a0b1c2d3e4f\n").expect("a writable file");
    let other_machine = format!(
        "unshare --map-root-user --mount sh -c \
         'mount --bind {} /proc/sys/kernel/random/boot_id && exec \"$0\" \"$@\"'",
        boot_id.display()
    );
    let mut cluster =
        Cluster::unformatted(
            2,
            1,
            "",
            |id, setup| {
                if id == 2 { setup.within(&other_machine) } else { setup }
            },
        );
    cluster.start_together(&[1, 2]);
    cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", "kept", "--replica-assignment", "2:1"],
    );
    for offset in 0..3 {
        cluster.wait_for_isr_size("kept", 0, 2);
        cluster.stop(1);
        let written = cluster.client(2).produce("kept", &[b"alone"]).expect("the server responds");
        assert_eq!(written, Ok(offset));
        cluster.restart(1);
    }
}
