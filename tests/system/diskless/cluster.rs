//! Diskless topics on three nodes that share a directory as their object storage.

use std::collections::BTreeMap;
use std::fs;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_wire::messages::ProduceRequest;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::fixture::{DISKLESS, PRODUCE_VERSION, SETTINGS, TOPIC, stray_record};
use super::writer::Writer;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::records::{self, at, text};
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::{self as tiered, EARLIEST_LOCAL, QUICK, TIERED, files, offset_at};

const COMPACTED: &str = "prices";
const PAID: &str = "payments";

/// The directory that holds the objects, and a path on which every request fails.
const OBJECTS: &str = "objects";
const NOWHERE: &str = "/dev/null";

/// A session timeout that detects a hung broker quickly, and one that never expires on a busy
/// machine.
const SHORT_SESSION_MS: u32 = 4_000;
const LONG_SESSION_MS: u32 = 120_000;

fn three_nodes(session_ms: u32) -> (Cluster, TempDir) {
    let directory = TempDir::new().expect("temp dir is created");
    fs::create_dir(directory.path().join(OBJECTS)).expect("creation succeeds");
    point_store(&directory, OBJECTS);
    let settings = format!(
        "{QUICK}{SETTINGS}ottla.remote.storage.url=file://{}/store\nbroker.session.timeout.ms={session_ms}\n\
         default.replication.factor=3\n",
        directory.path().display()
    );
    (Cluster::start(3, Voters::InLog, &settings), directory)
}

/// Atomically points the object storage used by [`three_nodes`] at another path.
fn point_store(directory: &TempDir, target: &str) {
    let link = directory.path().join("link");
    std::os::unix::fs::symlink(target, &link).expect("a link");
    fs::rename(link, directory.path().join("store")).expect("renamed");
}

/// Creates a diskless topic whose partition is on broker 2.
#[track_caller]
fn create(cluster: &Cluster, topic: &str, values: &[(&str, &str)]) {
    let values: Vec<String> = values
        .iter()
        .chain([&DISKLESS])
        .map(|(key, value)| format!("--config={key}={value}"))
        .collect();
    let mut arguments =
        vec!["--create", "--if-not-exists", "--topic", topic, "--replica-assignment", "2"];
    arguments.extend(values.iter().map(String::as_str));
    cluster.retry_tool(1, "topics", &arguments);
}

/// Waits until a broker other than `former` is the only replica of partition 0, and returns that
/// broker.
#[track_caller]
fn wait_for_failover(cluster: &Cluster, former: i32, topic: &str) -> i32 {
    until("another broker takes the partition over", || {
        let partition = cluster.partition_known_to(former % 3 + 1, topic, 0)?;
        let leader = partition.leader_id;
        (leader != former && partition.replica_nodes == [leader]).then_some(leader)
    })
}

#[test]
fn producer_continues_while_leaders_stop_hang_and_lose_their_disks() {
    let (mut cluster, _store) = three_nodes(SHORT_SESSION_MS);
    cluster.client(1).create_replicated(TOPIC, 3, -1, &[DISKLESS]);
    let writer = Writer::start(cluster.bootstrap(), TOPIC, 3);
    writer.wait_for_progress();

    let stopped = cluster.leader(TOPIC, 0);
    cluster.stop(stopped);
    let hung = wait_for_failover(&cluster, stopped, TOPIC);
    writer.wait_for_progress();
    cluster.restart(stopped);
    let kept = files(cluster.data(stopped));
    assert!(!kept.iter().any(|name| name.contains("-stray")), "{kept:?}");

    let mut client = cluster.client(hung);
    assert!(client.is_responsive());
    cluster.signal(hung, Signal::STOP);
    let killed = wait_for_failover(&cluster, hung, TOPIC);
    writer.wait_for_progress();
    // The broker reads this request when it resumes, still believing that it is the leader.
    client.send(&stray_record(), PRODUCE_VERSION).expect("the send succeeds");
    cluster.signal(hung, Signal::CONT);
    let response = client.receive::<ProduceRequest>(PRODUCE_VERSION).expect("the server responds");
    let response = &response.responses[0].partition_responses[0];
    writer.wait_for_progress();

    cluster.kill(killed);
    cluster.wipe(killed);
    wait_for_failover(&cluster, killed, TOPIC);
    let strays = writer.stop().verify();
    assert!(
        response.error_code != 0 || strays == [response.base_offset],
        "{response:?} {strays:?}"
    );
}

#[test]
fn new_partition_fails_over_before_its_first_snapshot() {
    let (mut cluster, directory) = three_nodes(LONG_SESSION_MS);
    until_true("the bucket has an identity", || {
        let arguments = ["--describe", "--entity-type", "brokers", "--entity-default"];
        let described = cluster.try_tool("configs", &arguments).unwrap_or_default();
        described.contains("ottla.remote.storage.id=") && !described.contains("creating:")
    });
    point_store(&directory, NOWHERE);
    create(&cluster, TOPIC, &[]);
    cluster.kill(2);
    point_store(&directory, OBJECTS);
    wait_for_failover(&cluster, 2, TOPIC);
    let writer = Writer::start(cluster.bootstrap(), TOPIC, 1);
    writer.wait_for_progress();
    writer.stop().verify();
}

#[test]
fn partition_waits_for_records_that_the_store_lacks_and_then_has_two_replicas() {
    let (mut cluster, directory) = three_nodes(LONG_SESSION_MS);
    let set = |cluster: &Cluster, value: &str| {
        cluster.retry_tool(1, "configs", &["--topic", TOPIC, "--alter", "--add-config", value]);
    };
    create(&cluster, TOPIC, &[("min.insync.replicas", "1")]);
    let writer = Writer::start(cluster.bootstrap(), TOPIC, 1);
    writer.wait_for_progress();

    // The claim stays in the bucket while writes are acknowledged from the local disk only.
    point_store(&directory, NOWHERE);
    set(&cluster, "ottla.diskless.enable=false");
    writer.wait_for_progress();
    set(&cluster, "ottla.diskless.enable=true");
    writer.wait_for_progress();
    let killed = cluster.leader(TOPIC, 0);
    cluster.kill(killed);
    point_store(&directory, OBJECTS);
    until_true("the controller says why the partition waits", || {
        let output = |id| fs::read_to_string(cluster.setup(id).directory().join("output"));
        (1..=3).flat_map(output).any(|text| text.contains("records that are not in object storage"))
    });
    cluster.restart(killed);
    writer.wait_for_progress();

    // The second replica is out of sync when the leader is killed.
    cluster.move_leadership(TOPIC, killed % 3 + 1);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    writer.wait_for_progress();
    cluster.kill(killed);
    writer.wait_for_progress();
    let second = cluster.leader(TOPIC, 0);
    cluster.kill(second);
    cluster.restart(killed);
    writer.wait_for_progress();
    cluster.restart(second);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    cluster.move_leadership(TOPIC, second);
    writer.stop().verify();
}

#[test]
fn transactions_compaction_and_remote_segments_come_along() {
    let (mut cluster, _store) = three_nodes(LONG_SESSION_MS);
    let runtime = Runtime::new().expect("the runtime starts");
    let settings = at(&cluster.bootstrap());
    let read = |topic| {
        let found = runtime.block_on(records::read(&settings, topic)).into_iter();
        found.map(|record| (text(record.key.as_ref()), text(record.value.as_ref())))
    };
    create(&cluster, PAID, &[]);
    create(&cluster, tiered::TOPIC, &TIERED);
    let compact = [
        ("cleanup.policy", "compact"),
        ("internal.segment.bytes", "2000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    create(&cluster, COMPACTED, &compact);

    let writer = Writer::start(cluster.bootstrap(), tiered::TOPIC, 1);
    let mut newest = BTreeMap::new();
    for round in 0..20 {
        let pairs = (round..20).map(|key| (key.to_string(), format!("{round:020}")));
        newest.extend(pairs.clone());
        let batch = pairs.map(|(key, value)| ProducerRecord::new(COMPACTED, value).with_key(key));
        runtime.block_on(records::write(&settings, batch.collect()));
    }
    until_true("the topic is compacted", || read(COMPACTED).count() < 150);
    until_true("old segments leave the disk", || {
        offset_at(&mut cluster.client(cluster.leader(tiered::TOPIC, 0)), EARLIEST_LOCAL) > 0
    });
    let servers = cluster.bootstrap();
    let (kept, dropped) = runtime.block_on(async {
        let kept = payer(&servers, "kept").await;
        let dropped = payer(&servers, "dropped").await;
        pay(&kept, "committed").await.commit_transaction().await.expect("the commit succeeds");
        pay(&dropped, "aborted").await.abort_transaction().await.expect("the abort succeeds");
        pay(&kept, "open, then committed").await;
        pay(&dropped, "open, then aborted").await;
        (kept, dropped)
    });

    let killed = cluster.leader(PAID, 0);
    cluster.kill(killed);
    wait_for_failover(&cluster, killed, PAID);
    let paid = || read(PAID).map(|(_, value)| value).collect::<Vec<_>>();
    until_true("the first transaction is read", || !paid().is_empty());
    assert_eq!(paid(), ["committed"]);
    runtime.block_on(async {
        dropped.abort_transaction().await.expect("the abort succeeds");
        kept.commit_transaction().await.expect("the commit succeeds");
    });
    until_true("the open transactions end", || paid().len() > 1);
    let written = writer.stop();
    let verify = || {
        assert_eq!(paid(), ["committed", "open, then committed"]);
        assert_eq!(read(COMPACTED).collect::<BTreeMap<_, _>>(), newest);
        written.verify();
    };
    verify();

    // With the other brokers cordoned, the partition waits for its own broker, which has a new
    // disk.
    cluster.restart(killed);
    let emptied = cluster.leader(tiered::TOPIC, 0);
    for id in (1..=3).filter(|id| *id != emptied) {
        cluster.restart_with(id, "cordoned.log.dirs", "*");
    }
    cluster.kill(emptied);
    cluster.wipe(emptied);
    cluster.restart(emptied);
    assert_eq!(cluster.leader(tiered::TOPIC, 0), emptied);
    verify();
}

async fn payer(servers: &str, id: &str) -> Producer {
    let config = ProducerConfig::from_pairs([
        ("bootstrap.servers", servers),
        ("transactional.id", id),
        ("transaction.timeout.ms", "600000"),
    ]);
    let producer = Producer::new(config.expect("the config is valid")).expect("a producer");
    producer.init_transactions().await.expect("a producer ID");
    producer
}

/// Begins a transaction with one record.
async fn pay<'p>(producer: &'p Producer, value: &'static str) -> &'p Producer {
    producer.begin_transaction().expect("the transaction begins");
    let delivery =
        producer.send(ProducerRecord::new(PAID, value)).await.expect("the record is queued");
    delivery.await.expect("the write succeeds");
    producer
}
