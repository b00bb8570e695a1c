//! Full disks, simulated in two ways: a file size limit, which works for any user, and a small file
//! system, if this process may mount one.

use std::fs;
use std::io;

use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::disk::PrivateDisk;
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// Kafka's error code for a partition whose disk has failed.
const KAFKA_STORAGE_ERROR: i16 = 56;

const VALUE_BYTES: usize = 500_000;

/// Returns a value identified by its first bytes.
fn value(number: usize) -> Vec<u8> {
    let mut value = format!("{number} ").into_bytes();
    value.resize(VALUE_BYTES, b'v');
    value
}

/// Writes until the disk is full, and returns the number of acknowledged values.
#[track_caller]
fn fill(client: &mut Client, topic: &str) -> usize {
    for number in 0..1_000 {
        match client.produce(topic, &[&value(number)]).expect("the server responds") {
            Ok(offset) => assert_eq!(offset, number as i64),
            Err(code) => {
                assert_eq!(code, KAFKA_STORAGE_ERROR);
                return number;
            }
        }
    }
    panic!("the disk never filled up");
}

/// Checks that, after a restart with free space, all acknowledged records exist and writes succeed.
#[track_caller]
fn recovered(node: &Node, topic: &str, acknowledged: usize) {
    let mut client = Client::connect(node.address);
    let values = client.read_all(topic);
    assert!(values.len() >= acknowledged, "{} of {acknowledged}", values.len());
    for (number, found) in values.iter().enumerate() {
        assert!(found[..] == value(number), "record {number} is not what was sent");
    }
    let next = client.produce(topic, &[b"there is room again"]).expect("the server responds");
    assert_eq!(next, Ok(values.len() as i64));
}

#[test]
fn a_file_that_may_not_grow_stops_its_partition_alone() {
    // 24 MB, in 512-byte blocks.
    let setup = Setup::new().shell("trap '' XFSZ; ulimit -f 49152");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("filled", 1, &[]);
    client.create_topic("other", 1, &[]);
    client
        .produce("other", &[b"before"])
        .expect("the server responds")
        .expect("the write succeeds");
    let acknowledged = fill(&mut client, "filled");
    assert!(acknowledged > 10, "{acknowledged}");
    node.wait_for_output("filled-0");
    // The partition keeps returning the error, while other topics work, including new ones.
    let again = client.produce("filled", &[b"no"]).expect("the server responds");
    assert_eq!(again, Err(KAFKA_STORAGE_ERROR));
    client.produce("other", &[b"after"]).expect("the server responds").expect("the write succeeds");
    assert_eq!(client.read_all("other"), ["before", "after"]);
    client.create_topic("later", 1, &[]);
    client.produce("later", &[b"new"]).expect("the server responds").expect("the write succeeds");
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);

    let setup = setup.shell("");
    let node = setup.start();
    recovered(&node, "filled", acknowledged);
    assert_eq!(Client::connect(node.address).read_all("later"), ["new"]);
    node.stop();
}

#[test]
fn a_full_disk_rejects_records_and_loses_none() {
    let setup = Setup::new();
    let Some(disk) = PrivateDisk::small(&setup.data, 32) else {
        println!("skipped: this system lets nobody mount a small file system (unshare, mount)");
        return;
    };
    // This file takes up space that the test frees later.
    fs::write(disk.path("ballast"), vec![0; 8 << 20]).expect("the write is accepted");
    let setup = setup.within(&disk.prefix());
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("filled", 1, &[]);
    client.create_topic("other", 1, &[]);
    client
        .produce("other", &[b"before"])
        .expect("the server responds")
        .expect("the write succeeds");
    let acknowledged = fill(&mut client, "filled");
    assert!(acknowledged > 5, "{acknowledged}");
    node.wait_for_output("No space left on device");
    // Reads succeed, and writes are rejected.
    assert_eq!(client.read_all("other"), ["before"]);
    let full = client.produce("other", &[&value(0)]).expect("the server responds");
    assert_eq!(full, Err(KAFKA_STORAGE_ERROR));
    assert!(client.is_responsive());
    node.kill();

    fs::remove_file(disk.path("ballast")).expect("the removal succeeds");
    let node = setup.start();
    recovered(&node, "filled", acknowledged);
    let mut client = Client::connect(node.address);
    assert_eq!(client.read_all("other")[0], "before");
    client.produce("other", &[b"after"]).expect("the server responds").expect("the write succeeds");
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
}

/// New topics are rejected too, while reads succeed.
#[test]
fn a_full_disk_does_not_end_the_node() {
    let setup = Setup::new();
    let Some(disk) = PrivateDisk::small(&setup.data, 32) else {
        println!("skipped: this system lets nobody mount a small file system (unshare, mount)");
        return;
    };
    let setup = setup.within(&disk.prefix());
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("kept", 1, &[]);
    client.produce("kept", &[b"value"]).expect("the server responds").expect("the write succeeds");
    let ballast = fs::write(disk.path("ballast"), vec![0; 64 << 20]);
    assert!(ballast.is_err(), "64 MB should not fit on a 32 MB disk");
    let mut is_rejected = false;
    for number in 0..400 {
        let name = format!("{}-{number}", "t".repeat(200));
        if !client.try_create_topic(&name).expect("the node stays up") {
            is_rejected = true;
            break;
        }
    }
    assert!(is_rejected, "400 topics were created on a full disk");
    assert_eq!(client.read_all("kept"), ["value"]);
    fs::remove_file(disk.path("ballast")).expect("the removal succeeds");
    until("topics can be created again", || {
        client.try_create_topic("room-again").expect("the node stays up").then_some(())
    });
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
}

/// Takes all free space, as another program on the same volume would.
fn take_free_space(disk: &PrivateDisk) {
    let ballast = fs::OpenOptions::new().create(true).append(true).open(disk.path("ballast"));
    let copied = io::copy(&mut io::repeat(0), &mut ballast.expect("the file opens"));
    assert_eq!(copied.expect_err("the disk is finite").kind(), io::ErrorKind::StorageFull);
}

#[test]
fn a_full_volume_can_be_freed_after_restarts() {
    let setup = Setup::new();
    let Some(disk) = PrivateDisk::small(&setup.data, 64) else {
        println!("skipped: this system lets nobody mount a small file system (unshare, mount)");
        return;
    };
    // Without the WAL, which would take a share of the space that each step frees.
    let setup = setup.within(&disk.prefix()).set("ottla.durability", "os");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["expired", "emptied", "deleted", "kept"] {
        client.create_topic(topic, 1, &[]);
        for number in 0..8 {
            let offset = client.produce(topic, &[&value(number)]).expect("the server responds");
            assert_eq!(offset, Ok(number as i64));
        }
    }
    take_free_space(&disk);
    node.kill();
    take_free_space(&disk);
    setup.start().stop();
    take_free_space(&disk);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!((client.end_offset("emptied"), client.read_all("kept").len()), (8, 8));

    let tools = Tools::at(&setup, node.address.port(), "");
    let run = |subcommand, arguments: &str| {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        tools.run(subcommand, &arguments).expect("the tool succeeds");
    };
    let remedies: [&dyn Fn(); 3] = [
        &|| run("configs", "--alter --topic expired --add-config retention.ms=1"),
        &|| Client::connect(node.address).delete_records("emptied", 8),
        &|| run("topics", "--delete --topic deleted"),
    ];
    for remedy in remedies {
        let mut is_writable =
            || client.produce("kept", &[&value(0)]).expect("the server responds").is_ok();
        until_true("writes are rejected", || {
            take_free_space(&disk);
            !is_writable()
        });
        remedy();
        until_true("writes resume", is_writable);
    }
    node.stop();
}

/// The indexes that recovery rebuilds need more than their share of the reserve.
#[test]
fn the_wal_is_replayed_on_a_full_volume() {
    let setup = Setup::new();
    let Some(disk) = PrivateDisk::small(&setup.data, 32) else {
        println!("skipped: this system lets nobody mount a small file system (unshare, mount)");
        return;
    };
    let setup = setup
        .within(&disk.prefix())
        .set("ottla.durability", "fsync")
        .set("ottla.journal.file.bytes", "4194304");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let topics: Vec<String> = (0..60).map(|number| format!("topic-{number}")).collect();
    for topic in &topics {
        client.create_topic(topic, 1, &[]);
        for offset in 0..2 {
            let produced = client.produce(topic, &[&[b'v'; 5000]]).expect("the server responds");
            assert_eq!(produced, Ok(offset));
        }
    }
    node.kill();
    take_free_space(&disk);

    let node = setup.start();
    let mut client = Client::connect(node.address);
    for topic in &topics {
        assert_eq!(client.read_all(topic).len(), 2, "{topic}");
    }
    node.kill();
}

#[test]
fn a_full_volume_affects_only_the_replicas_that_need_space() {
    let setups = [Setup::new(), Setup::new()];
    let Some(disk) = PrivateDisk::small(&setups[1].data, 64) else {
        println!("skipped: this system lets nobody mount a small file system (unshare, mount)");
        return;
    };
    let [first, second] = setups;
    let setups = vec![first, second.within(&disk.prefix())];
    let cluster =
        Cluster::start_on(setups, Voters::Configured, "broker.session.timeout.ms=30000\n");
    for (topic, replicas) in [("shared", "2:1"), ("single", "2")] {
        cluster.tool("topics", &["--create", "--topic", topic, "--replica-assignment", replicas]);
        until_true("the topic accepts records", || {
            cluster.client(2).produce(topic, &[b"before"]).expect("the server responds").is_ok()
        });
    }
    let produce = |id| cluster.client(id).produce("shared", &[&value(0)]).expect("a response");
    until_true("the other replica leads", || {
        take_free_space(&disk);
        produce(2).is_err() && produce(1).is_ok()
    });
    assert_eq!(cluster.partition("shared", 0).expect("a partition").isr_nodes, [1]);
    assert_eq!(cluster.client(2).read_all("single"), ["before"]);

    fs::remove_file(disk.path("ballast")).expect("the removal succeeds");
    cluster.wait_for_isr_size("shared", 0, 2);
}
