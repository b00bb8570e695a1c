//! The Rust client and Streams.

use std::time::Duration;

use harness::test_cluster::TestCluster;
use harness::wait::WAIT_TIMEOUT;
use ottla_client::{Consumer, ConsumerConfig, Error, Producer, ProducerConfig, ProducerRecord};
use ottla_streams::{KStream, KafkaStreams, StreamsBuilder, StreamsConfig};

use crate::tools::Tools;

/// Joins the group `readers`, returns the next `count` committed values, and commits its offsets.
async fn read_in_group(
    cluster: &TestCluster,
    protocol: &str,
    count: usize,
) -> Result<Vec<String>, Error> {
    let mut consumer = Consumer::new(ConsumerConfig::from_pairs([
        ("bootstrap.servers", cluster.bootstrap_servers()),
        ("group.id", "readers"),
        ("group.protocol", protocol),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
    ])?)?;
    consumer.subscribe(["orders"]).await?;
    let mut values = Vec::new();
    while values.len() < count {
        let record = tokio::time::timeout(WAIT_TIMEOUT, consumer.recv()).await;
        let record = record.expect("a record arrives")?;
        values.push(record.value_str().expect("the values are strings").to_owned());
    }
    consumer.close(WAIT_TIMEOUT).await?;
    Ok(values)
}

#[tokio::test]
async fn group_reads_only_committed_records_and_resumes_at_its_offset() -> Result<(), Error> {
    let cluster = TestCluster::start(&["--topic=orders:1"]);
    let producer = Producer::new(ProducerConfig::from_pairs([
        ("bootstrap.servers", cluster.bootstrap_servers()),
        ("transactional.id", "writer"),
    ])?)?;
    producer.init_transactions().await?;

    for (protocol, value) in [("classic", "first"), ("consumer", "second")] {
        producer.begin_transaction()?;
        producer.send(ProducerRecord::new("orders", "aborted")).await?.await?;
        producer.abort_transaction().await?;
        producer.begin_transaction()?;
        producer.send(ProducerRecord::new("orders", value)).await?.await?;
        producer.commit_transaction().await?;
        assert_eq!(read_in_group(&cluster, protocol, 1).await?, [value]);
    }
    producer.close(WAIT_TIMEOUT).await
}

#[test]
fn share_group_delivers_a_queue() {
    let cluster = TestCluster::start(&["--topic=jobs:1"]);
    let tools = Tools::new(cluster.bootstrap_servers());
    tools.run("configs --alter --group workers --add-config share.auto.offset.reset=earliest");
    tools.produce("jobs", "a\nb\n");
    let consume = "console-share-consumer --topic jobs --group workers --timeout-ms 60000";
    assert_eq!(tools.run(&format!("{consume} --max-messages 2")), "a\nb\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_application_counts_words_across_partitions() -> ottla_streams::Result<()> {
    let cluster = TestCluster::start(&["--topic=lines:2", "--topic=counts:1"]);
    let tools = Tools::new(cluster.bootstrap_servers());
    tools.produce("lines", "to be\nor not to be\n");
    let state = cluster.directory().join("state").display().to_string();
    let config = StreamsConfig::new([
        ("application.id", "word-count"),
        ("bootstrap.servers", cluster.bootstrap_servers()),
        ("state.dir", &state),
        ("statestore.cache.max.bytes", "0"),
    ]);
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines
        .flat_map_values(|line| line.split(' ').map(str::to_owned).collect())
        .group_by(|_, word| word.to_owned())
        .count()
        .to_stream()
        .map(|word, count| (word.to_owned(), format!("{word}={}", count.unwrap_or_default())))
        .to("counts");
    let streams = KafkaStreams::new(&builder.build()?, config)?;
    streams.start()?;

    let output = tools.consume("counts", 6);
    let mut counts: Vec<&str> = output.lines().collect();
    counts.sort_unstable();
    assert_eq!(counts, ["be=1", "be=2", "not=1", "or=1", "to=1", "to=2"]);
    streams.close(Duration::from_secs(30)).await;
    Ok(())
}
