//! Reading remote records with `read_committed` consumers and share groups, and remote reads that
//! outlast their fetch requests.

use std::time::{Duration, Instant};

use ottla_client::{Producer, ProducerConfig, ProducerRecord, ShareConsumer, ShareConsumerConfig};

use super::fixture::{
    TIERED, TOPIC, node_with_directory_store, read, value, wait_until_offloaded, write,
};
use crate::harness::client::Client;
use crate::harness::records::{self, Settings, at, text};
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, until_true};

const GROUP: &str = "workers";

fn with(settings: &Settings, key: &str, value: &str) -> Settings {
    settings.iter().cloned().chain([(key.to_owned(), value.to_owned())]).collect()
}

async fn transactional(settings: &Settings, id: &str) -> Producer {
    let config = ProducerConfig::from_pairs(with(settings, "transactional.id", id));
    let producer = Producer::new(config.expect("the config is valid")).expect("a producer");
    producer.init_transactions().await.expect("a producer ID");
    producer
}

async fn send(producer: &Producer, value: String) {
    let delivery =
        producer.send(ProducerRecord::new(TOPIC, value)).await.expect("the record is queued");
    delivery.await.expect("the write succeeds");
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_transactions_stay_hidden_in_remote_segments() {
    let setup = node_with_directory_store().0.set("transaction.state.log.num.partitions", 1);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let settings = at(&node.address.to_string());
    client.create_topic(TOPIC, 1, &TIERED);
    let long = transactional(&settings, "long").await;
    let short = transactional(&settings, "short").await;
    // This transaction's marker is several segments after its first record.
    long.begin_transaction().expect("the transaction begins");
    let mut committed = Vec::new();
    for round in 0..12 {
        send(&long, "aborted".to_owned()).await;
        short.begin_transaction().expect("the transaction begins");
        let values = (round * 10..round * 10 + 10).map(value);
        for value in values.clone() {
            send(&short, value).await;
        }
        if round % 3 == 0 {
            short.abort_transaction().await.expect("the abort succeeds");
        } else {
            short.commit_transaction().await.expect("the commit succeeds");
            committed.extend(values);
        }
    }
    long.abort_transaction().await.expect("the abort succeeds");
    until_true("all 132 records and 13 markers are written", || client.end_offset(TOPIC) >= 145);
    wait_until_offloaded(&mut client, 145);
    // Small fetches start in the middle of the data from one remote read.
    for bytes in ["1048576", "2500"] {
        let settings = with(&settings, "max.partition.fetch.bytes", bytes);
        let found = records::read(&settings, TOPIC).await;
        let offsets: Vec<i64> = found.iter().map(|record| record.offset).collect();
        let values = found.iter().map(|record| text(record.value.as_ref()));
        assert!(values.eq(committed.iter().cloned()), "with {bytes} bytes per fetch: {offsets:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn share_group_that_begins_by_time_gets_every_remote_record_once() {
    let setup = (node_with_directory_store().0)
        .set("group.share.min.heartbeat.interval.ms", 200)
        .set("group.share.heartbeat.interval.ms", 200)
        .set("offsets.topic.num.partitions", 1)
        .set("share.coordinator.state.topic.num.partitions", 1);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..200);
    wait_until_offloaded(&mut client, 200);
    let reset = "share.auto.offset.reset=by_duration:PT1H";
    Tools::at(&setup, node.address.port(), "")
        .run("configs", &["--group", GROUP, "--alter", "--add-config", reset])
        .expect("the change succeeds");
    let settings = with(&at(&node.address.to_string()), "group.id", GROUP);
    let config = ShareConsumerConfig::from_pairs(settings).expect("the config is valid");
    let mut member = ShareConsumer::new(config).expect("the config is valid");
    member.subscribe([TOPIC]).await.expect("subscribed");
    let mut next = 0;
    let started_at = Instant::now();
    while next < 200 {
        assert!(started_at.elapsed() < 2 * WAIT_TIMEOUT, "no record at {next}: {}", node.output());
        for record in &member.poll(Duration::from_millis(100)).await.expect("the poll succeeds") {
            assert_eq!((record.offset, text(record.value.as_ref())), (next, value(next)));
            next += 1;
        }
    }
    member.close(WAIT_TIMEOUT).await.expect("close succeeds");
}

#[test]
fn reads_that_take_longer_than_any_fetch_waits_serve_later_fetches() {
    // The quota simulates slow object storage: reads wait for up to a second.
    let setup = (node_with_directory_store().0)
        .set("remote.fetch.max.wait.ms", 1)
        .set("remote.log.manager.fetch.max.bytes.per.second", 30_000)
        .set("remote.log.manager.fetch.quota.window.num", 2);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..120);
    wait_until_offloaded(&mut client, 120);
    read(&mut client, 0..120);
}
