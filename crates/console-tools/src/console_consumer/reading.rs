//! Consumes records and passes them to the printer.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_client::{Error, TopicPartition};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::Stop;
use regex::Regex;

use super::LOGGER;
use super::declared::{Declared, Source, Start};
use super::printer::{CLOSE, End, Printer, unknown_error};
use crate::interrupt::Interrupt;

/// Consumes until a stop condition is met, and returns the exit code.
pub(super) async fn read_records(config: ConsumerConfig, declared: Declared) -> Result<u8, Stop> {
    let told = |error: Error| unknown_error(&Failure::from(error).exception, LOGGER);
    let mut interrupt = Interrupt::new()?;
    let mut consumer = Consumer::new(config).map_err(told)?;
    begin(&mut consumer, &declared.source).await?;
    let mut printer = Printer::new(declared.printing, LOGGER, "skipping");
    let end = run(&mut printer, &mut consumer, &mut interrupt).await;
    printer.finish(end, interrupt.unless_interrupted(consumer.close(CLOSE))).await
}

async fn begin(consumer: &mut Consumer, source: &Source) -> Result<(), Stop> {
    let outcome = match source {
        Source::Topic(topic) => consumer.subscribe([topic]).await,
        Source::Partition(topic, partition, start) => {
            let key = TopicPartition::new(topic.as_str(), *partition);
            let assigned = consumer.assign(std::slice::from_ref(&key)).await;
            assigned.and_then(|()| match start {
                Start::Earliest => consumer.seek_to_beginning(&[key]),
                Start::Latest => consumer.seek_to_end(&[key]),
                Start::At(offset) => consumer.seek(&key, *offset),
            })
        }
        Source::Matching(expression) => {
            let whole = Regex::new(&format!("^(?:{expression})$")).map_err(|error| {
                unknown_error(&format!("java.util.regex.PatternSyntaxException: {error}"), LOGGER)
            })?;
            consumer.subscribe_matching(move |topic| whole.is_match(topic))
        }
    };
    outcome.map_err(|error| unknown_error(&Failure::from(error).exception, LOGGER))
}

async fn run(printer: &mut Printer, consumer: &mut Consumer, interrupt: &mut Interrupt) -> End {
    let mut heard_at = Instant::now();
    while !printer.is_enough() {
        let timeout = printer.remaining_wait(heard_at);
        let records = tokio::select! {
            records = poll(printer, consumer, timeout) => records,
            code = interrupt.heard() => return End::Asked(code),
        };
        let records = match records {
            Ok(records) => records,
            Err(end) => return end,
        };
        if records.is_empty() {
            if printer.remaining_wait(heard_at).is_zero() {
                return End::TimedOut;
            }
            continue;
        }
        let mut records = records.iter();
        while let Some(record) = records.next() {
            if let Err(end) = printer.print(record, None).await {
                rewind_unprinted(consumer, records.as_slice());
                return end;
            }
            if printer.is_enough() {
                rewind_unprinted(consumer, records.as_slice());
                break;
            }
        }
        heard_at = Instant::now();
    }
    End::Enough
}

/// Returns the records that are already available. If there are none, flushes the output and waits
/// for more.
async fn poll(
    printer: &mut Printer,
    consumer: &mut Consumer,
    timeout: Duration,
) -> Result<Vec<ConsumerRecord>, End> {
    let records = consumer.poll(Duration::ZERO).await.map_err(End::Failed)?;
    if !records.is_empty() {
        return Ok(records);
    }
    printer.flush().await?;
    consumer.poll(timeout).await.map_err(End::Failed)
}

/// Seeks back to the first of these records in each partition, so that unprinted records are not
/// committed.
fn rewind_unprinted(consumer: &mut Consumer, records: &[ConsumerRecord]) {
    let mut seen = HashSet::new();
    for record in records {
        let key = TopicPartition::new(record.topic.clone(), record.partition);
        if seen.insert(key.clone()) && consumer.seek(&key, record.offset).is_err() {
            tracing::debug!(partition = %key, "no longer assigned");
        }
    }
}
