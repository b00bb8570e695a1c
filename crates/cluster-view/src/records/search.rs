//! Searches a topic's existing records, merging partitions by timestamp while preserving the order
//! within each partition.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::admin::OffsetSpec;
use ottla_client::{ApiError, ConsumerRecord, Error, ErrorCode};
use tokio::time::Instant;

use super::partition_scan::PartitionScan;
use super::position::{Cursor, StartPosition};
use super::reader::{RecordReader, Source};
use super::record::Record;
use super::selector::Selector;

/// Total buffer size across all partitions, and the bounds on each partition's share.
const BUFFER_BYTES_MAX: usize = 16 << 20;
const PARTITION_BUFFER_BYTES: Range<usize> = 4 << 10..1 << 20;
/// Maximum bytes that one step returns, not counting its last record.
const STEP_BYTES_MAX: usize = 4 << 20;
/// Poll timeout. It is short because transaction markers and aborted records can complete a window
/// without making the poll return.
const POLL_TIMEOUT: Duration = Duration::from_millis(5);
/// How long to poll without progress before skipping the stalled partitions.
const STALL_MAX: Duration = Duration::from_secs(15);

/// A search bounded by the end offsets at the time it was opened.
pub struct Search {
    source: Source,
    reader: RecordReader,
    is_backward: bool,
    scans: BTreeMap<i32, PartitionScan>,
    /// Priority and partition of each lane whose next record is buffered.
    ready: BinaryHeap<(i64, i32)>,
    /// Position of each lane that is fetching a window. No record is returned until this map is
    /// empty.
    fetching: BTreeMap<i32, i64>,
    stalled_for: Duration,
    skipped: BTreeSet<i32>,
    /// The cursor that the search resumed from. Its offsets carry over for unavailable partitions.
    initial_cursor: Cursor,
    ends: Cursor,
    reached_ms: Option<i64>,
}

impl Search {
    /// Opens a search at `start`, or resumes from the `cursor` of an earlier search with the same
    /// `start`.
    ///
    /// # Errors
    /// Fails if the client settings are invalid.
    pub async fn open(
        source: &Source,
        start: StartPosition,
        cursor: &Cursor,
    ) -> Result<Self, Error> {
        let mut ranges = source.ranges().await;
        let times = match start {
            StartPosition::Time(time) => source.offsets(OffsetSpec::Timestamp(time)).await,
            _ => BTreeMap::new(),
        };
        ranges.retain(|partition, _| {
            !matches!(start, StartPosition::Time(_)) || times.contains_key(partition)
        });
        let is_backward = start == StartPosition::Newest;
        let bytes_max = (BUFFER_BYTES_MAX / ranges.len().max(1))
            .clamp(PARTITION_BUFFER_BYTES.start, PARTITION_BUFFER_BYTES.end);
        let mut search = Self {
            source: source.clone(),
            reader: RecordReader::new(source, bytes_max, POLL_TIMEOUT)?,
            is_backward,
            scans: BTreeMap::new(),
            ready: BinaryHeap::new(),
            fetching: BTreeMap::new(),
            stalled_for: Duration::ZERO,
            skipped: source
                .partitions()
                .filter(|partition| !ranges.contains_key(partition))
                .collect(),
            initial_cursor: cursor.clone(),
            ends: Cursor(ranges.iter().map(|(partition, range)| (*partition, range.end)).collect()),
            reached_ms: None,
        };
        let keys: Vec<_> = ranges.keys().map(|partition| source.key(*partition)).collect();
        search.reader.consumer().assign(&keys).await?;
        for (partition, all) in ranges {
            let first = match start {
                StartPosition::Newest => all.end,
                StartPosition::Oldest => all.start,
                StartPosition::Offset(offset) => offset,
                StartPosition::Time(_) => {
                    Some(times[&partition].offset).filter(|offset| *offset >= 0).unwrap_or(all.end)
                }
            };
            let first =
                cursor.0.get(&partition).copied().unwrap_or(first).clamp(all.start, all.end);
            let unread = if is_backward { all.start..first } else { first..all.end };
            search.scans.insert(partition, PartitionScan::new(unread, is_backward, bytes_max));
            // An explicit seek keeps the consumer from looking up a position.
            search.reader.consumer().seek(&source.key(partition), first)?;
            search.reader.consumer().pause(&[source.key(partition)])?;
            search.schedule(partition)?;
        }
        Ok(search)
    }

    /// Returns the first raw record from `start`.
    ///
    /// # Errors
    /// Fails if the record cannot be read.
    pub async fn first(
        source: &Source,
        start: StartPosition,
    ) -> Result<Option<ConsumerRecord>, Error> {
        Self::open(source, start, &Cursor::default()).await?.next_record().await
    }

    /// Returns the raw record at `offset`. `source` must select a single partition.
    ///
    /// # Errors
    /// Returns [`Error::Unreadable`] if the record is too large or corrupt, or a broker's error.
    pub async fn at(source: &Source, offset: i64) -> Result<Option<ConsumerRecord>, Error> {
        let mut search =
            Self::open(source, StartPosition::Offset(offset), &Cursor::default()).await?;
        let first = search.next_record().await?;
        match search.reader.first_skipped.take() {
            Some(error @ Error::Unreadable { offset: skipped, .. }) if skipped == offset => {
                Err(error)
            }
            _ => Ok(first.filter(|record| record.offset == offset)),
        }
    }

    /// Reads until `count_max` records have matched or roughly `max_wait` has elapsed.
    ///
    /// # Errors
    /// Fails if a broker rejects a request, or the filter cannot test a record.
    pub async fn step(
        &mut self,
        selector: &mut Selector,
        count_max: usize,
        max_wait: Duration,
    ) -> Result<Vec<Record>, Error> {
        let started_at = Instant::now();
        let mut records = Vec::new();
        let mut bytes = 0;
        while records.len() < count_max
            && bytes < STEP_BYTES_MAX
            && !self.is_done()
            && started_at.elapsed() < max_wait
        {
            if let Some(consumed) = self.take().await?
                && let Some(record) = selector.select(&consumed).await?
            {
                bytes += record.size();
                records.push(record);
            }
        }
        Ok(records)
    }

    /// Returns the next raw record. Returns `None` at the end, and also after briefly polling the
    /// brokers.
    ///
    /// # Errors
    /// Fails if a broker rejects a request, or if the topic was deleted.
    pub async fn take(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        if !self.fetching.is_empty() {
            self.read().await?;
            return Ok(None);
        }
        let Some((_, partition)) = self.ready.pop() else { return Ok(None) };
        if let Some(offset) = self.scans.get_mut(&partition).and_then(PartitionScan::reload) {
            self.read_from(partition, offset)?;
            return Ok(None);
        }
        let record = self.scans.get_mut(&partition).and_then(PartitionScan::take);
        self.reached_ms = record.as_ref().map(|record| record.timestamp);
        self.schedule(partition)?;
        Ok(record)
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.ready.is_empty() && self.fetching.is_empty()
    }

    /// Returns the position from which a later search can resume.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        let known = self.source.partitions().filter_map(|partition| {
            let offset = self.scans.get(&partition).map(PartitionScan::cursor);
            Some((partition, offset.or(self.initial_cursor.0.get(&partition).copied())?))
        });
        Cursor(known.collect())
    }

    /// Returns the end offsets that bound this search.
    #[must_use]
    pub fn ends(&self) -> &Cursor {
        &self.ends
    }

    /// Returns the number of remaining offsets. With compaction or transactions, this exceeds the
    /// number of records.
    #[must_use]
    pub fn offsets_left(&self) -> i64 {
        self.scans.values().map(|scan| scan.remaining().end - scan.remaining().start).sum()
    }

    /// Returns the timestamp of the last record read.
    #[must_use]
    pub fn reached_ms(&self) -> Option<i64> {
        self.reached_ms
    }

    /// Returns warnings about records that could not be read.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        let partitions: Vec<_> = self.skipped.iter().map(i32::to_string).collect();
        let skipped = (!partitions.is_empty()).then(|| {
            format!("Skipped partitions whose leader did not respond: {}.", partitions.join(", "))
        });
        skipped.into_iter().chain(self.reader.unreadable.clone()).collect()
    }

    /// Waits for the next record. Returns `None` at the end.
    async fn next_record(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        loop {
            match self.take().await? {
                Some(record) => return Ok(Some(record)),
                None if !self.is_done() => {}
                None if self.skipped.is_empty() => return Ok(None),
                None => return Err(ErrorCode::LeaderNotAvailable.into()),
            }
        }
    }

    /// Adds a lane to `ready` or `fetching`, unless it is exhausted.
    fn schedule(&mut self, partition: i32) -> Result<(), Error> {
        let Some(scan) = self.scans.get_mut(&partition) else { return Ok(()) };
        if let Some(offset) = scan.open_window() {
            self.read_from(partition, offset)?;
        } else if let Some(timestamp) = scan.next_timestamp() {
            self.ready.push((if self.is_backward { timestamp } else { !timestamp }, partition));
        }
        Ok(())
    }

    /// Starts fetching a lane's window.
    fn read_from(&mut self, partition: i32, offset: i64) -> Result<(), Error> {
        let key = self.source.key(partition);
        self.reader.consumer().seek(&key, offset)?;
        self.reader.consumer().resume(&[key])?;
        self.fetching.insert(partition, offset);
        Ok(())
    }

    /// Polls once for the awaited lanes.
    async fn read(&mut self) -> Result<(), Error> {
        let started_at = Instant::now();
        let mut buffered_bytes: usize =
            self.scans.values().map(PartitionScan::buffered_bytes).sum();
        let records = self.reader.poll(POLL_TIMEOUT).await?;
        self.stalled_for += started_at.elapsed();
        self.check_topic()?;
        for record in records {
            if let Some(scan) = self.scans.get_mut(&record.partition) {
                buffered_bytes -= scan.buffered_bytes();
                scan.add(record, BUFFER_BYTES_MAX.saturating_sub(buffered_bytes));
                buffered_bytes += scan.buffered_bytes();
            }
        }
        for (partition, before) in self.fetching.clone() {
            let key = self.source.key(partition);
            // There is no position while the consumer looks up the new start of a truncated log.
            let position = self.reader.consumer().position(&key).now_or_never().transpose()?;
            let Some(position) = position.filter(|position| *position != before) else { continue };
            self.stalled_for = Duration::ZERO;
            self.fetching.insert(partition, position);
            if self.scans.get_mut(&partition).is_some_and(|scan| scan.advance_to(position)) {
                self.release(partition)?;
                self.schedule(partition)?;
            }
        }
        if self.stalled_for > STALL_MAX {
            for partition in self.fetching.clone().into_keys() {
                self.release(partition)?;
                self.skipped.insert(partition);
            }
        }
        Ok(())
    }

    /// Fails if the topic was deleted, because its offsets do not apply to a topic of the same name.
    fn check_topic(&mut self) -> Result<(), Error> {
        let image = self.reader.consumer().cluster().metadata();
        let name = &self.source.topic.name;
        let is_deleted = match image.topic(name) {
            Some(topic) => topic.topic_id != self.source.topic.topic_id,
            // A broker may not know a new topic yet.
            None => {
                self.stalled_for > STALL_MAX
                    && image.refused.get(name) == Some(&ErrorCode::UnknownTopicOrPartition)
            }
        };
        if is_deleted {
            let message = Some(format!("The topic {name} was deleted while it was read."));
            return Err(ApiError { code: ErrorCode::UnknownTopicOrPartition, message }.into());
        }
        Ok(())
    }

    /// Stops reading a partition. The seek drops what the consumer has fetched beyond the window.
    fn release(&mut self, partition: i32) -> Result<(), Error> {
        let key = self.source.key(partition);
        let position = self.fetching.remove(&partition);
        self.reader.consumer().seek(&key, position.unwrap_or_default())?;
        self.reader.consumer().pause(&[key])
    }
}
