//! Multiple log directories: partition placement, and failed or missing directories.
//!
//! A test fails a directory by replacing it with a file, which works for any user. The contents are
//! moved aside and restored later, like a disk that is unplugged and plugged back in.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, MetadataRequest, MetadataResponse,
};

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::suspended_thread::SuspendedThread;
use crate::harness::wait::until;

/// Kafka's error code for a partition whose disk has failed.
const KAFKA_STORAGE_ERROR: i16 = 56;
const LEADER_NOT_AVAILABLE: i16 = 5;

/// A node with three log directories and frequent disk checks.
struct Disks {
    setup: Setup,
    paths: [PathBuf; 3],
}

impl Disks {
    fn new() -> Disks {
        let setup = Setup::new();
        let paths = ["a", "b", "c"].map(|name| setup.directory().join(name));
        let listed: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        let setup = setup
            .set("log.dirs", listed.join(","))
            .set("log.initial.task.delay.ms", 0)
            .set("replica.high.watermark.checkpoint.interval.ms", 50);
        Disks { setup, paths }
    }

    fn set(mut self, key: &str, value: &str) -> Disks {
        self.setup = self.setup.set(key, value);
        self
    }

    /// Replaces the directory with a file.
    fn pull(&self, disk: usize) {
        let path = &self.paths[disk];
        fs::rename(path, away(path)).expect("renamed");
        fs::write(path, "no directory").expect("the directory is writable");
    }

    /// Undoes [`Disks::pull`].
    fn put_back(&self, disk: usize) {
        let path = &self.paths[disk];
        fs::remove_file(path).expect("the removal succeeds");
        fs::rename(away(path), path).expect("renamed");
    }
}

fn away(path: &Path) -> PathBuf {
    path.with_extension("away")
}

/// Returns each directory's error code and partitions.
fn described(client: &mut Client) -> BTreeMap<String, (i16, Vec<String>)> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let response: DescribeLogDirsResponse = client.call(&request, 4).expect("the server responds");
    let directories = response.results.into_iter().map(|result| {
        let name = result.log_dir.rsplit('/').next().unwrap_or_default().to_owned();
        let names = result.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|each| format!("{}-{}", topic.name, each.partition_index))
        });
        (name, (result.error_code, names.collect()))
    });
    directories.collect()
}

/// Returns the leader and error code for partition 0.
fn leader(client: &mut Client, topic: &str) -> (i32, i16) {
    let request = MetadataRequest {
        topics: Some(vec![ottla_wire::messages::metadata_request::MetadataRequestTopic {
            name: Some(topic.to_owned()),
            ..Default::default()
        }]),
        ..Default::default()
    };
    let response: MetadataResponse = client.call(&request, 12).expect("the server responds");
    let partition = &response.topics[0].partitions[0];
    (partition.leader_id, partition.error_code)
}

#[test]
fn a_failed_directory_goes_offline_and_comes_back_with_its_records() {
    let disks = Disks::new();
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["on-a", "on-b", "on-c"] {
        client.create_topic(topic, 1, &[]);
        client
            .produce(topic, &[topic.as_bytes()])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    let placements = described(&mut client);
    assert_eq!(
        placements["b"],
        (0, vec!["on-b-0".to_owned()]),
        "the directory with the fewest partitions should be chosen"
    );

    disks.pull(1);
    until("the controller has taken the leader away", || {
        (leader(&mut client, "on-b") == (-1, LEADER_NOT_AVAILABLE)).then_some(())
    });
    assert_eq!(described(&mut client)["b"], (KAFKA_STORAGE_ERROR, vec![]));
    let error = client.produce("on-b", &[b"lost"]).expect("the server responds");
    assert_eq!(error, Err(KAFKA_STORAGE_ERROR));
    assert_eq!(client.fetch("on-b", 0).expect("the server responds"), Err(KAFKA_STORAGE_ERROR));
    for topic in ["on-a", "on-c"] {
        client
            .produce(topic, &[b"more"])
            .expect("the server responds")
            .expect("the write succeeds");
        assert_eq!(client.read_all(topic), [topic.as_bytes(), b"more"]);
    }
    client.create_topic("later", 1, &[]);
    client.produce("later", &[b"new"]).expect("the server responds").expect("the write succeeds");
    node.stop();

    // The directory is still missing after a restart, and its logs are not recreated elsewhere.
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(described(&mut client)["b"], (KAFKA_STORAGE_ERROR, vec![]));
    assert_eq!(leader(&mut client, "on-b"), (-1, LEADER_NOT_AVAILABLE));
    assert_eq!(client.read_all("later"), ["new"]);
    node.kill();

    disks.put_back(1);
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(client.read_all("on-b"), ["on-b"]);
    client.produce("on-b", &[b"again"]).expect("the server responds").expect("the write succeeds");
    assert_eq!(described(&mut client)["b"].0, 0);
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
}

/// Sets the broker's `cordoned.log.dirs` and returns the error code.
fn cordon(client: &mut Client, value: &str) -> i16 {
    let config = AlterableConfig {
        name: "cordoned.log.dirs".to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: 4,
        resource_name: "1".to_owned(),
        configs: vec![config],
        ..Default::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response: IncrementalAlterConfigsResponse =
        client.call(&request, 1).expect("the server responds");
    response.responses[0].error_code
}

/// Returns the directories that the broker reports as cordoned.
fn cordoned(client: &mut Client) -> Vec<String> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let response: DescribeLogDirsResponse = client.call(&request, 5).expect("the server responds");
    let cordoned = response.results.into_iter().filter(|result| result.is_cordoned);
    cordoned
        .map(|result| result.log_dir.rsplit('/').next().unwrap_or_default().to_owned())
        .collect()
}

#[test]
fn cordoned_directories_take_nothing_new() {
    const INVALID_REQUEST: i16 = 42;
    let disks = Disks::new();
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("before", 1, &[]);
    let [a, b, c] = disks.paths.each_ref().map(|path| path.display().to_string());
    assert_eq!(cordon(&mut client, "/nowhere"), INVALID_REQUEST);
    assert_eq!(cordon(&mut client, &format!("*,{a}")), INVALID_REQUEST);
    assert_eq!(cordon(&mut client, &format!("{a},{b}")), 0);
    assert_eq!(cordoned(&mut client), ["a", "b"]);
    for topic in ["x", "y", "z"] {
        client.create_topic(topic, 1, &[]);
    }
    assert_eq!(described(&mut client)["c"].1.len(), 3);
    // Existing partitions in the directory stay available.
    client
        .produce("before", &[b"value"])
        .expect("the server responds")
        .expect("the write succeeds");
    assert_eq!(cordon(&mut client, "*"), 0);
    // Each attempt needs a new name, or it could fail only because the topic exists.
    let mut attempt = 0;
    until("the controller rejects new topics", || {
        attempt += 1;
        let topic = format!("nowhere-to-go-{attempt}");
        (!client.try_create_topic(&topic).expect("the server responds")).then_some(())
    });
    node.stop();
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(cordoned(&mut client), ["a", "b", "c"], "the setting survives a restart");
    assert_eq!(cordon(&mut client, &c), 0);
    until("the controller knows", || {
        client.try_create_topic("open-again").expect("the server responds").then_some(())
    });
    node.stop();
}

#[test]
fn the_directory_of_the_metadata_log_ends_the_node() {
    let disks = Disks::new();
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("kept", 1, &[]);
    client.produce("kept", &[b"value"]).expect("the server responds").expect("the write succeeds");
    disks.pull(0);
    let ended = node.wait();
    assert!(!ended.status.success());
    assert!(ended.output.contains("the directory of the metadata log"), "{}", ended.output);
    let error = disks.setup.fail();
    assert!(error.output.contains("cannot open log directory"), "{}", error.output);
    disks.put_back(0);
    let node = disks.setup.start();
    assert_eq!(Client::connect(node.address).read_all("kept"), ["value"]);
    node.stop();
}

#[test]
fn node_exits_if_it_cannot_report_a_failure_to_the_controller() {
    let disks = Disks::new().set("log.dir.failure.timeout.ms", "700");
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["on-a", "on-b"] {
        client.create_topic(topic, 1, &[]);
        client
            .produce(topic, &[topic.as_bytes()])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    let Some(held) = SuspendedThread::thread(&node, "metadata") else {
        println!("skipped: this system lets nobody hold a thread (ptrace)");
        return node.kill();
    };
    disks.pull(1);
    node.wait_for_output("couldn't communicate offline log dir");
    assert!(node.output().contains("stopped serving the replicas in the directory"));
    drop(held);
    let ended = node.wait();
    assert!(!ended.status.success(), "{}", ended.output);
    disks.put_back(1);
    let node = disks.setup.start();
    assert_eq!(Client::connect(node.address).read_all("on-b"), ["on-b"]);
    node.stop();
}

#[test]
fn a_node_without_any_directory_ends() {
    let disks = Disks::new();
    let metadata = disks.setup.directory().join("metadata").display().to_string();
    let disks = disks.set("metadata.log.dir", &metadata);
    let node = disks.setup.start();
    for disk in 0..3 {
        disks.pull(disk);
    }
    let ended = node.wait();
    assert!(!ended.status.success());
    assert!(ended.output.contains("all log directories have failed"), "{}", ended.output);
}

#[test]
fn unmounted_disk_stays_offline_until_it_returns_or_its_replacement_is_formatted() {
    let disks = Disks::new();
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["on-a", "on-b"] {
        client.create_topic(topic, 1, &[]);
        client.produce(topic, &[b"old"]).expect("the server responds").expect("the write succeeds");
    }
    node.stop();

    let mount_point = &disks.paths[1];
    fs::rename(mount_point, away(mount_point)).expect("renamed");
    fs::create_dir(mount_point).expect("the directory is writable");
    // The second start follows a registration without the directory.
    for _ in 0..2 {
        let node = disks.setup.start();
        let mut client = Client::connect(node.address);
        assert_eq!(described(&mut client)["b"], (KAFKA_STORAGE_ERROR, vec![]));
        assert_eq!(leader(&mut client, "on-b"), (-1, LEADER_NOT_AVAILABLE));
        assert_eq!(client.read_all("on-a"), ["old"]);
        let output = node.stop().output;
        assert!(output.contains("--ignore-formatted --no-initial-controllers"), "{output}");
    }

    // This fails if the node has written to the mount point.
    fs::rename(away(mount_point), mount_point).expect("renamed");
    let node = disks.setup.start();
    assert_eq!(Client::connect(node.address).read_all("on-b"), ["old"]);
    node.stop();

    fs::remove_dir_all(mount_point).expect("the removal succeeds");
    disks.setup.format_replaced(&disks.paths[0], mount_point);
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    client.produce("on-b", &[b"new"]).expect("the server responds").expect("the write succeeds");
    assert_eq!(client.read_all("on-b"), ["new"]);
    node.stop();
}

#[test]
fn relative_directory_is_not_formatted_again_from_another_working_directory() {
    let setup = Setup::new();
    let settings = format!("listeners=PLAINTEXT://{}\nlog.dirs=./data\n", setup.address());
    let setup = setup.file(&settings);
    let root = setup.directory().to_owned();
    setup.start().stop();
    for name in ["config", "elsewhere"] {
        fs::create_dir(root.join(name)).expect("the directory is writable");
    }
    fs::write(root.join("config/server.properties"), settings).expect("written");

    let mut setup = setup;
    for file in ["../server.properties", "../config/server.properties"] {
        setup = setup.shell(&format!("cd elsewhere; exec \"$1\" start {file}"));
        let output = setup.fail().output;
        assert!(output.contains("under the same relative path"), "{output}");
        assert!(!root.join("elsewhere/data").exists());
    }

    // Another node may share the file.
    let second = setup.shell("cd elsewhere").set("node.id", 2);
    second.start().stop();
}

#[test]
fn directories_may_be_added_and_an_exchanged_metadata_directory_is_noticed() {
    let disks = Disks::new();
    let [a, b, c] = disks.paths.each_ref().map(|path| path.display().to_string());
    let disks = disks.set("log.dirs", &format!("{a},{b}"));
    let node = disks.setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("kept", 1, &[]);
    node.stop();
    let disks = disks.set("log.dirs", &format!("{a},{b},{c}"));
    let node = disks.setup.start();
    assert!(disks.paths[2].join("meta.properties").exists());
    node.stop();
    // Replacing the disk that holds the metadata log would orphan all records.
    fs::rename(&disks.paths[0], away(&disks.paths[0])).expect("renamed");
    let ended = disks.setup.fail();
    assert!(ended.output.contains("it should contain the metadata log"), "{}", ended.output);
    fs::remove_dir_all(&disks.paths[0]).expect("the removal succeeds");
    fs::rename(away(&disks.paths[0]), &disks.paths[0]).expect("renamed");
    let other = disks.paths[1].display().to_string();
    let elsewhere = disks.set("metadata.log.dir", &other);
    let ended = elsewhere.setup.fail();
    assert!(ended.output.contains("set metadata.log.dir to"), "{}", ended.output);
}
