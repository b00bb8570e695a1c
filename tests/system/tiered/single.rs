//! Tiered storage on one node, with a directory as its object storage.

use std::fs;
use std::path::{Path, PathBuf};

use ottla_wire::ErrorCode;
use regex::Regex;

use super::fixture::{
    EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, TIERED, TOPIC, files, log_directory, node_with,
    node_with_directory_store, offset_at, read, segments, wait_until_offloaded, write,
};
use crate::harness::client::{Client, now_ms};
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;

const RECORDS: i64 = 200;

/// A node with a topic, most of which is remote.
fn filled() -> (Setup, PathBuf, Node, Client) {
    let (setup, store) = node_with_directory_store();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    fill(&mut client);
    (setup, store, node, client)
}

#[track_caller]
fn fill(client: &mut Client) {
    client.create_topic(TOPIC, 1, &TIERED);
    write(client, 0..RECORDS);
    wait_until_offloaded(client, RECORDS);
}

fn tool(setup: &Setup, subcommand: &str, arguments: &[&str]) -> Result<String, String> {
    Tools::at(setup, setup.address().port(), "")
        .run(subcommand, &[&["--topic", TOPIC], arguments].concat())
}

fn alter(setup: &Setup, values: &str) -> Result<String, String> {
    tool(setup, "configs", &["--alter", "--add-config", values])
}

#[track_caller]
fn emptied(store: &Path) {
    until_true("the store is empty", || files(store).is_empty());
}

#[test]
fn old_segments_leave_the_disk_and_are_read_from_the_store() {
    let (setup, store) = node_with_directory_store();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..45);
    let later = now_ms() + 1;
    until_true("the clock moves", || now_ms() >= later);
    write(&mut client, 45..RECORDS);
    wait_until_offloaded(&mut client, RECORDS);
    until_true("their files are deleted", || segments(&log_directory(&setup.data)).len() <= 3);
    read(&mut client, 0..RECORDS);
    read(&mut client, 33..50);
    assert_eq!(offset_at(&mut client, later), 45);
    until_true("all closed segments are remote", || offset_at(&mut client, LATEST_TIERED) == 179);
    for (time, offset) in
        [("earliest", 0), ("latest-tiered", 179), ("earliest-pending-upload", 180)]
    {
        assert_eq!(
            tool(&setup, "get-offsets", &["--time", time]),
            Ok(format!("{TOPIC}:0:{offset}\n"))
        );
    }
    assert_eq!(segments(&store), (0..180).step_by(20).collect::<Vec<_>>());
    let name = r"^archive-[\w-]{22}/0/\d{20}-[\w-]{22}\.(log|indexes|rsm-manifest)$";
    let name = Regex::new(name).expect("a pattern");
    let objects = files(&store);
    assert!(objects.len() == 27 && objects.iter().all(|key| name.is_match(key)), "{objects:#?}");
    let output = node.stop().output;
    let mut warnings = output.lines().filter(|line| line.contains("WARN"));
    assert!(!warnings.any(|line| line.contains("remote")) && !output.contains("ERROR"), "{output}");
}

#[test]
fn remote_records_survive_a_stop_and_kills() {
    let (setup, store, node, _) = filled();
    node.stop();
    let mut end = RECORDS;
    for _ in 0..3 {
        let node = setup.start();
        let mut client = Client::connect(node.address);
        assert_eq!(offset_at(&mut client, EARLIEST), 0);
        read(&mut client, 0..end);
        let copied = segments(&store).len();
        write(&mut client, end..end + 100);
        end += 100;
        until_true("a copy is under way", || segments(&store).len() > copied);
        node.kill();
    }
    let node = setup.start();
    let mut client = Client::connect(node.address);
    wait_until_offloaded(&mut client, end);
    read(&mut client, 0..end);
    tool(&setup, "topics", &["--delete"]).expect("deleted");
    emptied(&store);
}

#[test]
fn retention_and_deleted_records_take_remote_segments() {
    let (setup, store, node, mut client) = filled();
    client.delete_records(TOPIC, 50);
    until_true("two segments go", || segments(&store).first() == Some(&40));
    node.kill();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(offset_at(&mut client, EARLIEST), 50);
    assert_eq!(
        client.fetch(TOPIC, 49).expect("the server responds"),
        Err(ErrorCode::OffsetOutOfRange.code())
    );
    read(&mut client, 50..RECORDS);
    alter(&setup, "retention.bytes=100000").expect("the change succeeds");
    until_true("five segments are left", || segments(&store).first() == Some(&100));
    assert_eq!(offset_at(&mut client, EARLIEST), 100);
    read(&mut client, 100..RECORDS);
    alter(&setup, "retention.ms=1").expect("the change succeeds");
    until_true("all records expire", || offset_at(&mut client, EARLIEST) == RECORDS);
    emptied(&store);
}

#[test]
fn topic_becomes_read_only_then_local_then_tiered_again() {
    let (setup, store, _node, mut client) = filled();
    until_true("all closed segments are remote", || offset_at(&mut client, LATEST_TIERED) == 179);
    let error = alter(&setup, "remote.storage.enable=false").expect_err("should be rejected");
    assert!(error.contains("without deleting remote data"), "{error}");
    alter(&setup, "remote.log.copy.disable=true,local.retention.bytes=-2")
        .expect("the change succeeds");
    write(&mut client, RECORDS..300);
    read(&mut client, 0..300);
    assert_eq!(offset_at(&mut client, LATEST_TIERED), 179);
    let local = offset_at(&mut client, EARLIEST_LOCAL);
    alter(&setup, "remote.storage.enable=false,remote.log.delete.on.disable=true")
        .expect("the change succeeds");
    emptied(&store);
    assert_eq!(offset_at(&mut client, EARLIEST), local);
    alter(
        &setup,
        "remote.storage.enable=true,remote.log.copy.disable=false,local.retention.bytes=30000",
    )
    .expect("the change succeeds");
    wait_until_offloaded(&mut client, 300);
    read(&mut client, local..300);
}

#[test]
fn objects_of_a_deleted_topic_go_after_a_kill_and_spare_its_namesake() {
    let (mut setup, store, node, _) = filled();
    let old = files(&store);
    node.stop();
    // Object storage is unavailable during the deletion.
    let away = store.with_extension("away");
    fs::rename(&store, &away).expect("moved");
    fs::write(&store, "").expect("a file replaces the directory");
    setup.change("remote.log.manager.task.interval.ms", 3_600_000);
    let node = setup.start();
    tool(&setup, "topics", &["--delete"]).expect("deleted");
    node.kill();
    fs::remove_file(&store).expect("the removal succeeds");
    fs::rename(&away, &store).expect("moved back");
    setup.change("remote.log.manager.task.interval.ms", 100);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    fill(&mut client);
    until_true("the old objects go", || files(&store).is_disjoint(&old));
    read(&mut client, 0..RECORDS);
}

#[test]
fn node_does_not_start_without_its_store() {
    let output = node_with("").fail().output;
    assert!(output.contains("ottla.remote.storage.url"), "{output}");
    let (mut setup, _, node, _) = filled();
    node.stop();
    setup.change("remote.log.storage.system.enable", false);
    let output = setup.fail().output;
    assert!(output.contains("You have to delete all topics") && output.contains(TOPIC), "{output}");
    setup.change("remote.log.storage.system.enable", true);
    let node = setup.start();
    read(&mut Client::connect(node.address), 0..RECORDS);
}

#[test]
fn keys_of_aivens_plugin_name_the_store() {
    let root = tempfile::tempdir().expect("temp dir is created");
    let setup = node_with(&format!(
        "remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager\n\
         rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage\n\
         rsm.config.storage.root={}\nrsm.config.key.prefix=clusters/east-\nrsm.config.chunk.size=4194304",
        root.path().display()
    ));
    let node = setup.start();
    let mut client = Client::connect(node.address);
    fill(&mut client);
    read(&mut client, 0..RECORDS);
    let objects = files(root.path());
    assert!(objects.iter().all(|key| key.starts_with("clusters/east-archive-")), "{objects:#?}");
    assert!(node.stop().output.contains("rsm.config.chunk.size"));
    let output = setup.set("rsm.config.encryption.enabled", true).fail().output;
    assert!(output.contains("rsm.config.encryption.enabled=true is not supported"), "{output}");
}
