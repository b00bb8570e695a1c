//! A node uses only the bucket whose identity its cluster has recorded.

use std::fs;
use std::path::Path;

use ottla_wire::messages::ProduceRequest;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::fixture::{
    DISKLESS, FREQUENT_SNAPSHOTS, append, assert_contains_all, copy, node, store_directory, tool,
    url, values,
};
use crate::harness::client::{Client, batch, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::{QUICK, TIERED, TOPIC, files, read, wait_until_offloaded, write};

const URL: &str = "ottla.remote.storage.url";
const REPLACE: &str = "ottla.remote.storage.replace.id";
const NO_SNAPSHOTS: &str = "ottla.remote.snapshot.interval.ms=-1";
const DESCRIBE: &str = "configs --describe --entity-type brokers --entity-default";

/// Waits until the cluster has recorded a bucket's ID, and returns it.
#[track_caller]
pub fn confirmed_id(setup: &Setup, bucket: &Path) -> String {
    until("the identity is confirmed", || {
        let object: Value =
            serde_json::from_slice(&fs::read(bucket.join("identity.json")).ok()?).ok()?;
        let id = object["id"].as_str()?;
        tool(setup, DESCRIBE)
            .contains(&format!("ottla.remote.storage.id={id}"))
            .then(|| id.to_owned())
    })
}

/// A stopped node with one record in the diskless topic `orders`.
fn stopped(lines: &str) -> Setup {
    let setup = node(lines);
    let running = setup.start();
    let mut client = Client::connect(running.address);
    client.create_topic("orders", 1, &[DISKLESS]);
    client.create_topic("plain", 1, &[]);
    append(&mut client, "orders", &["first"]);
    running.stop();
    setup
}

fn is_acknowledged(client: &mut Client, topic: &str) -> bool {
    let request =
        ProduceRequest { timeout_ms: 2_000, ..produce_request(topic, batch(&[b"unsure"])) };
    let response = client.call(&request, 12).expect("the server responds");
    response.responses[0].partition_responses[0].error_code == 0
}

#[test]
fn wrong_prefix_is_rejected_and_a_copy_of_the_bucket_is_accepted() {
    for lines in ["", NO_SNAPSHOTS] {
        let setup = stopped(lines);
        let bucket = store_directory(&setup);
        let other = setup.directory().join("other");
        let setup = setup.set(URL, url(&other));
        assert_contains_all(&setup.fail().output, &["has no identity.json", REPLACE]);
        assert!(!other.exists(), "the node wrote to the wrong bucket");

        copy(&bucket, &other);
        fs::remove_dir_all(setup.data.join("orders-0")).expect("the removal succeeds");
        let running = setup.start();
        assert_eq!(append(&mut Client::connect(running.address), "orders", &["second"]), 1);
    }
}

#[test]
fn second_cluster_is_rejected_without_images_and_with_the_same_cluster_id() {
    let owner = node(NO_SNAPSHOTS);
    owner.start().stop();
    let second = node(NO_SNAPSHOTS).set(URL, url(&store_directory(&owner)));
    assert_contains_all(&second.fail().output, &["but this is cluster"]);

    fs::remove_dir_all(&second.data).expect("the removal succeeds");
    fs::create_dir(&second.data).expect("a directory");
    fs::copy(owner.data.join("meta.properties"), second.data.join("meta.properties"))
        .expect("copied");
    assert_contains_all(&second.fail().output, &["a different history"]);
}

#[test]
fn directory_that_is_unmounted_under_a_running_node_is_not_written_to() {
    let setup = stopped("");
    let running = setup.start();
    let mut client = Client::connect(running.address);
    append(&mut client, "orders", &["second"]);
    let bucket = store_directory(&setup);
    let unmounted = setup.directory().join("unmounted");
    fs::rename(&bucket, &unmounted).expect("moved");
    assert!(!is_acknowledged(&mut client, "orders"));
    running.wait_for_output("has no identity.json");
    append(&mut client, "plain", &["unaffected"]);
    until_true("the status names the failing check", || {
        let status = Tools::at(&setup, setup.address().port(), "").run("status", &[]);
        status.unwrap_or_else(|output| output).contains("bucket-identity")
    });
    assert!(files(&bucket.join("wal")).is_empty());

    // A write that had passed its check may have created directories.
    let _ = fs::remove_dir_all(&bucket);
    fs::rename(&unmounted, &bucket).expect("moved back");
    append(&mut client, "orders", &["third"]);
    let found = values(&Runtime::new().expect("the runtime starts"), running.address, "orders");
    assert_eq!(found[..2], ["first", "second"]);
}

#[test]
fn unreachable_bucket_holds_up_only_the_topics_that_need_it() {
    let setup = stopped("");
    let bucket = store_directory(&setup);
    let away = setup.directory().join("away");
    fs::rename(&bucket, &away).expect("moved");
    fs::write(&bucket, "").expect("a file in place of the bucket");
    let running = setup.start();
    let mut client = Client::connect(running.address);
    append(&mut client, "plain", &["unaffected"]);
    running.wait_for_output("cannot check the identity of the bucket");

    fs::remove_file(&bucket).expect("the removal succeeds");
    fs::rename(&away, &bucket).expect("moved back");
    assert_eq!(append(&mut client, "orders", &["second"]), 1);
}

#[test]
fn new_cluster_whose_bucket_is_unreachable_at_first_accepts_it_later() {
    let setup = node("");
    fs::write(store_directory(&setup), "").expect("a file in place of the bucket");
    let running = setup.start();
    Client::connect(running.address).create_topic("orders", 1, &[DISKLESS]);
    running.kill();

    fs::remove_file(store_directory(&setup)).expect("the removal succeeds");
    let running = setup.start();
    append(&mut Client::connect(running.address), "orders", &["first"]);
    confirmed_id(&setup, &store_directory(&setup));
}

#[test]
fn lost_bucket_is_replaced_once_when_the_operator_names_its_id() {
    let setup = stopped("");
    let running = setup.start();
    let lost = confirmed_id(&setup, &store_directory(&setup));
    running.stop();
    fs::remove_dir_all(store_directory(&setup)).expect("the removal succeeds");
    assert_contains_all(&setup.fail().output, &[&format!("{REPLACE}={lost}")]);

    let setup = setup.set(REPLACE, &lost);
    let running = setup.start();
    assert_ne!(confirmed_id(&setup, &store_directory(&setup)), lost);
    let mut client = Client::connect(running.address);
    assert_eq!(append(&mut client, "orders", &["second"]), 1, "the on-disk record should be kept");
    running.stop();

    fs::remove_dir_all(store_directory(&setup)).expect("the removal succeeds");
    assert_contains_all(&setup.fail().output, &["has no identity.json"]);
}

#[test]
fn bucket_with_only_remote_segments_is_adopted() {
    let setup = node(NO_SNAPSHOTS);
    let running = setup.start();
    let mut client = Client::connect(running.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..120);
    wait_until_offloaded(&mut client, 120);
    // As in a cluster migrated from Apache Kafka, neither side has an identity.
    let bucket = store_directory(&setup);
    let first = confirmed_id(&setup, &bucket);
    fs::remove_file(bucket.join("identity.json")).expect("the removal succeeds");
    tool(
        &setup,
        "configs --alter --entity-type brokers --entity-default --delete-config ottla.remote.storage.id",
    );
    assert_ne!(confirmed_id(&setup, &bucket), first);
    read(&mut client, 0..120);
}

#[test]
fn broker_with_a_wrong_prefix_does_not_join_its_cluster() {
    let root = tempfile::tempdir().expect("temp dir is created");
    let bucket = root.path().join("bucket");
    let other = root.path().join("other");
    let settings = format!("{QUICK}{FREQUENT_SNAPSHOTS}{URL}={}\n", url(&bucket));
    let mut cluster = Cluster::start(3, Voters::InLog, &settings);
    cluster.client(1).create_replicated("orders", 1, 1, &[DISKLESS]);
    append(&mut cluster.client(cluster.leader("orders", 0)), "orders", &["first"]);

    let wrong = cluster.leader("orders", 0);
    cluster.stop(wrong);
    let file = fs::read_to_string(cluster.file(wrong)).expect("the read succeeds");
    fs::write(cluster.file(wrong), file.replace(&url(&bucket), &url(&other)))
        .expect("the write succeeds");
    assert_contains_all(&cluster.setup(wrong).fail().output, &["has no identity.json"]);
    assert!(!other.exists(), "the node wrote to the wrong bucket");
    assert_eq!(append(&mut cluster.client(cluster.leader("orders", 0)), "orders", &["second"]), 1);
}

#[test]
fn iceberg_tables_are_not_written_to_a_wrong_prefix() {
    let setup = Setup::new();
    let listener = format!("{}:8181", setup.address().ip());
    let bucket = store_directory(&setup);
    let other = setup.directory().join("other");
    let setup = setup.set("ottla.iceberg.listener", listener).set(URL, url(&bucket));
    let running = setup.start();
    Client::connect(running.address).create_topic("events", 1, &[("ottla.iceberg.mode", "raw")]);
    until_true("the table is created", || {
        bucket.join("iceberg/topics/events/metadata/version-hint.text").exists()
    });
    running.stop();

    let setup = setup.set(URL, url(&other));
    let running = setup.start();
    running.wait_for_output("the Iceberg table is held up");
    assert!(!other.exists(), "the node wrote to the wrong bucket");
}
