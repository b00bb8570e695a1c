//! Tiered storage on three nodes that share a directory as their object storage.

use std::fs;

use tempfile::TempDir;

use super::fixture::{
    EARLIEST, LATEST_TIERED, QUICK, TIERED, TOPIC, files, log_directory, offset_at, read, segments,
    wait_until_offloaded, write,
};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::until_true;

/// Starts a cluster with a topic that has `replicas` replicas and 200 records, most of them remote.
fn filled(replicas: i16, settings: &str) -> (Cluster, TempDir) {
    let store = TempDir::new().expect("temp dir is created");
    let url = format!("ottla.remote.storage.url=file://{}\n", store.path().display());
    let cluster = Cluster::start(3, Voters::InLog, &format!("{QUICK}{url}{settings}"));
    cluster.client(1).create_replicated(TOPIC, 1, replicas, &TIERED);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    write(&mut client, 0..200);
    wait_until_offloaded(&mut client, 200);
    (cluster, store)
}

/// Kills the leader, and checks that the new leader uploads further records and serves all of them.
#[track_caller]
fn take_over(cluster: &mut Cluster, end: i64) -> i32 {
    let former = cluster.leader(TOPIC, 0);
    cluster.kill(former);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    write(&mut client, end..end + 100);
    wait_until_offloaded(&mut client, end + 100);
    assert_eq!(offset_at(&mut client, EARLIEST), 0);
    read(&mut client, 0..end + 100);
    former
}

#[test]
fn new_leaders_and_emptied_followers_continue_from_the_store() {
    let (mut cluster, store) = filled(3, "");
    for id in 1..=3 {
        until_true("followers free their disks", || {
            segments(&log_directory(cluster.data(id))).len() <= 3
        });
    }
    // The old leader returns with a log that ends before the new leader's local log start offset.
    let lagging = take_over(&mut cluster, 200);
    cluster.restart(lagging);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    cluster.wait_for_isr_size("__remote_log_metadata", 0, 3);
    let emptied = take_over(&mut cluster, 300);
    fs::remove_dir_all(log_directory(cluster.data(emptied))).expect("the removal succeeds");
    cluster.restart(emptied);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    assert!(segments(&log_directory(cluster.data(emptied)))[0] >= 340);
    for id in [lagging, emptied] {
        cluster.move_leadership(TOPIC, id);
        read(&mut cluster.client(id), 0..400);
    }
    // All nodes are killed before they can delete the objects.
    cluster.tool("topics", &["--delete", "--topic", TOPIC]);
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.start_together(&[1, 2, 3]);
    until_true("the store is empty", || files(store.path()).is_empty());
}

#[test]
fn reassignment_copies_only_what_is_not_remote() {
    let (cluster, store) = filled(1, "follower.fetch.last.tiered.offset.enable=true\n");
    let former = cluster.leader(TOPIC, 0);
    let mut client = cluster.client(former);
    until_true("all closed segments are remote", || offset_at(&mut client, LATEST_TIERED) == 179);
    let objects = files(store.path());
    let next = former % 3 + 1;
    let plan = cluster.setup(1).directory().join("plan.json");
    let moved = format!(r#"{{"topic":"{TOPIC}","partition":0,"replicas":[{next}]}}"#);
    fs::write(&plan, format!(r#"{{"version":1,"partitions":[{moved}]}}"#))
        .expect("the write succeeds");
    let plan = plan.display().to_string();
    cluster.tool("reassign-partitions", &["--reassignment-json-file", &plan, "--execute"]);
    until_true("the partition moves", || cluster.leader(TOPIC, 0) == next);
    assert_eq!(segments(&log_directory(cluster.data(next))), [180]);
    let mut client = cluster.client(next);
    write(&mut client, 200..300);
    wait_until_offloaded(&mut client, 300);
    read(&mut client, 0..300);
    assert!(files(store.path()).is_superset(&objects), "the removed replica deleted objects");
}
