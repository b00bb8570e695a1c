//! Consumes records and reports each event.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord, RebalanceListener};
use ottla_client::{Error, TopicPartition};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::Stop;
use ottla_tool_options::output;

use super::declared::Declared;
use crate::interrupt::Interrupt;
use crate::verifiable_events::{event, fields, partitions, text};

/// The poll timeout. The tool simply polls again when it expires.
const POLL: Duration = Duration::from_secs(60);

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
pub(super) async fn read_records(config: ConsumerConfig, declared: Declared) -> Result<u8, Stop> {
    let told = |error: Error| Stop::refused(Failure::from(error).exception);
    let mut interrupt = Interrupt::new()?;
    let mut consumer = Consumer::new(config).map_err(told)?;
    event("startup_complete", "")?;
    consumer.subscribe([&*declared.topic]).await.map_err(told)?;
    consumer.listen(RebalanceReporter).map_err(told)?;
    let mut count = 0u64;
    let mut code = 0;
    while declared.message_count.is_none_or(|most| count < most) {
        let records = tokio::select! {
            records = consumer.poll(POLL) => records,
            asked = interrupt.heard() => {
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
                output::error(Failure::from(error).exception);
                break;
            }
        };
        if let Some(most) = declared.message_count {
            records.truncate(usize::try_from(most - count).unwrap_or(usize::MAX));
        }
        count += records.len() as u64;
        if !records.is_empty() {
            take(&mut consumer, &records, &declared).await?;
        }
    }
    shut_down(code, interrupt.unless_interrupted(consumer.close(declared.close_timeout))).await
}

/// Closes a consumer and reports the shutdown as the Apache tools do. `code` is 0 unless a signal
/// stopped the tool.
pub(super) async fn shut_down(
    code: u8,
    closing: impl Future<Output = Option<Result<(), Error>>>,
) -> Result<u8, Stop> {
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

/// Reports one record.
pub(super) fn report_record(record: &ConsumerRecord) -> Result<(), Stop> {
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
struct Taken {
    count: u64,
    first: i64,
    last: i64,
}

async fn take(
    consumer: &mut Consumer,
    records: &[ConsumerRecord],
    declared: &Declared,
) -> Result<(), Stop> {
    let mut by_partition: BTreeMap<TopicPartition, Taken> = BTreeMap::new();
    for record in records {
        let key = TopicPartition::new(record.topic.clone(), record.partition);
        if declared.is_verbose {
            report_record(record)?;
        }
        let nothing = Taken { count: 0, first: record.offset, last: record.offset };
        let taken = by_partition.entry(key).or_insert(nothing);
        taken.count += 1;
        taken.last = record.offset;
    }
    let shown: Vec<String> = by_partition
        .iter()
        .map(|(key, taken)| {
            let Taken { count, first, last } = taken;
            format!(
                "{{{},\"count\":{count},\"minOffset\":{first},\"maxOffset\":{last}}}",
                fields(key)
            )
        })
        .collect();
    let count = records.len();
    let shown = shown.join(",");
    event("records_consumed", &format!(",\"count\":{count},\"partitions\":[{shown}]"))?;
    if declared.commits_itself {
        return Ok(());
    }
    let offset = |offset| OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
    let offsets: Vec<(TopicPartition, OffsetAndMetadata)> =
        by_partition.into_iter().map(|(key, taken)| (key, offset(taken.last + 1))).collect();
    let outcome = consumer.commit_offsets(&offsets).await;
    let shown: Vec<String> = offsets
        .iter()
        .map(|(key, committed)| format!("{{{},\"offset\":{}}}", fields(key), committed.offset))
        .collect();
    let error = outcome
        .as_ref()
        .err()
        .map(|error| format!(",\"error\":{}", json_string(&Failure::from(error.clone()).message)));
    event(
        "offsets_committed",
        &format!(
            ",\"offsets\":[{}]{},\"success\":{}",
            shown.join(","),
            error.unwrap_or_default(),
            outcome.is_ok()
        ),
    )
}
