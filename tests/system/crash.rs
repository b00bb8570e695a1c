//! Repeated kill -9 under load. Every acknowledged write must survive.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};

use crate::harness::client::Client;
use crate::harness::load::Load;
use crate::harness::node::Setup;
use crate::harness::random::Random;
use crate::harness::wait::until_true;

/// Returns the number of kills, which `OTTLA_TEST_ROUNDS` overrides.
fn rounds(default: usize) -> usize {
    let requested = std::env::var("OTTLA_TEST_ROUNDS").ok();
    requested.map_or(default, |rounds| rounds.parse().expect("OTTLA_TEST_ROUNDS is a number"))
}

#[test]
fn acknowledged_records_offsets_and_topics_survive_kills() {
    let setup = Setup::new().set("log.flush.offset.checkpoint.interval.ms", 50);
    survive_kills(&setup, rounds(12));
}

/// The write-ahead log is so small that it wraps around many times, so its files are reused while
/// segments are flushed.
#[test]
fn acknowledged_records_survive_kills_with_a_wal() {
    let setup = Setup::new()
        .set("log.flush.offset.checkpoint.interval.ms", 50)
        .set("ottla.durability", "fsync")
        .set("ottla.journal.file.bytes", 1 << 20)
        .set("ottla.journal.files", 2);
    survive_kills(&setup, rounds(6));
    // A clean shutdown removes the files.
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("filler", 1, &[]);
    let has_size = |name| {
        std::fs::metadata(setup.data.join(name)).is_ok_and(|metadata| metadata.len() == 1 << 20)
    };
    until_true("both files have the configured size", || {
        let _ = client.produce("filler", &[&vec![b'x'; 100_000]]).expect("the server responds");
        ["ottla-journal-0", "ottla-journal-1"].into_iter().all(has_size)
    });
    assert!(!setup.data.join("ottla-journal-2").exists());
}

/// The controller removes a killed broker from 1,000 partitions at a time, and makes the broker
/// retry until it is done.
#[test]
fn a_node_by_itself_starts_after_a_kill_with_many_partitions() {
    let setup = Setup::new();
    let node = setup.start();
    Client::connect(node.address).create_topic("many", 1_001, &[]);
    node.kill();
    setup.start().kill();
}

fn survive_kills(setup: &Setup, rounds: usize) {
    let mut random = Random::new();
    let node = setup.start();
    let load = Load::prepare(&node);
    node.kill();
    for round in 0..rounds {
        if random.one_in(3) {
            // Kill the node again, during recovery or just after startup.
            let node = setup.spawn();
            until_true("the node has said something", || !node.output().is_empty());
            node.kill();
        }
        let node = setup.start();
        load.verify(&node);
        let enough = random.below(400);
        load.run(node, |acknowledged, node| {
            until_true("the load is under way", || acknowledged.load(Ordering::Relaxed) >= enough);
            node.kill();
        });
        println!("round {round}: killed after {enough}");
    }
    let node = setup.start();
    load.verify(&node);
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
}

/// A producer that retries after every unknown outcome writes each record exactly once, in order.
#[test]
fn an_idempotent_producer_loses_and_doubles_nothing() {
    const COUNT: usize = 20_000;
    let setup = Setup::new();
    let node = setup.start();
    Client::connect(node.address).create_topic("exactly", 1, &[("segment.bytes", "1048576")]);
    let properties = BTreeMap::from([
        ("bootstrap.servers".to_owned(), node.address.to_string()),
        ("acks".to_owned(), "all".to_owned()),
        ("enable.idempotence".to_owned(), "true".to_owned()),
        ("reconnect.backoff.max.ms".to_owned(), "100".to_owned()),
        ("linger.ms".to_owned(), "1".to_owned()),
    ]);
    let values: Vec<Bytes> =
        (0..COUNT).map(|number| format!("{number} {}", "y".repeat(number % 200)).into()).collect();
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let node = runtime.block_on(async {
        let config =
            ProducerConfig::from_properties(&properties).expect("the config is valid").config;
        let producer = Producer::new(config).expect("the config is valid");
        let mut node = Some(node);
        let mut deliveries = Vec::new();
        for (number, value) in values.iter().enumerate() {
            if number % (COUNT / 4) == COUNT / 8 {
                node.take().expect("the process is running").kill();
                node = Some(setup.start());
            }
            let record = ProducerRecord::new("exactly", value.clone());
            deliveries.push(producer.send(record).await.expect("the record is queued"));
        }
        for (number, delivery) in deliveries.into_iter().enumerate() {
            let written = delivery.await.expect("the write succeeds");
            // A duplicate may be acknowledged without the original's offset.
            assert!([-1, number as i64].contains(&written.offset), "{number}: {written:?}");
        }
        producer.close(Duration::from_secs(30)).await.expect("close succeeds");
        node.expect("the process is running")
    });
    assert!(
        Client::connect(node.address).read_all("exactly") == values,
        "the records differ from those sent"
    );
    node.kill();
    let node = setup.start();
    assert!(
        Client::connect(node.address).read_all("exactly") == values,
        "the records differ after the restart"
    );
    node.stop();
}
