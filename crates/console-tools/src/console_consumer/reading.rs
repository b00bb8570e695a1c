//! Consumes records and passes them to the printer.
//!
//! The consumer commits its positions while it polls and when it closes. Before either, the records
//! of the last poll have been written, or the consumer has been moved back to the first that was not.

use std::time::{Duration, Instant};

use fancy_regex::Regex;
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_client::{Error, TopicPartition};
use ottla_java::regex::anchored_pattern;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;

use super::LOGGER;
use super::cli::{Args, StartOffset, Subscription};
use super::printer::{CLOSE_TIMEOUT, Printer, StopReason, unknown_error};
use crate::interrupt::Interrupt;
use crate::rewind::rewind;

/// Consumes until a stop condition is met, and returns the exit code.
pub(super) async fn read_records(config: ConsumerConfig, args: Args) -> Result<u8, EarlyExit> {
    let convert_error = |error: Error| unknown_error(&ToolError::from(error).exception, LOGGER);
    let mut interrupt = Interrupt::new()?;
    let commits = config.auto_commit.is_some();
    let mut consumer = Consumer::new(config).map_err(convert_error)?;
    ottla_tool_options::advertised::warn_if_unreachable(consumer.cluster());
    subscribe(&mut consumer, &args.source).await?;
    let mut printer = Printer::new(args.print_options, LOGGER, "skipping");
    let end = run(&mut printer, &mut consumer, &mut interrupt, commits).await;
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
            let regex = Regex::new(&anchored_pattern(expression)).map_err(|error| {
                unknown_error(&format!("java.util.regex.PatternSyntaxException: {error}"), LOGGER)
            })?;
            consumer.subscribe_matching(move |topic| regex.is_match(topic).unwrap_or(false))
        }
    };
    result.map_err(|error| unknown_error(&ToolError::from(error).exception, LOGGER))
}

async fn run(
    printer: &mut Printer,
    consumer: &mut Consumer,
    interrupt: &mut Interrupt,
    commits: bool,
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
        let start = printer.written_count();
        let mut printed = print(printer, &records).await;
        if commits {
            printed = printer.flush().await.and(printed);
            let written =
                usize::try_from(printer.written_count() - start).expect("at most one poll");
            rewind(consumer, &records[written..]);
        }
        if let Err(end) = printed {
            return end;
        }
        last_record_at = Instant::now();
    }
    StopReason::LimitReached
}

/// Prints records up to the message limit.
async fn print(printer: &mut Printer, records: &[ConsumerRecord]) -> Result<(), StopReason> {
    for record in records {
        printer.print(record, None).await?;
        if printer.is_limit_reached() {
            break;
        }
    }
    Ok(())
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
