//! Diskless topics on a single node, where the bucket holds the only other copy of the records.

use std::collections::BTreeSet;
use std::fs;

use super::fixture::{DISKLESS, PRODUCE_VERSION, SETTINGS, TOPIC, stray_record};
use super::writer::Writer;
use crate::harness::bucket::{Bucket, KEY_ID, NAME, SECRET};
use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::{files, node_with};

/// Returns a node whose metadata directory is separate from its log directory.
fn node_with_two_disks(lines: &str) -> Setup {
    let setup = node_with(&format!("{SETTINGS}{lines}"));
    let metadata = setup.directory().join("metadata");
    setup.set("metadata.log.dir", metadata.display())
}

/// Kills a node, and restarts it with an empty log disk.
#[track_caller]
fn replace_disk(setup: &Setup, node: Node) -> Node {
    node.kill();
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    setup.format_replaced(&setup.directory().join("metadata"), &setup.data);
    setup.start()
}

#[test]
fn topic_is_switched_under_load_and_survives_its_disk() {
    let setup = node_with_two_disks("");
    let store = setup.directory().join("store");
    let setup = setup.set("ottla.remote.storage.url", format!("file://{}", store.display()));
    let tools = Tools::at(&setup, setup.address().port(), "");
    let switch = |change: &[&str]| {
        let arguments = [&["--topic", TOPIC, "--alter"], change].concat();
        until("the topic is switched", || tools.run("configs", &arguments).ok());
    };
    let on = ["--add-config", "ottla.diskless.enable=true"];
    let off = ["--delete-config", DISKLESS.0];
    let node = setup.start();
    Client::connect(node.address).create_topic(TOPIC, 2, &[]);
    let writer = Writer::start(node.address.to_string(), TOPIC, 2);
    for change in [on, off] {
        writer.wait_for_progress();
        switch(&change);
    }
    // These records are only on disk, and the bucket may still hold an earlier claim.
    writer.wait_for_progress();
    node.kill();
    let node = setup.start();
    let journal = || files(&store.join("wal"));
    let earlier = journal();
    let mut written = BTreeSet::new();
    switch(&on);
    until_true("the journal grows", || {
        written.extend(journal().difference(&earlier).cloned());
        written.len() >= 20
    });
    // The journal's start markers and fences may remain.
    until_true("the journal is trimmed", || journal().intersection(&written).count() <= 3);
    let node = replace_disk(&setup, node);
    writer.wait_for_progress();
    switch(&off);
    writer.wait_for_progress();
    switch(&on);
    writer.stop().verify();
    let snapshots = store.join("snapshots");
    assert!(!files(&snapshots).is_empty());
    tools.run("topics", &["--delete", "--topic", TOPIC]).expect("deleted");
    until_true("the snapshots are deleted", || files(&snapshots).is_empty());
    node.stop();
}

#[test]
fn nothing_is_acknowledged_while_the_bucket_is_unavailable() {
    let Some(mut bucket) = Bucket::start() else { return };
    let setup = node_with_two_disks(&format!(
        "ottla.remote.storage.url=s3://{NAME}/east\nottla.remote.storage.endpoint={}",
        bucket.endpoint()
    ));
    let setup =
        setup.shell(&format!("export AWS_ACCESS_KEY_ID={KEY_ID} AWS_SECRET_ACCESS_KEY={SECRET}"));
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &[DISKLESS]);
    client.create_topic("ordinary", 1, &[]);
    let writer = Writer::start(node.address.to_string(), TOPIC, 1);
    writer.wait_for_progress();
    bucket.server.kill();
    for _ in 0..4 {
        let response = client.call(&stray_record(), PRODUCE_VERSION).expect("the server responds");
        assert_ne!(response.responses[0].partition_responses[0].error_code, 0);
    }
    until("other topics go on", || {
        client.produce("ordinary", &[b"a"]).expect("the server responds").ok()
    });
    bucket.server.restart();
    writer.wait_for_progress();
    let node = replace_disk(&setup, node);
    writer.stop().verify();
    assert!(!node.stop().output.contains(SECRET));
}
