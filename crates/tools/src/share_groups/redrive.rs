//! `--redrive`: sends a group's dead-letter records back to their original partitions. This is an
//! Ottla extension.
//!
//! The records stay in the dead-letter topic. Progress is stored in the offsets of a separate share
//! group, `GROUP.redrive`, because share group offsets, unlike consumer group offsets, never
//! expire. The offsets advance only after the re-sent records are acknowledged. Killing a run
//! therefore loses nothing, although the next run may resend the last batch.

mod dead_letter;
mod reader;

use std::collections::{BTreeMap, HashMap};

use ottla_client::admin::{Admin, ConfigResource, ConfigResourceKind, OffsetSpec};
use ottla_client::{ConsumerRecord, Producer, ProducerConfig, TopicPartition};
use ottla_tool_options::options::{EarlyExit, Options};
use ottla_tool_options::output;

use self::dead_letter::{DeadLetterRecords, record_to_resend};
use self::reader::PartitionReader;
use super::reset::start_offsets;
use crate::consumer_groups::error::GroupCommandError;
use crate::consumer_groups::partitions::offsets;
use crate::consumer_groups::reset::whole_topics;
use crate::table::table;

const TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";

/// Dead-letter record counts for a partition.
#[derive(Default)]
struct RedriveCounts {
    sent: u64,
    /// Records that could not be sent, because the original is gone and there is no copy, or
    /// because the group does not consume the partition.
    skipped: u64,
}

/// State for a single redrive run.
struct Redrive<'a> {
    admin: &'a Admin,
    group: &'a str,
    /// The group's partitions. Records are never sent anywhere else, regardless of their headers.
    group_partitions: HashMap<TopicPartition, Option<i64>>,
    originals: PartitionReader,
    /// `None` in a dry run.
    producer: Option<Producer>,
    counts_by_partition: BTreeMap<TopicPartition, RedriveCounts>,
}

/// Runs the action.
pub(super) async fn redrive(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default();
    let topic = match options.value("topic")? {
        Some(topic) => topic.to_owned(),
        None => dead_letter_topic(admin, group).await?,
    };
    let producer = (!options.has("dry-run")).then(|| {
        // The topics have accepted these records before, so only the topics' own size limits apply.
        let config = ProducerConfig::new("");
        let config = ProducerConfig {
            request_size_max: config.buffer_memory,
            create_topics: false,
            ..config
        };
        Producer::with_cluster(admin.cluster().clone(), config)
    });
    let group_partitions = start_offsets(admin, group).await?;
    let originals = PartitionReader::new(admin);
    let counts_by_partition = BTreeMap::new();
    let mut redrive =
        Redrive { admin, group, group_partitions, originals, producer, counts_by_partition };
    redrive.topic(&topic).await?;
    Ok(redrive.report(&topic)?)
}

async fn dead_letter_topic(admin: &Admin, group: &str) -> Result<String, GroupCommandError> {
    let resource = ConfigResource { kind: ConfigResourceKind::Group, name: group.to_owned() };
    let described = admin.describe_configs(&[resource], &Default::default()).await;
    for (_, entries) in described.map_err(GroupCommandError::plain)? {
        let entry =
            entries.map_err(GroupCommandError::plain)?.into_iter().find(|it| it.name == TOPIC_KEY);
        if let Some(topic) = entry.and_then(|it| it.value).filter(|topic| !topic.is_empty()) {
            return Ok(topic);
        }
    }
    Err(GroupCommandError::Runtime(format!(
        "share group '{group}' has no {TOPIC_KEY}\n\
         hint: specify its dead-letter topic with --topic"
    )))
}

impl Redrive<'_> {
    /// Redrives the records currently in the dead-letter topic. A record that fails again in the
    /// meantime is left for the next run.
    async fn topic(&mut self, topic: &str) -> Result<(), GroupCommandError> {
        let progress_group = format!("{}.redrive", self.group);
        let partitions = whole_topics(self.admin, &[&topic.to_owned()]).await?;
        let progress = start_offsets(self.admin, &progress_group).await?;
        // Only this tool writes to the progress group, and it always writes an offset. Apache Kafka
        // brokers list a partition without an offset while its share coordinator is unavailable.
        if let Some(unknown) = partitions.iter().find(|key| progress.get(key) == Some(&None)) {
            return Err(GroupCommandError::Runtime(format!(
                "cannot tell which dead-letter records of {unknown} were sent before: share group \
                 '{progress_group}' has no offset for it\nhint: its share coordinator may be unavailable; try again"
            )));
        }
        let starts = offsets(self.admin, &partitions, OffsetSpec::Earliest).await?;
        let ends = offsets(self.admin, &partitions, OffsetSpec::Latest).await?;
        let mut reader = PartitionReader::new(self.admin);
        for partition in partitions {
            let start = starts[&partition];
            let end = ends[&partition];
            let mut next = progress.get(&partition).copied().flatten().unwrap_or(0).max(start);
            while next < end {
                let records;
                (records, next) = reader.read(&partition, next..end).await?;
                self.send(records).await?;
                if self.producer.is_some() {
                    self.commit_progress(&progress_group, (partition.clone(), next)).await?;
                }
            }
        }
        Ok(())
    }

    /// Resends a batch of dead-letter records and waits for the acknowledgments.
    async fn send(&mut self, records: Vec<ConsumerRecord>) -> Result<(), GroupCommandError> {
        let mut deliveries = Vec::new();
        for (partition, dead_letters) in
            DeadLetterRecords::for_group(self.group, records).by_partition
        {
            let mut log_range = 0..0;
            let is_group_partition = self.group_partitions.contains_key(&partition);
            if is_group_partition {
                let only = std::slice::from_ref(&partition);
                log_range = offsets(self.admin, only, OffsetSpec::Earliest).await?[&partition]
                    ..offsets(self.admin, only, OffsetSpec::Latest).await?[&partition];
            }
            let counts = self.counts_by_partition.entry(partition.clone()).or_default();
            for (offset, dead_letter) in dead_letters {
                let original = if log_range.contains(&offset) {
                    self.originals.record(&partition, offset).await?
                } else {
                    None
                };
                let Some(record) = record_to_resend(&partition, dead_letter, original)
                    .filter(|_| is_group_partition)
                else {
                    let reason = if is_group_partition {
                        "its record is gone"
                    } else {
                        "the group does not read it"
                    };
                    output::warn(format_args!("skipped offset {offset} of {partition}: {reason}"));
                    counts.skipped += 1;
                    continue;
                };
                if let Some(producer) = &self.producer {
                    deliveries.push(producer.send(record).await.map_err(GroupCommandError::plain)?);
                }
                counts.sent += 1;
            }
        }
        for delivery in deliveries {
            delivery.await.map_err(GroupCommandError::plain)?;
        }
        Ok(())
    }

    async fn commit_progress(
        &self,
        group: &str,
        progress: (TopicPartition, i64),
    ) -> Result<(), GroupCommandError> {
        let results = self.admin.alter_share_group_offsets(group, &[progress]).await;
        for (_, result) in
            results.map_err(GroupCommandError::plain)?.map_err(GroupCommandError::plain)?
        {
            result.map_err(GroupCommandError::plain)?;
        }
        Ok(())
    }

    fn report(&self, topic: &str) -> Result<(), EarlyExit> {
        if self.counts_by_partition.is_empty() {
            let group = self.group;
            return output::line(format!("No new dead letters of group '{group}' in '{topic}'."));
        }
        let row = |(key, counts): (&TopicPartition, &RedriveCounts)| {
            let [sent, skipped] = [counts.sent, counts.skipped].map(|count| count.to_string());
            [self.group.to_owned(), key.topic.to_string(), key.partition.to_string(), sent, skipped]
        };
        let sent = if self.producer.is_some() { "SENT" } else { "TO-SEND" };
        let rows: Vec<_> = self.counts_by_partition.iter().map(row).collect();
        output::line(table(["GROUP", "TOPIC", "PARTITION", sent, "SKIPPED"], &rows))
    }
}
