//! `--redrive`: sends a group's dead-letter records back to their original partitions. This is an
//! Ottla extension.
//!
//! The records stay in the dead-letter topic. Progress is stored in the offsets of a separate share
//! group, `GROUP.redrive`, because share group offsets, unlike consumer group offsets, never
//! expire. The offsets advance only after the resent records are acknowledged. A run that is killed
//! therefore loses nothing, although the next run may resend the last batch.

mod letter;
mod reader;

use std::collections::{BTreeMap, HashMap};

use ottla_client::admin::{Admin, ConfigResource, ConfigResourceKind, OffsetSpec};
use ottla_client::{ConsumerRecord, Producer, ProducerConfig, TopicPartition};
use ottla_tool_options::options::{Options, Stop};
use ottla_tool_options::output;

use self::letter::{DeadLetterRecords, returned};
use self::reader::Reader;
use super::reset::current;
use crate::consumer_groups::failure::Failure;
use crate::consumer_groups::partitions::offsets;
use crate::consumer_groups::reset::whole_topics;
use crate::table::table;

const TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";

/// Counts of the dead-letter records from one partition.
#[derive(Default)]
struct Tally {
    sent: u64,
    /// Records that could not be sent, because the original is gone and there is no copy, or
    /// because the group does not consume the partition.
    skipped: u64,
}

/// One run of the action.
struct Redrive<'a> {
    admin: &'a Admin,
    group: &'a str,
    /// The group's partitions. Records are never sent anywhere else, regardless of their headers.
    own: HashMap<TopicPartition, Option<i64>>,
    originals: Reader,
    /// `None` in a dry run.
    producer: Option<Producer>,
    tallies: BTreeMap<TopicPartition, Tally>,
}

/// Runs the action.
pub(super) async fn redrive(admin: &Admin, options: &Options<'_>) -> Result<(), Failure> {
    let group = options.text("group")?.unwrap_or_default();
    let topic = match options.text("topic")? {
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
        Producer::over(admin.cluster().clone(), config)
    });
    let own = current(admin, group).await?;
    let originals = Reader::over(admin);
    let tallies = BTreeMap::new();
    let mut redrive = Redrive { admin, group, own, originals, producer, tallies };
    redrive.topic(&topic).await?;
    Ok(redrive.report(&topic)?)
}

async fn dead_letter_topic(admin: &Admin, group: &str) -> Result<String, Failure> {
    let resource = ConfigResource { kind: ConfigResourceKind::Group, name: group.to_owned() };
    let described = admin.describe_configs(&[resource], &Default::default()).await;
    for (_, entries) in described.map_err(Failure::plain)? {
        let entry = entries.map_err(Failure::plain)?.into_iter().find(|it| it.name == TOPIC_KEY);
        if let Some(topic) = entry.and_then(|it| it.value).filter(|topic| !topic.is_empty()) {
            return Ok(topic);
        }
    }
    Err(Failure::Work(format!(
        "share group '{group}' has no {TOPIC_KEY}\n\
         hint: specify its dead-letter topic with --topic"
    )))
}

impl Redrive<'_> {
    /// Redrives the records that are currently in the dead-letter topic. A record that fails again
    /// in the meantime is left for the next run.
    async fn topic(&mut self, topic: &str) -> Result<(), Failure> {
        let progress_group = format!("{}.redrive", self.group);
        let partitions = whole_topics(self.admin, &[&topic.to_owned()]).await?;
        let progress = current(self.admin, &progress_group).await?;
        // Only this tool writes to the progress group, and it always writes an offset. Apache Kafka
        // brokers list a partition without an offset while its share coordinator is unavailable.
        if let Some(unknown) = partitions.iter().find(|key| progress.get(key) == Some(&None)) {
            return Err(Failure::Work(format!(
                "cannot tell which dead-letter records of {unknown} were sent before: share group \
                 '{progress_group}' has no offset for it\nhint: its share coordinator may be unavailable; try again"
            )));
        }
        let starts = offsets(self.admin, &partitions, OffsetSpec::Earliest).await?;
        let ends = offsets(self.admin, &partitions, OffsetSpec::Latest).await?;
        let mut reader = Reader::over(self.admin);
        for partition in partitions {
            let start = starts[&partition];
            let end = ends[&partition];
            let mut next = progress.get(&partition).copied().flatten().unwrap_or(0).max(start);
            while next < end {
                let records;
                (records, next) = reader.read(&partition, next..end).await?;
                self.send(records).await?;
                if self.producer.is_some() {
                    self.note(&progress_group, (partition.clone(), next)).await?;
                }
            }
        }
        Ok(())
    }

    /// Resends a batch of dead-letter records and waits for the acknowledgments.
    async fn send(&mut self, records: Vec<ConsumerRecord>) -> Result<(), Failure> {
        let mut deliveries = Vec::new();
        for (partition, letters) in DeadLetterRecords::of(self.group, records).by_partition {
            let mut held = 0..0;
            let is_own = self.own.contains_key(&partition);
            if is_own {
                let only = std::slice::from_ref(&partition);
                held = offsets(self.admin, only, OffsetSpec::Earliest).await?[&partition]
                    ..offsets(self.admin, only, OffsetSpec::Latest).await?[&partition];
            }
            let tally = self.tallies.entry(partition.clone()).or_default();
            for (offset, letter) in letters {
                let original = if held.contains(&offset) {
                    self.originals.record(&partition, offset).await?
                } else {
                    None
                };
                let Some(record) = returned(&partition, letter, original).filter(|_| is_own) else {
                    let reason =
                        if is_own { "its record is gone" } else { "the group does not read it" };
                    output::warn(format_args!("skipped offset {offset} of {partition}: {reason}"));
                    tally.skipped += 1;
                    continue;
                };
                if let Some(producer) = &self.producer {
                    deliveries.push(producer.send(record).await.map_err(Failure::plain)?);
                }
                tally.sent += 1;
            }
        }
        for delivery in deliveries {
            delivery.await.map_err(Failure::plain)?;
        }
        Ok(())
    }

    async fn note(&self, group: &str, progress: (TopicPartition, i64)) -> Result<(), Failure> {
        let results = self.admin.alter_share_group_offsets(group, &[progress]).await;
        for (_, result) in results.map_err(Failure::plain)?.map_err(Failure::plain)? {
            result.map_err(Failure::plain)?;
        }
        Ok(())
    }

    fn report(&self, topic: &str) -> Result<(), Stop> {
        if self.tallies.is_empty() {
            let group = self.group;
            return output::line(format!("No new dead letters of group '{group}' in '{topic}'."));
        }
        let row = |(key, tally): (&TopicPartition, &Tally)| {
            let [sent, skipped] = [tally.sent, tally.skipped].map(|count| count.to_string());
            [self.group.to_owned(), key.topic.to_string(), key.partition.to_string(), sent, skipped]
        };
        let sent = if self.producer.is_some() { "SENT" } else { "TO-SEND" };
        let rows: Vec<_> = self.tallies.iter().map(row).collect();
        output::line(table(["GROUP", "TOPIC", "PARTITION", sent, "SKIPPED"], &rows))
    }
}
