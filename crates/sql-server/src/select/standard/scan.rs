//! Reads a one-time query's input: the committed records of each topic, from the beginning to the
//! last stable offsets at the query's start. `isolation.level` can include uncommitted records, and
//! the query's conditions can narrow the offsets. Views, and the topics that they depend on, end at
//! the offsets on which the views agree. A view is read from its state if a server has that.
//!
//! Topics are read one at a time, tables first and the largest stream last, so that a join need not
//! store its largest input. A partition ends when the consumer's position reaches the end offset,
//! because the last offsets may belong to transaction markers, or to aborted or compacted records.
//! A scan fails if it cannot read all of its records.
//!
//! Compaction can remove a table's record in favor of one beyond the end offset. The table is then
//! read on to an end behind the consumer's compaction horizon. If that keeps moving, the scan
//! eventually fails. A stream over the same topic gets the same records, so that both describe the
//! same point in time. The tables whose ends must agree can only move together, so they are read
//! together, before all other topics.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_client::consumer::OffsetReset;
use ottla_client::{Admin, Consumer, ConsumerConfig, TopicPartition};
use ottla_sql::engine::InputTopic;
use ottla_sql::executor::ScanRange;
use ottla_sql::json::Json;
use ottla_streams::task::InputRecord;
use ottla_streams::{StreamsConfig, to_input_record};
use tokio::time::Instant;

use super::Stop;
use super::state::{StateReader, ViewStates};
use crate::error::ApiError;
use crate::json::{number, object, text};
use crate::select::views::AwaitedViews;
use crate::select::{consumer_config, missing_topic, partitions_of};
use crate::server::Server;
use crate::views::offsets::{self, Offsets};
use crate::views::{ReadPoint, ReadPoints};

/// How long a poll or a fetch waits. All records already exist, so a longer wait would only delay
/// the end of a topic.
const WAIT: Duration = Duration::from_millis(10);
const POLL_RECORDS: usize = 8192;
/// How long a scan must be stalled before it checks whether its topic still exists.
const DELETION_CHECK_DELAY: Duration = Duration::from_secs(1);
/// How often a table's end can move before the scan fails.
const EXTENSIONS_MAX: u32 = 4;

/// How far a scan has progressed. It counts offsets, some of which may not hold a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScanProgress {
    pub read: i64,
    pub total: i64,
}

/// The next part of a query's input.
pub(super) enum Part {
    /// The rows of the view that has this topic.
    Stored(String, StateReader),
    /// The records that [`Scan::poll`] returns for these topics.
    Topics(Vec<String>),
}

pub(super) struct Scan {
    consumer: Consumer,
    admin: Admin,
    views: AwaitedViews,
    points: ReadPoints,
    point: ReadPoint,
    states: ViewStates,
    /// The rows of `point`, for the topics that have not been read.
    readers: BTreeMap<String, StateReader>,
    current: Vec<Topic>,
    /// How often the ends of the current topics have moved.
    extensions: u32,
    remaining: VecDeque<Vec<Topic>>,
    /// The number of offsets that have been passed.
    read: i64,
    /// The time spent polling since a position last advanced.
    stalled_for: Duration,
    /// `default.api.timeout.ms`.
    stall_timeout: Duration,
}

struct Topic {
    name: String,
    /// Whether the query reads the topic as a table.
    is_table: bool,
    is_read_first: bool,
    /// Whether the view's state replaces the topic.
    is_stored: bool,
    /// The offsets that are still to be read, indexed by partition.
    unread: Vec<(TopicPartition, Unread)>,
}

/// The remaining offsets of a partition.
struct Unread {
    start: i64,
    end: i64,
    /// The highest end that the query's conditions allow.
    end_max: i64,
    /// The partition must be read up to this offset, unless it has no records from `end` to there.
    horizon: i64,
    /// The offset of the first record at or after `end`, if it has been found.
    next_record: Option<i64>,
}

impl Scan {
    /// Fixes the offsets that the scan reads.
    pub async fn open(
        server: &Server,
        inputs: &[InputTopic],
        states: ViewStates,
        ranges: BTreeMap<String, ScanRange>,
        config: &StreamsConfig,
        views: &AwaitedViews,
        points: ReadPoints,
    ) -> Result<Self, ApiError> {
        let config = consumer_config(server, config)?;
        let stall_timeout = config.client.api_timeout;
        let mut consumer = Consumer::new(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            poll_records_max: POLL_RECORDS,
            fetch_wait_max: WAIT,
            ..config
        })?;
        let point = views.read_point(&points, Offsets::new()).await?;
        let readers = states.open(&point).await;
        let is_stored = |name: &str| readers.contains_key(name);
        let mut partitions = Vec::new();
        for InputTopic { name, .. } in inputs.iter().filter(|input| !is_stored(&input.name)) {
            let found = partitions_of(consumer.cluster(), name).await?;
            if found.is_empty() {
                return Err(missing_topic(name));
            }
            partitions.extend(found);
        }
        let mut unread = start(&mut consumer, &partitions, &ranges).await?;
        let ends = unread.iter().filter(|(key, _)| point.ends(&key.topic).is_none());
        views.add_seen(ends.map(|(key, unread)| (key.clone(), unread.end)).collect());
        let topic = |input: &InputTopic| Topic {
            name: input.name.clone(),
            is_table: input.is_table,
            is_read_first: input.is_read_first,
            is_stored: is_stored(&input.name),
            unread: unread.extract_if(.., |key, _| *key.topic == input.name).collect(),
        };
        let mut topics: Vec<_> = inputs.iter().map(topic).collect();
        set_ends(&server.admin, topics.iter_mut(), |topic| point.ends(topic)).await?;
        let marked_count = |topic: &Topic| {
            let ends = point.ends(&topic.name).filter(|_| topic.is_stored);
            ends.map_or(0, |ends| ends.iter().map(|(_, end)| end).sum())
        };
        topics.sort_by_key(|topic| {
            (!topic.is_read_first, topic.unread_count() + marked_count(topic))
        });
        let must_agree = |topic: &mut Topic| {
            topic.is_table && !topic.is_stored && point.frontier().contains_key(&topic.name[..])
        };
        let mut remaining = VecDeque::from([topics.extract_if(.., must_agree).collect::<Vec<_>>()]);
        remaining.retain(|group| !group.is_empty());
        remaining.extend(topics.into_iter().map(|topic| vec![topic]));
        Ok(Self {
            consumer,
            admin: server.admin.clone(),
            views: views.clone(),
            points,
            point,
            states,
            readers,
            current: Vec::new(),
            extensions: 0,
            remaining,
            read: 0,
            stalled_for: Duration::ZERO,
            stall_timeout,
        })
    }

    /// Returns the partition count of each topic that has not been started.
    pub fn partition_counts(&self) -> impl Iterator<Item = (&str, i32)> {
        let count = |topic: &Topic| i32::try_from(topic.unread.len()).unwrap_or(i32::MAX);
        self.remaining.iter().flatten().map(move |topic| (&topic.name[..], count(topic)))
    }

    /// Starts to read the next part of the input, or returns `None` after the last part.
    pub fn next_part(&mut self) -> Result<Option<Part>, Stop> {
        let Some(topics) = self.remaining.pop_front() else { return Ok(None) };
        self.current = topics;
        self.extensions = 0;
        if let [Topic { name, is_stored: true, .. }] = &self.current[..] {
            let reader = self.readers.remove(name);
            let reader = reader.ok_or_else(|| {
                Stop::StateClosed(incomplete("A view has moved to another server"))
            })?;
            return Ok(Some(Part::Stored(name.clone(), reader)));
        }
        self.resume().map_err(|error| error.to_string())?;
        Ok(Some(Part::Topics(self.current.iter().map(|topic| topic.name.clone()).collect())))
    }

    /// Returns the current topics' next records, which may be none, or `None` at their end.
    pub async fn poll(&mut self) -> Result<Option<Vec<InputRecord>>, Stop> {
        if self.unfinished().next().is_none() && !self.extend().await? {
            return Ok(None);
        }
        let read_before = self.read;
        let started_at = Instant::now();
        let fetched = self.fetch().await;
        let records = fetched.map_err(|error| match error {
            ottla_client::Error::Truncated { .. } => incomplete(error),
            _ => self.failure(error),
        })?;
        if let Some(gap) = self.consumer.take_discontinuities().first() {
            return Err(incomplete(gap).into());
        }
        if self.read > read_before {
            self.stalled_for = Duration::ZERO;
        } else {
            self.stalled_for += started_at.elapsed();
            self.check_stall()?;
        }
        Ok(Some(records))
    }

    pub fn progress(&self) -> ScanProgress {
        let topics = self.remaining.iter().flatten().chain(&self.current);
        ScanProgress {
            read: self.read,
            total: self.read + topics.map(Topic::unread_count).sum::<i64>(),
        }
    }

    fn unfinished(&self) -> impl Iterator<Item = &TopicPartition> {
        let partitions = self.current.iter().flat_map(|topic| &topic.unread);
        partitions.filter(|(_, unread)| !unread.is_finished()).map(|(partition, _)| partition)
    }

    fn resume(&mut self) -> Result<(), ottla_client::Error> {
        let partitions: Vec<_> = self.unfinished().cloned().collect();
        self.consumer.resume(&partitions)
    }

    async fn fetch(&mut self) -> Result<Vec<InputRecord>, ottla_client::Error> {
        let records = self.consumer.poll(WAIT).await?;
        let mut records: Vec<_> = records.into_iter().map(to_input_record).collect();
        for Topic { is_table, unread, .. } in &mut self.current {
            for (partition, unread) in unread.iter_mut().filter(|(_, unread)| !unread.is_finished())
            {
                let mut position = self.consumer.position(partition).await?;
                if position < unread.start {
                    let partition = partition.clone();
                    return Err(ottla_client::Error::Truncated { partition, offset: unread.start });
                }
                if *is_table {
                    unread.horizon = self.consumer.compaction_horizon(partition);
                }
                if position > unread.end {
                    let is_beyond = |record: &mut InputRecord| {
                        record.offset >= unread.end
                            && record.partition == partition.partition
                            && record.topic == partition.topic
                    };
                    unread.next_record =
                        records.extract_if(.., is_beyond).map(|one| one.offset).min();
                    if let Some(offset) = unread.next_record {
                        self.consumer.seek(partition, offset)?;
                        position = offset;
                    }
                }
                self.read += (position.min(unread.end) - unread.start).max(0);
                unread.start = position;
                if unread.is_finished() {
                    self.consumer.pause(std::slice::from_ref(partition))?;
                }
            }
        }
        Ok(records)
    }

    /// Moves the ends of the current tables behind their horizons. Returns false if they already are.
    async fn extend(&mut self) -> Result<bool, Stop> {
        let partitions = self.current.iter().flat_map(|topic| &topic.unread);
        let short = partitions.filter(|(_, unread)| unread.start < unread.horizon);
        let horizons: Offsets = short.map(|(key, unread)| (key.clone(), unread.horizon)).collect();
        if horizons.is_empty() {
            return Ok(false);
        }
        self.extensions += 1;
        if self.extensions > EXTENSIONS_MAX {
            let cause = "compaction keeps removing records before the query reads them, so rows could be \
                 missing. Run the query again, or set the topic's min.compaction.lag.ms above the \
                 query's duration.";
            return Err(self.failure(cause).into());
        }
        if self.point.frontier().contains_key(&self.current[0].name[..]) {
            self.point = self.views.read_point(&self.points, horizons.clone()).await?;
            self.readers = self.states.open(&self.point).await;
            let topics = self.current.iter_mut().chain(self.remaining.iter_mut().flatten());
            let ends = |topic: &str| self.point.frontier().get(topic);
            set_ends(&self.admin, topics, ends).await.map_err(ApiError::from)?;
        }
        // No view determines the other ends, or it has just been paused.
        let frontier = self.point.frontier();
        for topic in self.current.iter_mut().filter(|topic| !frontier.contains_key(&topic.name[..]))
        {
            for (partition, unread) in &mut topic.unread {
                unread.set_end(unread.end.max(unread.horizon));
                self.views.add_seen([(partition.clone(), unread.end)].into());
            }
        }
        self.resume().map_err(|error| error.to_string())?;
        Ok(true)
    }

    fn check_stall(&self) -> Result<(), String> {
        let Some(partition) = self.unfinished().next() else { return Ok(()) };
        if self.stalled_for >= DELETION_CHECK_DELAY
            && self.consumer.cluster().metadata().topic(&partition.topic).is_none()
        {
            return Err(self.failure("the topic was deleted, so the result is incomplete"));
        }
        if self.stalled_for >= self.stall_timeout {
            return Err(self.failure(format!(
                "partition {} returned no records for {} ms (default.api.timeout.ms). Check that \
                 its leader is available.",
                partition.partition,
                self.stall_timeout.as_millis()
            )));
        }
        Ok(())
    }

    fn failure(&self, cause: impl std::fmt::Display) -> String {
        let topic = self.unfinished().next().map_or(&self.current[0].name[..], |key| &key.topic);
        format!("Cannot read topic '{topic}' to its end: {cause}")
    }
}

fn incomplete(cause: impl std::fmt::Display) -> String {
    format!("{cause}, so the result is incomplete. Run the query again.")
}

/// Positions the consumer, with all partitions paused. Returns the offsets in each partition that can
/// contribute to the result.
async fn start(
    consumer: &mut Consumer,
    partitions: &[TopicPartition],
    ranges: &BTreeMap<String, ScanRange>,
) -> Result<BTreeMap<TopicPartition, Unread>, ottla_client::Error> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }
    let image = consumer.cluster().metadata();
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
    consumer.assign(partitions).await?;
    consumer.pause(partitions)?;
    let mut unread = BTreeMap::new();
    for (partition, end) in ends {
        let range = range_of(&partition);
        let is_read = range.includes_partition(partition.partition);
        let end_max = if is_read { range.offsets.end().saturating_add(1) } else { 0 };
        let start = starts[&partition].max(*range.offsets.start());
        consumer.seek_in_topic(&partition, image.topic_id(&partition.topic), start)?;
        let end = end.min(end_max);
        unread.insert(partition, Unread { start, end, end_max, horizon: 0, next_record: None });
    }
    Ok(unread)
}

/// Sets the ends of the topics for which `ends_of` has offsets.
async fn set_ends<'a>(
    admin: &Admin,
    topics: impl Iterator<Item = &'a mut Topic>,
    ends_of: impl Fn(&str) -> Option<&'a ottla_sql::cuts::Offsets>,
) -> Result<(), ottla_client::Error> {
    let mut unproven = Vec::new();
    for topic in topics {
        let Some(ends) = ends_of(&topic.name) else { continue };
        for (partition, unread) in &mut topic.unread {
            let known_end = unread.end;
            unread.set_end(ends.get(partition.partition));
            if unread.end > known_end {
                unproven.push((partition.clone(), unread));
            }
        }
    }
    // A mark can be ahead of a topic that was truncated.
    let ends = unproven.iter().map(|(partition, unread)| (partition.clone(), unread.end)).collect();
    let ends = offsets::reachable(admin, &ends).await?;
    for (partition, unread) in unproven {
        unread.end = ends.get(&partition).copied().unwrap_or(unread.end);
    }
    Ok(())
}

impl Topic {
    fn unread_count(&self) -> i64 {
        self.unread.iter().map(|(_, unread)| (unread.end - unread.start).max(0)).sum()
    }
}

impl Unread {
    fn is_finished(&self) -> bool {
        self.next_record.is_some() || self.start >= self.end.max(self.horizon)
    }

    fn set_end(&mut self, end: i64) {
        self.end = end.min(self.end_max);
        self.next_record.take_if(|offset| *offset < self.end);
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
