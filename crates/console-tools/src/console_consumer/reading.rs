//! Consumes records and passes them to the printer.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_client::{Error, TopicPartition};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;
use regex::Regex;

use super::LOGGER;
use super::cli::{Args, StartOffset, Subscription};
use super::printer::{CLOSE_TIMEOUT, Printer, StopReason, unknown_error};
use crate::interrupt::Interrupt;

/// Consumes until a stop condition is met, and returns the exit code.
pub(super) async fn read_records(config: ConsumerConfig, args: Args) -> Result<u8, EarlyExit> {
    let convert_error = |error: Error| unknown_error(&ToolError::from(error).exception, LOGGER);
    let mut interrupt = Interrupt::new()?;
    let mut consumer = Consumer::new(config).map_err(convert_error)?;
    subscribe(&mut consumer, &args.source).await?;
    let mut printer = Printer::new(args.print_options, LOGGER, "skipping");
    let end = run(&mut printer, &mut consumer, &mut interrupt).await;
    printer.finish(end, interrupt.unless_interrupted(consumer.close(CLOSE_TIMEOUT))).await
}

async fn subscribe(consumer: &mut Consumer, source: &Subscription) -> Result<(), EarlyExit> {
    let result = match source {
        Subscription::Topic(topic) => consumer.subscribe([topic]).await,
        Subscription::Partition(topic, partition, start) => {
            let key = TopicPartition::new(topic.as_str(), *partition);
            let assigned = consumer.assign(std::slice::from_ref(&key)).await;
            assigned.and_then(|()| match start {
                StartOffset::Earliest => consumer.seek_to_beginning(&[key]),
                StartOffset::Latest => consumer.seek_to_end(&[key]),
                StartOffset::At(offset) => consumer.seek(&key, *offset),
            })
        }
        Subscription::Matching(expression) => {
            let regex = Regex::new(&format!("^(?:{expression})$")).map_err(|error| {
                unknown_error(&format!("java.util.regex.PatternSyntaxException: {error}"), LOGGER)
            })?;
            consumer.subscribe_matching(move |topic| regex.is_match(topic))
        }
    };
    result.map_err(|error| unknown_error(&ToolError::from(error).exception, LOGGER))
}

async fn run(
    printer: &mut Printer,
    consumer: &mut Consumer,
    interrupt: &mut Interrupt,
) -> StopReason {
    let mut last_record_at = Instant::now();
    while !printer.is_limit_reached() {
        let timeout = printer.remaining_wait(last_record_at);
        let records = tokio::select! {
            records = poll(printer, consumer, timeout) => records,
            code = interrupt.recv() => return StopReason::Interrupted(code),
        };
        let records = match records {
            Ok(records) => records,
            Err(end) => return end,
        };
        if records.is_empty() {
            if printer.remaining_wait(last_record_at).is_zero() {
                return StopReason::TimedOut;
            }
            continue;
        }
        let mut records = records.iter();
        while let Some(record) = records.next() {
            if let Err(end) = printer.print(record, None).await {
                rewind_unprinted(consumer, records.as_slice());
                return end;
            }
            if printer.is_limit_reached() {
                rewind_unprinted(consumer, records.as_slice());
                break;
            }
        }
        last_record_at = Instant::now();
    }
    StopReason::LimitReached
}

/// Returns the records that are already available. If there are none, flushes the output and waits
/// for more.
async fn poll(
    printer: &mut Printer,
    consumer: &mut Consumer,
    timeout: Duration,
) -> Result<Vec<ConsumerRecord>, StopReason> {
    let records = consumer.poll(Duration::ZERO).await.map_err(StopReason::Failed)?;
    if !records.is_empty() {
        return Ok(records);
    }
    printer.flush().await?;
    consumer.poll(timeout).await.map_err(StopReason::Failed)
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
