//! A transactional consume-transform-produce loop that runs as a member of a consumer group.
//!
//! Copies every record with its value reversed and exits when there is nothing left to copy. After
//! an abortable error, it aborts the transaction and resumes from the group's committed offsets.
//! After any other error it exits, and the caller is expected to restart it.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{
    Bytes, Consumer, ConsumerConfig, ConsumerRecord, Error, ErrorKind, Producer, ProducerConfig,
    ProducerRecord, TopicPartition,
};

const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let [bootstrap, input, output, group, transactional_id, _partition, timeout_ms] = arguments[..]
    else {
        eprintln!(
            "usage: copy-with-ottla BOOTSTRAP INPUT OUTPUT GROUP TRANSACTIONAL-ID PARTITION TIMEOUT-MS"
        );
        return ExitCode::from(2);
    };
    let copied = async {
        let producer = Producer::new(ProducerConfig::from_pairs([
            ("bootstrap.servers", bootstrap),
            ("transactional.id", transactional_id),
            ("transaction.timeout.ms", timeout_ms),
            ("linger.ms", "5"),
        ])?)?;
        retry_on_timeout(|| producer.init_transactions()).await?;
        let mut consumer = Consumer::new(ConsumerConfig::from_pairs([
            ("bootstrap.servers", bootstrap),
            ("group.id", group),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
            ("session.timeout.ms", "10000"),
            ("max.poll.records", "50"),
        ])?)?;
        consumer.subscribe([input]).await?;
        copy_all(&mut consumer, &producer, output).await?;
        consumer.close(CLOSE_TIMEOUT).await?;
        producer.close(CLOSE_TIMEOUT).await
    };
    match copied.await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("fatal error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn copy_all(consumer: &mut Consumer, producer: &Producer, output: &str) -> Result<(), Error> {
    let mut copied_at = Instant::now();
    loop {
        let records = consumer.poll(Duration::from_millis(200)).await?;
        if records.is_empty() {
            if copied_at.elapsed() > IDLE_TIMEOUT && is_at_end(consumer).await {
                return Ok(());
            }
            continue;
        }
        match copy(consumer, producer, output, records).await {
            Err(error) if error.kind() == ErrorKind::TransactionFailed => {
                eprintln!("aborted: {error}");
                retry_on_timeout(|| producer.abort_transaction()).await?;
                rewind(consumer).await?;
            }
            copied => copied?,
        }
        copied_at = Instant::now();
    }
}

/// Copies `records` in one transaction and commits it.
async fn copy(
    consumer: &Consumer,
    producer: &Producer,
    output: &str,
    records: Vec<ConsumerRecord>,
) -> Result<(), Error> {
    let group = consumer.group_metadata().expect("the consumer has a group");
    let mut offsets = BTreeMap::new();
    producer.begin_transaction()?;
    for record in records {
        let next = OffsetAndMetadata { offset: record.offset + 1, ..OffsetAndMetadata::default() };
        offsets.insert(record.topic_partition(), next);
        let reversed = |value: Bytes| value.iter().rev().copied().collect::<Bytes>();
        let copy = ProducerRecord {
            topic: output.to_owned(),
            partition: Some(record.partition),
            key: record.key,
            value: record.value.map(reversed),
            ..ProducerRecord::default()
        };
        // The commit fails if any of the records has failed.
        drop(producer.send(copy).await?);
    }
    let offsets: Vec<_> = offsets.into_iter().collect();
    retry_on_timeout(|| producer.send_offsets_to_transaction(&offsets, &group)).await?;
    retry_on_timeout(|| producer.commit_transaction()).await
}

/// Retries `call` for as long as it times out.
async fn retry_on_timeout(call: impl AsyncFn() -> Result<(), Error>) -> Result<(), Error> {
    loop {
        match call().await {
            Err(error) if error.kind() == ErrorKind::Timeout => eprintln!("retrying: {error}"),
            result => return result,
        }
    }
}

/// Seeks back to the group's committed offsets.
async fn rewind(consumer: &mut Consumer) -> Result<(), Error> {
    let assigned = consumer.assignment();
    for (partition, committed) in consumer.committed(&assigned).await? {
        match committed {
            Some(committed) => consumer.seek(&partition, committed.offset)?,
            None => consumer.seek_to_beginning(&[partition])?,
        }
    }
    Ok(())
}

/// True if the group has copied every assigned partition to its end.
async fn is_at_end(consumer: &mut Consumer) -> bool {
    let assigned = consumer.assignment();
    let (Ok(committed), Ok(ends)) =
        (consumer.committed(&assigned).await, consumer.end_offsets(&assigned).await)
    else {
        return false;
    };
    let ends: BTreeMap<TopicPartition, i64> = ends.into_iter().collect();
    committed.into_iter().all(|(partition, committed)| {
        let end = ends.get(&partition).copied().unwrap_or(0);
        committed.map_or(0, |committed| committed.offset) >= end
    })
}
