//! Consumes records and reports each event.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord, RebalanceListener};
use ottla_client::{Error, TopicPartition};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::cli::Args;
use crate::interrupt::Interrupt;
use crate::rewind::rewind;
use crate::verifiable_events::{event, fields, partitions, text};

/// The poll timeout. The tool simply polls again when it expires.
const POLL_TIMEOUT: Duration = Duration::from_secs(60);

struct RebalanceReporter;

impl RebalanceListener for RebalanceReporter {
    fn assigned(&mut self, keys: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        // If the output is closed, nobody is reading the events.
        let _ = event("partitions_assigned", &format!(",\"partitions\":{}", partitions(keys)));
        Vec::new()
    }

    fn revoked(&mut self, keys: &[TopicPartition]) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        let _ = event("partitions_revoked", &format!(",\"partitions\":{}", partitions(keys)));
        Vec::new()
    }
}

/// Consumes the requested records and returns the exit code.
pub(super) async fn read_records(config: ConsumerConfig, args: Args) -> Result<u8, EarlyExit> {
    let convert_error = |error: Error| EarlyExit::error(ToolError::from(error).exception);
    let mut interrupt = Interrupt::new()?;
    let mut consumer = Consumer::new(config).map_err(convert_error)?;
    event("startup_complete", "")?;
    consumer.subscribe([&*args.topic]).await.map_err(convert_error)?;
    consumer.set_rebalance_listener(RebalanceReporter).map_err(convert_error)?;
    let mut count = 0u64;
    let mut code = 0;
    while args.message_count.is_none_or(|max| count < max) {
        let records = tokio::select! {
            records = consumer.poll(POLL_TIMEOUT) => records,
            asked = interrupt.recv() => {
                code = asked;
                break;
            }
        };
        let mut records = match records {
            Ok(records) => records,
            Err(error) => {
                output::log_error(
                    "Error during processing, terminating consumer process: ",
                    "org.apache.kafka.tools.VerifiableConsumer",
                );
                output::error(ToolError::from(error).exception);
                break;
            }
        };
        if let Some(max) = args.message_count {
            let wanted = usize::try_from(max - count).unwrap_or(usize::MAX);
            rewind(&mut consumer, &records.split_off(wanted.min(records.len())));
        }
        count += records.len() as u64;
        if !records.is_empty() {
            process_records(&mut consumer, &records, &args).await?;
        }
    }
    shut_down(code, interrupt.unless_interrupted(consumer.close(args.close_timeout))).await
}

/// Closes a consumer and reports the shutdown as the Apache tools do. `code` is 0 unless a signal
/// stopped the tool.
pub(super) async fn shut_down(
    code: u8,
    closing: impl Future<Output = Option<Result<(), Error>>>,
) -> Result<u8, EarlyExit> {
    if code != 0 {
        event("shutdown_requested", "")?;
    }
    if let Some(Err(error)) = closing.await {
        tracing::warn!(%error, "cannot close the consumer");
    }
    event("shutdown_complete", "")?;
    if code == 0 {
        event("shutdown_requested", "")?;
    }
    Ok(code)
}

/// Reports a record.
pub(super) fn report_record(record: &ConsumerRecord) -> Result<(), EarlyExit> {
    let key = text(record.key.as_deref());
    let value = text(record.value.as_deref());
    let partition = fields(&record.topic_partition());
    let offset = record.offset;
    event(
        "record_data",
        &format!(",\"key\":{key},\"value\":{value},{partition},\"offset\":{offset}"),
    )
}

/// Offsets read from one partition.
struct ConsumedOffsets {
    count: u64,
    first: i64,
    last: i64,
}

async fn process_records(
    consumer: &mut Consumer,
    records: &[ConsumerRecord],
    args: &Args,
) -> Result<(), EarlyExit> {
    let mut by_partition: BTreeMap<TopicPartition, ConsumedOffsets> = BTreeMap::new();
    for record in records {
        let key = TopicPartition::new(record.topic.clone(), record.partition);
        if args.is_verbose {
            report_record(record)?;
        }
        let initial = ConsumedOffsets { count: 0, first: record.offset, last: record.offset };
        let consumed = by_partition.entry(key).or_insert(initial);
        consumed.count += 1;
        consumed.last = record.offset;
    }
    let formatted: Vec<String> = by_partition
        .iter()
        .map(|(key, consumed)| {
            let ConsumedOffsets { count, first, last } = consumed;
            format!(
                "{{{},\"count\":{count},\"minOffset\":{first},\"maxOffset\":{last}}}",
                fields(key)
            )
        })
        .collect();
    let count = records.len();
    let formatted = formatted.join(",");
    event("records_consumed", &format!(",\"count\":{count},\"partitions\":[{formatted}]"))?;
    if args.auto_commit {
        return Ok(());
    }
    let offset = |offset| OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
    let offsets: Vec<(TopicPartition, OffsetAndMetadata)> =
        by_partition.into_iter().map(|(key, consumed)| (key, offset(consumed.last + 1))).collect();
    let result = consumer.commit_offsets(&offsets).await;
    let formatted: Vec<String> = offsets
        .iter()
        .map(|(key, committed)| format!("{{{},\"offset\":{}}}", fields(key), committed.offset))
        .collect();
    let error = result.as_ref().err().map(|error| {
        format!(",\"error\":{}", json_string(&ToolError::from(error.clone()).message))
    });
    event(
        "offsets_committed",
        &format!(
            ",\"offsets\":[{}]{},\"success\":{}",
            formatted.join(","),
            error.unwrap_or_default(),
            result.is_ok()
        ),
    )
}
