//! Topics that reuse a deleted topic's name. Nothing from the old topic may affect the new one.

use std::fs;
use std::path::Path;

use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::wait::{until, until_true};

const TOPIC: &str = "t";

#[track_caller]
fn tool(setup: &Setup, subcommand: &str, arguments: &[&str]) {
    let mut command = setup.command();
    command.args([subcommand, "--bootstrap-server", &setup.address().to_string()]).args(arguments);
    let output = command.output().expect("the tool starts");
    assert!(output.status.success(), "{output:?}");
}

#[track_caller]
fn recreate(setup: &Setup, configs: &[(&str, &str)]) -> Client {
    tool(setup, "topics", &["--delete", "--topic", TOPIC]);
    let mut client = Client::connect(setup.address().into());
    client.create_topic(TOPIC, 1, configs);
    client
}

#[track_caller]
fn write(client: &mut Client, value: &[u8], count: usize) {
    for _ in 0..count {
        until("a record is written", || {
            client.produce(TOPIC, &[value]).expect("the server responds").ok()
        });
    }
}

/// Starts a node with a topic that has this many records.
fn start_with_records(setup: &Setup, count: usize) -> Node {
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &[]);
    write(&mut client, b"old", count);
    node
}

#[test]
fn log_start_offset_of_the_old_topic_is_not_applied_after_a_crash() {
    let setup = Setup::new();
    let node = start_with_records(&setup, 20);
    Client::connect(node.address).delete_records(TOPIC, 20);
    write(&mut recreate(&setup, &[]), b"new", 10);
    node.kill();
    let node = setup.start();
    assert_eq!(Client::connect(node.address).read_all(TOPIC), ["new"; 10]);
}

#[test]
fn recovery_point_of_the_old_topic_does_not_hide_records_from_the_wal() {
    let setup = Setup::new().set("ottla.durability", "fsync");
    start_with_records(&setup, 50).stop();
    let node = setup.start();
    let mut client = recreate(&setup, &[("segment.bytes", "1048576")]);
    write(&mut client, b"first", 1);
    let segment = setup.data.join("t-0/00000000000000000000.log");
    let flushed_bytes = fs::metadata(&segment).expect("a segment").len();
    // Larger records would be synced in their segment instead of the WAL.
    write(&mut client, &vec![b'x'; 100_000], 15);
    node.kill();
    // The power fails between the roll and the flush of the first segment.
    let file = fs::File::options().write(true).open(&segment).expect("a segment");
    file.set_len(flushed_bytes).expect("truncated");
    let node = setup.start();
    assert_eq!(Client::connect(node.address).read_all(TOPIC).len(), 16);
}

#[test]
fn log_that_cannot_be_opened_is_deleted_with_its_topic() {
    let setup = Setup::new();
    start_with_records(&setup, 1).stop();
    fs::write(setup.data.join("t-0/partition.metadata"), "damaged").expect("the write succeeds");
    let node = setup.start();
    write(&mut recreate(&setup, &[]), b"new", 1);
    node.stop();
    let node = setup.start();
    assert_eq!(Client::connect(node.address).read_all(TOPIC), ["new"]);
}

fn move_to(setup: &Setup, directory: &Path, options: &[&str]) {
    let file = setup.directory().join("move.json");
    let partition = format!(
        r#"{{"topic":"t","partition":0,"replicas":[1],"log_dirs":["{}"]}}"#,
        directory.display()
    );
    fs::write(&file, format!(r#"{{"version":1,"partitions":[{partition}]}}"#))
        .expect("the write succeeds");
    let file = file.display().to_string();
    let arguments = [&["--execute", "--reassignment-json-file", &file], options].concat();
    tool(setup, "reassign-partitions", &arguments);
}

fn has_copied_records(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).expect("a log directory").flatten();
    let mut copies =
        entries.filter(|entry| entry.file_name().to_string_lossy().ends_with("-future"));
    copies.any(|copy| {
        fs::metadata(copy.path().join("00000000000000000000.log"))
            .is_ok_and(|file| file.len() > 100_000)
    })
}

#[test]
fn unfinished_copy_of_the_old_topic_is_not_adopted() {
    let mut setup = Setup::new();
    let good = setup.data.clone();
    let bad = setup.directory().join("bad");
    setup.change("log.dirs", format!("{},{}", good.display(), bad.display()));
    let node = start_with_records(&setup, 0);
    move_to(&setup, &bad, &[]);
    until_true("the log is on the second disk", || bad.join("t-0").exists());
    write(&mut Client::connect(node.address), &vec![b'x'; 100_000], 50);
    move_to(&setup, &good, &["--replica-alter-log-dirs-throttle", "1000"]);
    until_true("the copy has records", || has_copied_records(&good));
    node.stop();
    fs::remove_dir_all(&bad).expect("the removal succeeds");
    fs::write(&bad, "").expect("a file in place of the directory");
    let _node = setup.start();
    assert_eq!(recreate(&setup, &[]).end_offset(TOPIC), 0);
}

/// A symbolic link simulates a case-insensitive file system.
#[test]
fn directory_of_a_topic_that_differs_in_case_is_left_untouched() {
    let setup = Setup::new();
    let node = start_with_records(&setup, 1);
    // Opening a log removes such files.
    let witness = setup.data.join("t-0/witness.tmp");
    fs::write(&witness, "").expect("the write succeeds");
    std::os::unix::fs::symlink("t-0", setup.data.join("T-0")).expect("a link");
    Client::connect(node.address).create_topic("T", 1, &[]);
    node.wait_for_output("cannot create a log");
    assert!(witness.exists());
    tool(&setup, "topics", &["--delete", "--topic", "T"]);
    assert_eq!(Client::connect(node.address).read_all(TOPIC), ["old"]);
}
