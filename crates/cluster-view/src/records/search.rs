//! Searches a topic's existing records, merging partitions by timestamp while preserving the order
//! within each partition.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::admin::OffsetSpec;
use ottla_client::{ConsumerRecord, Error};
use tokio::time::Instant;

use super::lane::Lane;
use super::place::{Cursor, Start};
use super::reader::{Reader, Source};
use super::record::Record;
use super::selector::Selector;

/// Total buffer size across all partitions, and the bounds on each partition's share.
const BUFFER_BYTES_MAX: usize = 16 << 20;
const LANE_BYTES: Range<usize> = 4 << 10..1 << 20;
/// Maximum bytes that one step returns, not counting its last record.
const STEP_BYTES_MAX: usize = 4 << 20;
/// Poll timeout. It is short because transaction markers and aborted records can complete a window
/// without making the poll return.
const POLL: Duration = Duration::from_millis(5);
/// How long to poll without progress before skipping the stalled partitions.
const STALL_MAX: Duration = Duration::from_secs(15);

/// A search that is bounded by the end offsets at the time it was opened.
pub struct Search {
    source: Source,
    reader: Reader,
    is_backward: bool,
    lanes: BTreeMap<i32, Lane>,
    /// Priority and partition of each lane whose next record is buffered.
    ready: BinaryHeap<(i64, i32)>,
    /// Position of each lane that is fetching a window. No record is returned until this map is
    /// empty.
    awaited: BTreeMap<i32, i64>,
    stalled_for: Duration,
    left_out: BTreeSet<i32>,
    /// The cursor that the search resumed from. Its offsets carry over for unavailable partitions.
    begun_at: Cursor,
    ends: Cursor,
    reached_ms: Option<i64>,
}

impl Search {
    /// Opens a search at `start`, or resumes from the `cursor` of an earlier search with the same
    /// `start`.
    ///
    /// # Errors
    /// Fails if the client settings are invalid.
    pub async fn open(source: &Source, start: Start, cursor: &Cursor) -> Result<Self, Error> {
        let mut ranges = source.ranges().await;
        let times = match start {
            Start::Time(time) => source.offsets(OffsetSpec::Timestamp(time)).await,
            _ => BTreeMap::new(),
        };
        ranges.retain(|partition, _| {
            !matches!(start, Start::Time(_)) || times.contains_key(partition)
        });
        let is_backward = start == Start::Newest;
        let bytes_max =
            (BUFFER_BYTES_MAX / ranges.len().max(1)).clamp(LANE_BYTES.start, LANE_BYTES.end);
        let mut search = Self {
            source: source.clone(),
            reader: Reader::new(source, bytes_max, POLL)?,
            is_backward,
            lanes: BTreeMap::new(),
            ready: BinaryHeap::new(),
            awaited: BTreeMap::new(),
            stalled_for: Duration::ZERO,
            left_out: source
                .partitions()
                .filter(|partition| !ranges.contains_key(partition))
                .collect(),
            begun_at: cursor.clone(),
            ends: Cursor(ranges.iter().map(|(partition, range)| (*partition, range.end)).collect()),
            reached_ms: None,
        };
        let keys: Vec<_> = ranges.keys().map(|partition| source.key(*partition)).collect();
        search.reader.consumer().assign(&keys).await?;
        for (partition, all) in ranges {
            let first = match start {
                Start::Newest => all.end,
                Start::Oldest => all.start,
                Start::Offset(offset) => offset,
                Start::Time(_) => {
                    Some(times[&partition].offset).filter(|offset| *offset >= 0).unwrap_or(all.end)
                }
            };
            let first =
                cursor.0.get(&partition).copied().unwrap_or(first).clamp(all.start, all.end);
            let unread = if is_backward { all.start..first } else { first..all.end };
            search.lanes.insert(partition, Lane::new(unread, is_backward, bytes_max));
            // An explicit seek keeps the consumer from looking up a position.
            search.reader.consumer().seek(&source.key(partition), first)?;
            search.reader.consumer().pause(&[source.key(partition)])?;
            search.attend(partition)?;
        }
        Ok(search)
    }

    /// Returns the first raw record from `start`.
    ///
    /// # Errors
    /// Fails if the record cannot be read.
    pub async fn first(source: &Source, start: Start) -> Result<Option<ConsumerRecord>, Error> {
        Self::open(source, start, &Cursor::default()).await?.next_record().await
    }

    /// Returns the raw record at `offset`. `source` must select a single partition.
    ///
    /// # Errors
    /// Returns [`Error::Unreadable`] if the record is too large or corrupt, or a broker's error.
    pub async fn at(source: &Source, offset: i64) -> Result<Option<ConsumerRecord>, Error> {
        let mut search = Self::open(source, Start::Offset(offset), &Cursor::default()).await?;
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
    /// Fails if a broker rejects a request.
    pub async fn step(
        &mut self,
        selector: &mut Selector,
        count_max: usize,
        max_wait: Duration,
    ) -> Result<Vec<Record>, Error> {
        let begun = Instant::now();
        let mut records = Vec::new();
        let mut bytes = 0;
        while records.len() < count_max
            && bytes < STEP_BYTES_MAX
            && !self.is_done()
            && begun.elapsed() < max_wait
        {
            if let Some(consumed) = self.take().await?
                && let Some(record) = selector.select(&consumed).await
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
    /// Fails if a broker rejects a request.
    pub async fn take(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        if !self.awaited.is_empty() {
            self.read().await?;
            return Ok(None);
        }
        let Some((_, partition)) = self.ready.pop() else { return Ok(None) };
        if let Some(offset) = self.lanes.get_mut(&partition).and_then(Lane::reload) {
            self.read_from(partition, offset)?;
            return Ok(None);
        }
        let record = self.lanes.get_mut(&partition).and_then(Lane::take);
        self.reached_ms = record.as_ref().map(|record| record.timestamp);
        self.attend(partition)?;
        Ok(record)
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.ready.is_empty() && self.awaited.is_empty()
    }

    /// Returns the position from which a later search can resume.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        let known = self.source.partitions().filter_map(|partition| {
            let offset = self.lanes.get(&partition).map(Lane::cursor);
            Some((partition, offset.or(self.begun_at.0.get(&partition).copied())?))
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
        self.lanes.values().map(|lane| lane.left().end - lane.left().start).sum()
    }

    /// Returns the timestamp of the last record read.
    #[must_use]
    pub fn reached_ms(&self) -> Option<i64> {
        self.reached_ms
    }

    /// Returns warnings about records that could not be read.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        let partitions: Vec<_> = self.left_out.iter().map(i32::to_string).collect();
        let left_out = (!partitions.is_empty()).then(|| {
            format!("Skipped partitions whose leader did not respond: {}.", partitions.join(", "))
        });
        left_out.into_iter().chain(self.reader.unreadable.clone()).collect()
    }

    /// Waits for the next record. Returns `None` at the end.
    async fn next_record(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        loop {
            match self.take().await? {
                Some(record) => return Ok(Some(record)),
                None if !self.is_done() => {}
                None if self.left_out.is_empty() => return Ok(None),
                None => return Err(ottla_client::ErrorCode::LeaderNotAvailable.into()),
            }
        }
    }

    /// Adds a lane to `ready` or `awaited`, unless it is exhausted.
    fn attend(&mut self, partition: i32) -> Result<(), Error> {
        let Some(lane) = self.lanes.get_mut(&partition) else { return Ok(()) };
        if let Some(offset) = lane.open_window() {
            self.read_from(partition, offset)?;
        } else if let Some(timestamp) = lane.next_timestamp() {
            self.ready.push((if self.is_backward { timestamp } else { !timestamp }, partition));
        }
        Ok(())
    }

    /// Starts fetching a lane's window.
    fn read_from(&mut self, partition: i32, offset: i64) -> Result<(), Error> {
        let key = self.source.key(partition);
        self.reader.consumer().seek(&key, offset)?;
        self.reader.consumer().resume(&[key])?;
        self.awaited.insert(partition, offset);
        Ok(())
    }

    /// Polls once for the awaited lanes.
    async fn read(&mut self) -> Result<(), Error> {
        let begun = Instant::now();
        let mut held_bytes: usize = self.lanes.values().map(Lane::held_bytes).sum();
        for record in self.reader.poll(POLL).await? {
            if let Some(lane) = self.lanes.get_mut(&record.partition) {
                held_bytes -= lane.held_bytes();
                lane.add(record, BUFFER_BYTES_MAX.saturating_sub(held_bytes));
                held_bytes += lane.held_bytes();
            }
        }
        self.stalled_for += begun.elapsed();
        for (partition, before) in self.awaited.clone() {
            let key = self.source.key(partition);
            // There is no position while the consumer looks up the new start of a truncated log.
            let position = self.reader.consumer().position(&key).now_or_never().transpose()?;
            let Some(position) = position.filter(|position| *position != before) else { continue };
            self.stalled_for = Duration::ZERO;
            self.awaited.insert(partition, position);
            if self.lanes.get_mut(&partition).is_some_and(|lane| lane.reach(position)) {
                self.release(partition)?;
                self.attend(partition)?;
            }
        }
        if self.stalled_for > STALL_MAX {
            for partition in self.awaited.clone().into_keys() {
                self.release(partition)?;
                self.left_out.insert(partition);
            }
        }
        Ok(())
    }

    /// Stops reading a partition. The seek drops what the consumer has fetched beyond the window.
    fn release(&mut self, partition: i32) -> Result<(), Error> {
        let key = self.source.key(partition);
        let position = self.awaited.remove(&partition);
        self.reader.consumer().seek(&key, position.unwrap_or_default())?;
        self.reader.consumer().pause(&[key])
    }
}
