//! Consumes and acknowledges records.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_client::admin::{AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind};
use ottla_client::consumer::AcknowledgementCommit;
use ottla_client::{
    AcknowledgeType, Admin, Error, ShareConsumer, ShareConsumerConfig, ShareRecord, TopicPartition,
};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::cli::{Args, CommitMode, TYPES};
use crate::interrupt::Interrupt;
use crate::verifiable_consumer::reading::{report_record, shut_down};
use crate::verifiable_events::{event, fields};

const LOGGER: &str = "org.apache.kafka.tools.VerifiableShareConsumer";
/// The poll timeout, which sets how often the acknowledged record count is checked.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The default timeout of Java's `close()`.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason consumption stopped early.
enum StopReason {
    Failed(Error),
    /// Standard output was closed.
    OutputClosed(EarlyExit),
}

struct ConsumeLoop {
    consumer: ShareConsumer,
    args: Args,
    /// The next pattern index for each renewed record.
    renewed: HashMap<(TopicPartition, i64), usize>,
}

/// Consumes the requested records and returns the exit code.
pub(super) async fn read_records(config: ShareConsumerConfig, args: Args) -> Result<u8, EarlyExit> {
    let mut interrupt = Interrupt::new()?;
    let group = config.group_id.clone();
    let consumer = ShareConsumer::new(config)
        .map_err(|error| EarlyExit::error(ToolError::from(error).exception))?;
    event("startup_complete", "")?;
    let mut consume_loop = ConsumeLoop { consumer, args, renewed: HashMap::new() };
    let result = tokio::select! {
        result = consume_loop.run(group) => result.map(|()| 0),
        code = interrupt.recv() => Ok(code),
    };
    let code = match result {
        Ok(code) => code,
        Err(StopReason::OutputClosed(exit)) => return Err(exit),
        Err(StopReason::Failed(error)) => {
            let text = "Error during processing, terminating share consumer process: ";
            output::log_error(text, LOGGER);
            output::error(ToolError::from(error).exception);
            0
        }
    };
    shut_down(code, interrupt.unless_interrupted(consume_loop.consumer.close(CLOSE_TIMEOUT))).await
}

impl ConsumeLoop {
    async fn run(&mut self, group: String) -> Result<(), StopReason> {
        if let Some(reset) = &self.args.offset_reset {
            let admin = Admin::new(self.consumer.cluster().clone());
            set_offset_reset(&admin, group, reset).await.map_err(StopReason::Failed)?;
            let extra_fields = format!(",\"offsetResetStrategy\":{}", json_string(reset));
            event("offset_reset_strategy_set", &extra_fields).map_err(StopReason::OutputClosed)?;
        }
        self.consumer.subscribe([&self.args.topic]).await.map_err(StopReason::Failed)?;
        let acknowledged = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&acknowledged);
        let counts_types = !self.args.pattern.is_empty();
        self.consumer.set_acknowledgement_commit_callback(move |commit| {
            if commit.result.is_ok() {
                counter.fetch_add(commit.offsets.len() as u64, Ordering::Relaxed);
            }
            // If the output is closed, the next event detects it.
            let _ = report_acknowledged(commit, counts_types);
        });
        let limit = self.args.message_count;
        while limit.is_none_or(|max| acknowledged.load(Ordering::Relaxed) < max) {
            let records = self.consumer.poll(POLL_TIMEOUT).await.map_err(StopReason::Failed)?;
            if records.is_empty() {
                continue;
            }
            report_consumed(&records, self.args.is_verbose).map_err(StopReason::OutputClosed)?;
            self.acknowledge(&records).map_err(StopReason::Failed)?;
            self.commit().await;
        }
        Ok(())
    }

    /// Acknowledges records according to the pattern, if any. A renewed record uses the next entry
    /// when it is returned again.
    fn acknowledge(&mut self, records: &[ShareRecord]) -> Result<(), Error> {
        let pattern = &self.args.pattern;
        for record in records.iter().filter(|_| !pattern.is_empty()) {
            let key = (record.topic_partition(), record.offset);
            let first = (record.offset.unsigned_abs() % pattern.len() as u64) as usize;
            let pattern_index = self.renewed.remove(&key).unwrap_or(first);
            if pattern[pattern_index] == AcknowledgeType::Renew {
                self.renewed.insert(key, (pattern_index + 1) % pattern.len());
            }
            self.consumer.acknowledge(record, pattern[pattern_index])?;
        }
        Ok(())
    }

    async fn commit(&mut self) {
        match self.args.commit {
            CommitMode::Auto => {}
            CommitMode::Async => self.consumer.commit_async(),
            CommitMode::Sync => {
                let results = self.consumer.commit_sync().await;
                for (partition, _) in results.iter().filter(|(_, result)| result.is_err()) {
                    let text = "Failed to commit offset synchronously for topic partition";
                    output::logged_error(format_args!("{text}: {partition}"), LOGGER);
                }
            }
        }
    }
}

async fn set_offset_reset(admin: &Admin, group: String, reset: &str) -> Result<(), Error> {
    let resource = ConfigResource { kind: ConfigResourceKind::Group, name: group };
    let changes =
        vec![("share.auto.offset.reset".to_owned(), AlterConfigOp::Set(reset.to_owned()))];
    let altered = admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await?;
    altered.into_iter().try_for_each(|(_, result)| Ok(result?))
}

fn report_consumed(records: &[ShareRecord], is_verbose: bool) -> Result<(), EarlyExit> {
    let mut by_partition: BTreeMap<TopicPartition, Vec<i64>> = BTreeMap::new();
    for record in records {
        by_partition.entry(record.topic_partition()).or_default().push(record.offset);
        if is_verbose {
            report_record(record)?;
        }
    }
    let formatted: Vec<String> =
        by_partition.iter().map(|(key, offsets)| summary(key, offsets)).collect();
    let count = records.len();
    let formatted = formatted.join(",");
    event("records_consumed", &format!(",\"count\":{count},\"partitions\":[{formatted}]"))
}

fn report_acknowledged(commit: AcknowledgementCommit, counts_types: bool) -> Result<(), EarlyExit> {
    let (offsets, kinds): (Vec<i64>, Vec<AcknowledgeType>) = commit.offsets.into_iter().unzip();
    let result = match commit.result {
        Ok(()) if counts_types => format!("true,\"ackTypeCounts\":{}", type_counts(&kinds)),
        Ok(()) => "true".to_owned(),
        Err(error) => format!("false,\"error\":{}", json_string(&ToolError::from(error).message)),
    };
    let count = offsets.len();
    let formatted = summary(&commit.partition, &offsets);
    let rest = format!(",\"count\":{count},\"partitions\":[{formatted}],\"success\":{result}");
    event("offsets_acknowledged", &rest)
}

fn summary(partition: &TopicPartition, offsets: &[i64]) -> String {
    let listed: Vec<String> = offsets.iter().map(i64::to_string).collect();
    let partition = fields(partition);
    let count = offsets.len();
    let listed = listed.join(",");
    format!("{{{partition},\"count\":{count},\"offsets\":[{listed}]}}")
}

fn type_counts(kinds: &[AcknowledgeType]) -> String {
    let count = |limit| kinds.iter().filter(|kind| **kind == limit).count();
    let mut counts = TYPES.map(|(name, kind)| (name, count(kind)));
    sort_as_hash_map(&mut counts, |(name, _)| name);
    let used = counts.iter().filter(|(_, count)| *count > 0);
    let formatted: Vec<String> = used.map(|(name, count)| format!("\"{name}\":{count}")).collect();
    format!("{{{}}}", formatted.join(","))
}
