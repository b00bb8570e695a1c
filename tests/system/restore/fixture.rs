//! Shared helpers that run the restore command, wait for uploads and send common requests.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_diskless::{LogStore, LogStoreDependencies, PartitionId};
use ottla_object_store::{Environment, ObjectStore, StoreSettings, list_all};
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{ListOffsetsRequest, MetadataRequest};
use ottla_world::{OsRandom, SystemClock};
use tokio::runtime::Runtime;

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::records::{self, at, text};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::node_with;

/// Node settings for frequent snapshots.
pub const FREQUENT_SNAPSHOTS: &str = "ottla.remote.snapshot.interval.ms=200\ntransaction.state.log.num.partitions=2\n\
                         group.initial.rebalance.delay.ms=0\n";

pub const SNAPSHOTS: (&str, &str) = ("ottla.remote.snapshot.enable", "true");
pub const DISKLESS: (&str, &str) = ("ottla.diskless.enable", "true");

/// Returns a single node with extra configuration lines. Its bucket is the `store` directory next
/// to its data.
pub fn node(lines: &str) -> Setup {
    let setup = node_with(&format!("{FREQUENT_SNAPSHOTS}{lines}"));
    let url = url(&store_directory(&setup));
    setup.set("ottla.remote.storage.url", url)
}

pub fn store_directory(setup: &Setup) -> PathBuf {
    setup.directory().join("store")
}

pub fn url(directory: &Path) -> String {
    format!("file://{}", directory.display())
}

pub fn store(directory: &Path) -> Arc<dyn ObjectStore> {
    StoreSettings::new(&url(directory), Environment::default()).open().expect("the store opens")
}

/// Runs `ottla storage restore` in a node's directory. Returns its output, as an error if it fails.
pub fn run(setup: &Setup, arguments: &[&str]) -> Result<String, String> {
    let mut command = setup.command();
    command.current_dir(setup.directory()).args(["storage", "restore"]).args(arguments);
    let output = command.output().expect("the tool starts");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

/// Restores a [`node`]'s data from its bucket.
pub fn restore(setup: &Setup, extra: &[&str]) -> Result<String, String> {
    let url = url(&store_directory(setup));
    let data = format!("log.dirs={}", setup.data.display());
    run(setup, &[&["--from", &url, "--override", &data], extra].concat())
}

/// Asserts that the output contains all `expected` strings.
#[track_caller]
pub fn assert_contains_all(output: &str, expected: &[&str]) {
    for words in expected {
        assert!(output.contains(words), "no {words:?} in:\n{output}");
    }
}

/// Runs a tool that must succeed. `line` holds the subcommand and its arguments.
#[track_caller]
pub fn tool(setup: &Setup, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let tools = Tools::at(setup, setup.address().port(), "");
    tools.run(words[0], &words[1..]).unwrap_or_else(|output| panic!("{line}: {output}"))
}

/// Returns a group's committed offset for partition 0.
#[track_caller]
pub fn committed(setup: &Setup, group: &str, topic: &str) -> Option<i64> {
    let rows = tool(setup, &format!("consumer-groups --describe --group {group}"));
    let mut rows = rows.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
    rows.find(|row| row.starts_with(&[group, topic, "0"]))?[3].parse().ok()
}

/// Commits an offset for partition 0.
#[track_caller]
pub fn commit(setup: &Setup, group: &str, topic: &str, offset: i64) {
    let reset = "consumer-groups --reset-offsets --execute";
    tool(setup, &format!("{reset} --group {group} --topic {topic}:0 --to-offset {offset}"));
}

/// Appends values to partition 0, and returns the offset of the first.
#[track_caller]
pub fn append(client: &mut Client, topic: &str, values: &[&str]) -> i64 {
    let values: Vec<&[u8]> = values.iter().map(|value| value.as_bytes()).collect();
    until("a batch is written", || {
        client.produce(topic, &values).expect("the server responds").ok()
    })
}

/// Returns the values that a `read_committed` consumer sees.
pub fn values(runtime: &Runtime, address: SocketAddr, topic: &str) -> Vec<String> {
    let found = runtime.block_on(records::read(&at(&address.to_string()), topic));
    found.iter().map(|record| text(record.value.as_ref())).collect()
}

/// Returns a transactional producer with an open transaction that contains one record.
pub async fn begin(address: SocketAddr, id: &str, topic: &str, value: &str) -> Producer {
    let own = [("transactional.id", id), ("transaction.timeout.ms", "900000")];
    let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ProducerConfig::from_pairs(at(&address.to_string()).into_iter().chain(own));
    let producer = Producer::new(config.expect("the config is valid")).expect("a producer");
    producer.init_transactions().await.expect("a producer ID");
    producer.begin_transaction().expect("the transaction begins");
    let delivery = producer.send(ProducerRecord::new(topic, value.to_owned())).await;
    delivery.expect("the write is accepted").await.expect("the write succeeds");
    producer
}

/// Waits until the bucket has the cluster's metadata and all records of the topics that `is_selected`
/// selects.
#[track_caller]
pub fn wait_until_uploaded(
    store: &Arc<dyn ObjectStore>,
    address: SocketAddr,
    is_selected: impl Fn(&str) -> bool,
) {
    let runtime = Runtime::new().expect("the runtime starts");
    let mut client = Client::connect(address);
    // A metadata image that contains this topic also contains all earlier changes.
    let mark = format!("mark-{}", crate::harness::client::now_ms());
    client.create_topic(&mark, 1, &[]);
    until_true("the store has the metadata", || {
        let newest = runtime.block_on(async {
            let images = list_all(store.as_ref(), "metadata/").await.ok()?;
            store.get(&images.last()?.key).await.ok()
        });
        newest.is_some_and(|image| image.windows(mark.len()).any(|part| part == mark.as_bytes()))
    });
    until_true("the store has all records", || {
        let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let cluster = client.call(&all, 12).expect("the server responds");
        let logs = LogStore::new(LogStoreDependencies {
            store: Arc::clone(store),
            clock: Arc::new(SystemClock::default()),
            random: Arc::new(OsRandom),
            cluster_id: cluster.cluster_id.clone().expect("an id"),
            catalog: None,
        });
        let mut partitions = cluster.topics.iter().flat_map(|topic| {
            let name = topic.name.as_deref().unwrap_or_default();
            topic.partitions.iter().map(move |partition| (name, topic.topic_id, partition))
        });
        partitions.all(|(topic, topic_id, known)| {
            if !is_selected(topic) || topic == "__remote_log_metadata" || topic.starts_with("mark-")
            {
                return true;
            }
            let id =
                PartitionId { topic_id, partition: known.partition_index, topic: topic.to_owned() };
            let leader = cluster.brokers.iter().find(|broker| broker.node_id == known.leader_id);
            let end =
                leader.and_then(|leader| end_at(&format!("{}:{}", leader.host, leader.port), &id));
            let stored = runtime.block_on(logs.describe(&id)).ok();
            end.is_some() && stored.map(|stored| stored.map_or(0, |stored| stored.log_end)) == end
        })
    });
}

fn end_at(leader: &str, partition: &PartitionId) -> Option<i64> {
    let partition_index = partition.partition;
    let partitions =
        vec![ListOffsetsPartition { partition_index, timestamp: -1, ..Default::default() }];
    let topics =
        vec![ListOffsetsTopic { name: partition.topic.clone(), partitions, ..Default::default() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let response = Client::connect(leader.parse().ok()?).call(&request, 9).ok()?;
    let found = response.topics.first()?.partitions.first()?;
    (found.error_code == 0).then_some(found.offset)
}

/// Replaces a directory with a copy of another directory, which must not be changing.
#[track_caller]
pub fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    let status = Command::new("cp").arg("-R").args([from, to]).status();
    assert!(status.expect("cp starts").success());
}

/// Returns a topic's ID.
#[track_caller]
pub fn topic_id(address: SocketAddr, name: &str) -> String {
    let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let topics = Client::connect(address).call(&all, 12).expect("the server responds").topics;
    let topic = topics.iter().find(|topic| topic.name.as_deref() == Some(name));
    topic.expect("a known topic").topic_id.to_string()
}
