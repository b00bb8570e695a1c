//! Reads a one-time query's input: the committed records of each topic, from the beginning to the
//! last stable offsets at the query's start. `isolation.level` can include uncommitted records, and
//! the query's conditions can narrow the offsets.
//!
//! Topics are read one at a time, tables first and the largest stream last, so that a join need not
//! store its largest input. A partition ends when the consumer's position reaches the end offset,
//! because the last offsets may belong to transaction markers, or to aborted or compacted records.
//! A scan fails if it cannot read all of its records.
//!
//! Compaction can remove a table's record in favor of one beyond the end offset. A table's partition
//! that has offset gaps is therefore read on to its new last stable offset, which follows every
//! such record. If compaction has removed nothing from that extension, the table is complete as of
//! the new end. Otherwise, the scan extends the partition again, and eventually fails. A stream over
//! the same topic gets the same records, so that both describe the same point in time.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use ottla_client::consumer::OffsetReset;
use ottla_client::{Admin, Consumer, ConsumerConfig, TopicPartition};
use ottla_sql::engine::InputTopic;
use ottla_sql::executor::ScanRange;
use ottla_sql::json::Json;
use ottla_streams::task::InputRecord;
use ottla_streams::{StreamsConfig, to_input_record};
use tokio::time::Instant;

use super::compaction::is_intact;
use crate::error::ApiError;
use crate::json::{number, object, text};
use crate::limits::may_be_compacted;
use crate::select::missing_topic;
use crate::select::{consumer_config, partitions_of};
use crate::server::Server;

/// How long a poll or a fetch waits. All records already exist, so a longer wait would only delay
/// the end of a topic.
const WAIT: Duration = Duration::from_millis(10);
const POLL_RECORDS: usize = 8192;
/// How long a scan must be stalled before it checks whether its topic still exists.
const DELETION_CHECK_DELAY: Duration = Duration::from_secs(1);
/// How often a partition's end can move before the scan fails.
const EXTENSIONS_MAX: u32 = 4;

/// How far a scan has progressed. It counts offsets, some of which may not hold a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScanProgress {
    pub read: i64,
    pub total: i64,
}

pub(super) struct Scan {
    consumer: Consumer,
    admin: Admin,
    current: Topic,
    remaining: VecDeque<Topic>,
    total: i64,
    /// The time spent polling since a position last advanced.
    stalled_for: Duration,
    /// `default.api.timeout.ms`.
    stall_timeout: Duration,
}

#[derive(Default)]
struct Topic {
    name: String,
    /// Whether the query reads the topic as a table.
    is_table: bool,
    is_read_first: bool,
    /// Looked up when it is first needed.
    may_be_compacted: Option<bool>,
    /// The offsets that are still to be read, indexed by partition.
    unread: Vec<(TopicPartition, Unread)>,
}

/// The remaining offsets of a partition.
#[derive(Default)]
struct Unread {
    start: i64,
    end: i64,
    /// Whether an offset had no record since `end` was set.
    has_gaps: bool,
    extensions: u32,
    /// The end before the last extension.
    previous_end: Option<i64>,
}

impl Scan {
    /// Fixes the offsets that the scan reads.
    pub async fn open(
        server: &Server,
        inputs: &[InputTopic],
        ranges: &BTreeMap<String, ScanRange>,
        config: &StreamsConfig,
    ) -> Result<Self, ApiError> {
        let config = consumer_config(server, config)?;
        let stall_timeout = config.client.api_timeout;
        let mut consumer = Consumer::new(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            poll_records_max: POLL_RECORDS,
            fetch_wait_max: WAIT,
            ..config
        })?;
        let mut partitions = Vec::new();
        for InputTopic { name, .. } in inputs {
            let found = partitions_of(consumer.cluster(), name).await?;
            if found.is_empty() {
                return Err(missing_topic(name));
            }
            partitions.extend(found);
        }
        let image = consumer.cluster().metadata();
        let offsets = offsets_to_read(&mut consumer, &partitions, ranges).await?;
        consumer.assign(&partitions).await?;
        for (partition, unread) in &offsets {
            consumer.seek_in_topic(partition, image.topic_id(&partition.topic), unread.start)?;
        }
        consumer.pause(&partitions)?;
        let topic = |input: &InputTopic| Topic {
            name: input.name.clone(),
            is_table: input.is_table,
            is_read_first: input.is_read_first,
            may_be_compacted: None,
            unread: offsets
                .iter()
                .filter(|(partition, _)| *partition.topic == input.name)
                .map(|(partition, unread)| {
                    (partition.clone(), Unread::new(unread.start, unread.end))
                })
                .collect(),
        };
        let mut topics: Vec<_> = inputs.iter().map(topic).collect();
        topics.sort_by_key(|topic| (!topic.is_read_first, topic.unread_count()));
        Ok(Self {
            consumer,
            admin: server.admin.clone(),
            current: Topic::default(),
            total: topics.iter().map(Topic::unread_count).sum(),
            remaining: topics.into(),
            stalled_for: Duration::ZERO,
            stall_timeout,
        })
    }

    /// Returns the partition count of each topic that has not been started.
    pub fn partition_counts(&self) -> impl Iterator<Item = (&str, i32)> {
        let count = |topic: &Topic| i32::try_from(topic.unread.len()).unwrap_or(i32::MAX);
        self.remaining.iter().map(move |topic| (&topic.name[..], count(topic)))
    }

    /// Starts reading the next topic and returns its name, or `None` after the last topic.
    pub fn next_topic(&mut self) -> Result<Option<String>, String> {
        let Some(topic) = self.remaining.pop_front() else { return Ok(None) };
        let partitions: Vec<_> = topic.unfinished().cloned().collect();
        self.consumer.resume(&partitions).map_err(|error| error.to_string())?;
        self.current = topic;
        Ok(Some(self.current.name.clone()))
    }

    /// Returns the current topic's next records, which may be none, or `None` at its end.
    pub async fn poll(&mut self) -> Result<Option<Vec<InputRecord>>, String> {
        let read_before = self.progress().read;
        if self.current.unread_count() == 0 {
            return Ok(None);
        }
        let started_at = Instant::now();
        let fetched = self.fetch().await;
        let records = fetched.map_err(|error| match error {
            ottla_client::Error::Truncated { .. } => incomplete(error),
            _ => self.failure(error),
        })?;
        if let Some(gap) = self.consumer.take_discontinuities().first() {
            return Err(incomplete(gap));
        }
        if self.current.unread.iter().any(|(_, unread)| unread.extensions > EXTENSIONS_MAX) {
            return Err(self.failure(
                "compaction keeps removing records before the query reads them, so rows could be \
                 missing. Run the query again, or set the topic's min.compaction.lag.ms above the \
                 query's duration.",
            ));
        }
        if self.progress().read > read_before {
            self.stalled_for = Duration::ZERO;
        } else {
            self.stalled_for += started_at.elapsed();
            self.check_stall()?;
        }
        Ok(Some(records))
    }

    pub fn progress(&self) -> ScanProgress {
        let topics = self.remaining.iter().chain([&self.current]);
        let unread: i64 = topics.map(Topic::unread_count).sum();
        ScanProgress { read: self.total - unread, total: self.total }
    }

    async fn fetch(&mut self) -> Result<Vec<InputRecord>, ottla_client::Error> {
        let records = self.consumer.poll(WAIT).await?;
        let mut records: Vec<_> = records.into_iter().map(to_input_record).collect();
        for (partition, unread) in &mut self.current.unread {
            if unread.is_empty() {
                continue;
            }
            let position = self.consumer.position(partition).await?;
            if position < unread.start {
                let partition = partition.clone();
                return Err(ottla_client::Error::Truncated { partition, offset: unread.start });
            }
            let own = records.iter().filter(|record| record.partition == partition.partition);
            let offsets: Vec<_> = if self.current.is_table && position > unread.start {
                own.map(|record| record.offset).collect()
            } else {
                Vec::new()
            };
            unread.advance(position, &offsets);
            while self.current.is_table && unread.needs_extension() {
                let ends = self.consumer.end_offsets(std::slice::from_ref(partition)).await?;
                let Some((_, end)) = ends.into_iter().find(|(_, end)| *end > unread.end) else {
                    break;
                };
                if self.current.may_be_compacted.is_none() {
                    self.current.may_be_compacted =
                        Some(may_be_compacted(&self.admin, &self.current.name).await);
                }
                if self.current.may_be_compacted == Some(false) {
                    break;
                }
                if let Some(start) = unread.previous_end
                    && is_intact(self.consumer.cluster(), partition, start..unread.end).await?
                {
                    break;
                }
                self.total += end - unread.end;
                unread.extend_to(end);
                unread.advance(position, &offsets);
            }
            if position > unread.end {
                records.retain(|record| {
                    record.partition != partition.partition || record.offset < unread.end
                });
            }
            if unread.is_empty() {
                self.consumer.pause(std::slice::from_ref(partition))?;
            }
        }
        Ok(records)
    }

    fn check_stall(&self) -> Result<(), String> {
        if self.stalled_for >= DELETION_CHECK_DELAY
            && self.consumer.cluster().metadata().topic(&self.current.name).is_none()
        {
            return Err(self.failure("the topic was deleted, so the result is incomplete"));
        }
        match self.current.unfinished().next() {
            Some(partition) if self.stalled_for >= self.stall_timeout => Err(self.failure(format!(
                "partition {} returned no records for {} ms (default.api.timeout.ms). Check that \
                 its leader is available.",
                partition.partition,
                self.stall_timeout.as_millis()
            ))),
            _ => Ok(()),
        }
    }

    fn failure(&self, cause: impl std::fmt::Display) -> String {
        format!("Cannot read topic '{}' to its end: {cause}", self.current.name)
    }
}

fn incomplete(cause: impl std::fmt::Display) -> String {
    format!("{cause}, so the result is incomplete. Run the query again.")
}

/// Returns the offsets in each partition that can contribute to the result.
async fn offsets_to_read(
    consumer: &mut Consumer,
    partitions: &[TopicPartition],
    ranges: &BTreeMap<String, ScanRange>,
) -> Result<BTreeMap<TopicPartition, Range<i64>>, ottla_client::Error> {
    let range_of = |partition: &TopicPartition| &ranges[&*partition.topic];
    let ends = BTreeMap::from_iter(consumer.end_offsets(partitions).await?);
    let mut starts = BTreeMap::from_iter(consumer.beginning_offsets(partitions).await?);
    let timestamps: Vec<_> = partitions
        .iter()
        .filter_map(|partition| Some((partition.clone(), range_of(partition).timestamp_min?)))
        .collect();
    if !timestamps.is_empty() {
        for (partition, found) in consumer.offsets_for_times(&timestamps).await? {
            let start = found.map_or(ends[&partition], |found| found.offset);
            starts.insert(partition, start);
        }
    }
    let narrow = |(partition, end): (TopicPartition, i64)| {
        let range = range_of(&partition);
        let start = if range.includes_partition(partition.partition) {
            starts[&partition].max(*range.offsets.start()).min(end)
        } else {
            end
        };
        let end = end.min(range.offsets.end().saturating_add(1)).max(start);
        (partition, start..end)
    };
    Ok(ends.into_iter().map(narrow).collect())
}

impl Topic {
    fn unread_count(&self) -> i64 {
        self.unread.iter().map(|(_, unread)| unread.end - unread.start).sum()
    }

    fn unfinished(&self) -> impl Iterator<Item = &TopicPartition> {
        self.unread.iter().filter(|(_, unread)| !unread.is_empty()).map(|(partition, _)| partition)
    }
}

impl Unread {
    fn new(start: i64, end: i64) -> Self {
        Self { start: start.min(end), end, ..Self::default() }
    }

    fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Moves to the consumer's position, given the offsets of the records that it returned.
    fn advance(&mut self, position: i64, offsets: &[i64]) {
        let passed = self.start..position.min(self.end);
        self.start = passed.end;
        self.has_gaps |=
            !offsets.iter().copied().filter(|offset| passed.contains(offset)).eq(passed.clone());
    }

    fn needs_extension(&self) -> bool {
        self.is_empty() && self.has_gaps
    }

    fn extend_to(&mut self, end: i64) {
        self.previous_end = Some(self.end);
        self.end = end;
        self.has_gaps = false;
        self.extensions += 1;
    }
}

impl ScanProgress {
    pub fn to_json(self) -> Json {
        let Self { read, total } = self;
        let percent = read.saturating_mul(100).checked_div(total).unwrap_or(100);
        object([
            ("message", text(format!("Read {read} of {total} records ({percent}%)"))),
            ("recordsRead", number(read)),
            ("recordsTotal", number(total)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_extended_until_a_range_has_no_gaps() {
        let mut unread = Unread::new(0, 3);
        unread.advance(2, &[1]);
        assert!(!unread.needs_extension());
        unread.advance(7, &[2, 3, 4, 6]);
        assert!(unread.needs_extension());
        unread.extend_to(5);
        unread.advance(7, &[2, 3, 4, 6]);
        assert!(unread.is_empty() && !unread.needs_extension());
    }
}
