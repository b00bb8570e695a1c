//! A compaction run, which rewrites segments into fewer, smaller segments.
use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::records::{BatchHeader, BatchView};
use ottla_world::{DescriptorCache, Disk, worker};

use super::filter::{Filter, FilterOutcome};
use super::limits::Unthrottled;
use super::offset_map::OffsetMap;
use super::swap::remove_uncommitted;
use super::transactions::CleanedTransactions;
use super::{CleanerMemory, Clearance, IoThrottle};
use crate::append::transaction_marker;
use crate::config::LogConfig;
use crate::epochs::{EPOCHS_FILE, EpochStart, contradicting_epoch};
use crate::error::{Error, Result};
use crate::names::CLEANED_SUFFIX;
use crate::producers::LastBatch;
use crate::segment::{
    AbortedRange, AppendedBatch, LazyFile, LocatedBatch, Scan, Segment, SegmentLocation,
};
use crate::{LogLock, LogSteps};

/// A closed segment that is an input to compaction.
#[derive(Debug)]
pub(crate) struct SourceSegment {
    pub(crate) base_offset: i64,
    /// Base offset of the next segment.
    pub(crate) next_base: i64,
    pub(crate) records: LazyFile,
    pub(crate) bytes: u64,
    /// Zero until the run has loaded the indexes.
    pub(crate) index_bytes: u64,
}

/// A planned compaction, created by [`crate::Log::plan_compaction`].
#[derive(Debug)]
pub struct Compaction {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) directory: PathBuf,
    pub(crate) descriptors: Arc<DescriptorCache>,
    pub(crate) config: Arc<LogConfig>,
    /// Closed segments, beginning with the first segment of the log.
    pub(crate) sources: Vec<SourceSegment>,
    /// First dirty offset. Everything below it is already compacted.
    pub(crate) first_dirty: i64,
    pub(crate) high_watermark: i64,
    pub(crate) clearance: Clearance,
    /// Empty until the run has loaded the indexes.
    pub(crate) aborted: Vec<AbortedRange>,
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) last_batches: HashMap<i64, LastBatch>,
    /// Keeps retention away from the sources. The log holds the only weak reference, and drops it
    /// to revoke the plan.
    pub(crate) lease: Arc<()>,
}

/// A producer's last batch that is certain to survive a crash or truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastSafeBatch {
    epoch: ProducerEpoch,
    pub(super) last_offset: i64,
}

/// Statistics for a compaction run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CleanerStats {
    /// Size of the segments that were rewritten, in bytes.
    pub bytes_read: u64,
    /// Size of the records that replace them, in bytes.
    pub bytes_written: u64,
    /// Fraction of the offset map that was used, between 0 and 1.
    pub map_utilization: f64,
    /// The offset up to which the log is now compacted.
    pub cleaned_to: i64,
    /// The offset that the [`Clearance`] must reach before the expired tombstones and markers that
    /// remain can be removed.
    pub held_to: Option<i64>,
}

/// The throttle and read size.
struct IoBudget<'a, Throttle> {
    throttle: &'a Throttle,
    chunk_bytes: usize,
}

impl Compaction {
    /// Returns the offsets that this plan compacts for the first time.
    pub fn dirty_range(&self) -> Range<i64> {
        self.first_dirty..self.sources.last().map_or(0, |last| last.next_base)
    }

    /// Keeps the tombstones and markers that other replicas still need.
    pub fn restrict_to(&mut self, clearance: Clearance) {
        self.clearance =
            Clearance { offset: clearance.offset.min(self.clearance.offset), ..clearance };
    }

    /// Returns true if the log no longer accepts the result of this plan.
    fn is_revoked(&self) -> bool {
        Arc::weak_count(&self.lease) == 0
    }

    /// Like [`Compaction::run_throttled`], but runs to completion at full speed.
    pub fn run(
        self,
        log: &mut impl LogLock,
        memory: &CleanerMemory,
        now_ms: i64,
    ) -> Result<CleanerStats> {
        worker::block_on(self.run_throttled(log, memory, now_ms, &Unthrottled))
    }

    /// Compacts the log, one group of segments at a time and oldest first.
    ///
    /// # Errors
    /// Returns [`Error::Stopped`] if `throttle` aborts the run or the log revokes the plan. After any
    /// error, the groups that were completed stay compacted, but count as dirty.
    pub async fn run_throttled(
        mut self,
        log: &mut impl LogLock,
        memory: &CleanerMemory,
        now_ms: i64,
        throttle: &impl IoThrottle,
    ) -> Result<CleanerStats> {
        let error = match self.compact(log, memory, now_ms, throttle).await {
            Ok(stats) => return Ok(stats),
            // The sources may have been truncated or deleted while they were read.
            Err(error) if self.is_revoked() && !error.is_disk_failure() => self.stopped(),
            Err(error) => error,
        };
        // A log that cannot roll back its swap reports that itself, and goes offline.
        let _ = LogSteps::new(log).revoke_compaction();
        if let Err(error) = remove_uncommitted(self.disk.as_ref(), &self.directory) {
            tracing::warn!(%error, "cannot remove the files of a failed compaction; the next compaction or \
                 startup will remove them");
        }
        Err(error)
    }

    async fn compact(
        &mut self,
        log: &mut impl LogLock,
        memory: &CleanerMemory,
        now_ms: i64,
        throttle: &impl IoThrottle,
    ) -> Result<CleanerStats> {
        self.load_indexes(log)?;
        remove_uncommitted(self.disk.as_ref(), &self.directory)?;
        let dirty = self.dirty_range();
        let records_max = usize::try_from((dirty.end - dirty.start).max(0)).unwrap_or(usize::MAX);
        let mut map = OffsetMap::new(memory, records_max);
        let budget = &IoBudget { throttle, chunk_bytes: memory.io_bytes.max(1) };
        let cleaned_to = self.build_offset_map(&mut map, budget).await?;
        let mut stats = CleanerStats {
            map_utilization: map.utilization(),
            cleaned_to,
            ..CleanerStats::default()
        };
        let mut filter = Filter {
            map: &map,
            transactions: CleanedTransactions::new(std::mem::take(&mut self.aborted)),
            last_batches: &self.last_batches,
            last_safe: self.last_safe()?,
            end_offset: cleaned_to,
            high_watermark: self.high_watermark,
            leader_epoch: LeaderEpoch(0),
            record_bytes_max: self.config.record_bytes_max(),
            now_ms,
            delete_retention_ms: self.config.delete_retention_ms,
            clearance: self.clearance,
            held_to: None,
        };
        for group in self.groups(cleaned_to) {
            stats.bytes_read += group.iter().map(|source| source.bytes).sum::<u64>();
            stats.bytes_written += self.rewrite(group, &mut filter, budget, now_ms).await?;
            self.install(log, group, now_ms).await?;
        }
        stats.held_to = filter.held_to;
        self.finish(log, cleaned_to)?;
        Ok(stats)
    }

    /// Reads the index sizes and the aborted transactions, taking the lock once per segment. The
    /// log's segments remember the sizes, which they could not look up during a swap.
    fn load_indexes(&mut self, log: &mut impl LogLock) -> Result<()> {
        for index in 0..self.sources.len() {
            let source = &self.sources[index];
            let index_bytes = self.step(log, |log| log.checked_index_bytes(source))?;
            self.sources[index].index_bytes = index_bytes;
        }
        // A transaction is indexed in the segment of its marker, which may follow the sources.
        let end = self.dirty_range().end;
        let mut from = 0;
        while let Some((base_offset, aborted)) = self.step(log, |log| log.next_aborted(from))? {
            self.aborted.extend(aborted.into_iter().filter(|range| range.first_offset < end));
            from = base_offset + 1;
        }
        Ok(())
    }

    pub(super) fn stopped(&self) -> Error {
        Error::Stopped { path: self.directory.clone() }
    }

    /// Charges `bytes` to the throttle, and fails if the throttle aborts the run.
    async fn throttle_io(
        &self,
        budget: &IoBudget<'_, impl IoThrottle>,
        bytes: usize,
    ) -> Result<()> {
        if budget.throttle.acquire(bytes as u64).await && !self.is_revoked() {
            return Ok(());
        }
        Err(self.stopped())
    }

    /// Finds the last batch in the source segments for each producer whose latest batch could still
    /// be lost.
    fn last_safe(&self) -> Result<HashMap<i64, LastSafeBatch>> {
        let mut last: HashMap<i64, LastSafeBatch> = HashMap::new();
        if self.last_batches.values().all(|last| last.is_safe) {
            return Ok(last);
        }
        for source in &self.sources {
            let mut scan = Scan::headers(&source.records, 0, source.bytes);
            while let Some(LocatedBatch { header, .. }) = scan.next()? {
                let known = self.last_batches.get(&header.producer_id);
                if !header.has_producer_id() || known.is_none_or(|known| known.is_safe) {
                    continue;
                }
                let epoch = ProducerEpoch(header.producer_epoch);
                let before = last.get(&header.producer_id);
                // A marker is used only if its producer epoch has no data batches.
                if !header.is_control() || before.is_none_or(|before| before.epoch != epoch) {
                    let batch = LastSafeBatch { epoch, last_offset: header.last_offset() };
                    last.insert(header.producer_id, batch);
                }
            }
        }
        Ok(last)
    }

    /// Builds the offset map from the dirty section until the map is full. Returns the offset
    /// reached.
    async fn build_offset_map(
        &self,
        map: &mut OffsetMap,
        budget: &IoBudget<'_, impl IoThrottle>,
    ) -> Result<i64> {
        let dirty = || self.sources.iter().filter(|source| source.next_base > self.first_dirty);
        let start = dirty().next().map_or(self.first_dirty, |source| source.base_offset);
        let aborted = self.aborted.iter().filter(|range| range.last_offset >= start);
        let mut transactions = CleanedTransactions::new(aborted.copied().collect());
        let mut end = self.first_dirty;
        for source in dirty() {
            let scan = Scan::batches(&source.records, 0, source.bytes).below(source.next_base);
            let mut scan = scan.with_chunk_size(budget.chunk_bytes);
            while let Some(located) = scan.next()? {
                self.throttle_io(budget, located.header.size()).await?;
                let bytes = scan.borrow(&located)?;
                if !self.add_batch_keys(map, &mut transactions, bytes, source, &located)? {
                    tracing::info!(directory = %self.directory.display(), end, "offset map is full: the rest is left for the next compaction");
                    return Ok(end);
                }
                end = end.max(located.header.next_offset());
            }
            end = end.max(source.next_base);
        }
        Ok(end)
    }

    /// Adds a batch's keys to the offset map. Returns false if the map is full.
    fn add_batch_keys(
        &self,
        map: &mut OffsetMap,
        transactions: &mut CleanedTransactions,
        bytes: &[u8],
        source: &SourceSegment,
        located: &LocatedBatch,
    ) -> Result<bool> {
        let batch =
            BatchView::first(bytes).map_err(|error| corrupt_batch(source, located, error))?;
        // A damaged key would remove another key's records from an earlier group.
        batch.check_crc().map_err(|error| corrupt_batch(source, located, error))?;
        if batch.is_control() {
            let marker = transaction_marker(&batch)
                .map_err(|error| corrupt_batch(source, located, error))?;
            transactions.is_marker_obsolete(&batch, marker);
            return Ok(true);
        }
        if transactions.is_aborted(&batch) || batch.last_offset() < self.first_dirty {
            return Ok(true);
        }
        let failed = |error| Error::batch(&source.records.path(), located.position, error);
        let records = batch.reader().map_err(failed)?;
        let mut records = records.with_record_limit(self.config.record_bytes_max());
        while let Some(record) = records.next_view() {
            let record = record.map_err(failed)?;
            if let Some(key) = record.key
                && record.offset >= self.first_dirty
                && !map.put(key, record.offset)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Groups adjacent segments that fit into one segment, up to the segment that contains `end`.
    fn groups(&self, end: i64) -> impl Iterator<Item = &[SourceSegment]> {
        let mut rest = &self.sources[..];
        std::iter::from_fn(move || {
            let first = rest.first().filter(|first| first.base_offset < end)?;
            let mut count = 1;
            let mut bytes = first.bytes;
            let mut index_bytes = first.index_bytes;
            while let Some(next) = rest.get(count) {
                bytes += next.bytes;
                index_bytes += next.index_bytes;
                let fits = bytes <= u64::try_from(self.config.segment_bytes).unwrap_or(0)
                    && index_bytes <= u64::try_from(self.config.segment_index_bytes).unwrap_or(0)
                    && next.next_base - first.base_offset <= i64::from(i32::MAX)
                    && next.base_offset < end;
                if !fits {
                    break;
                }
                count += 1;
            }
            let (group, later) = rest.split_at(count);
            rest = later;
            Some(group)
        })
    }

    /// Compacts a group of segments into one segment and returns the number of bytes written.
    async fn rewrite(
        &self,
        group: &[SourceSegment],
        filter: &mut Filter<'_>,
        budget: &IoBudget<'_, impl IoThrottle>,
        now_ms: i64,
    ) -> Result<u64> {
        let first = group.first().expect("never empty");
        let last = group.last().expect("never empty");
        let location = Arc::new(SegmentLocation {
            disk: Arc::clone(&self.disk),
            descriptors: Arc::clone(&self.descriptors),
            directory: self.directory.clone(),
            suffix: CLEANED_SUFFIX,
            truncations: 0.into(),
        });
        let config = LogConfig { preallocate: false, ..(*self.config).clone() };
        let mut cleaned = Segment::create(&location, first.base_offset, &config, now_ms)?;
        for source in group {
            self.copy(source, &mut cleaned, filter, budget).await?;
            // An open file would keep its space after the swap.
            source.records.release();
        }
        cleaned.seal()?;
        let modified_ms = last.records.modified_ms()?;
        for file in cleaned.files_to_sync(true)? {
            file.handle()?.sync_all().map_err(file.name().io_error("sync"))?;
        }
        let records = cleaned.records().path();
        self.disk.set_modified(&records, modified_ms).map_err(Error::io("date", &records))?;
        cleaned.release();
        Ok(cleaned.bytes())
    }

    async fn copy(
        &self,
        source: &SourceSegment,
        cleaned: &mut Segment,
        filter: &mut Filter<'_>,
        budget: &IoBudget<'_, impl IoThrottle>,
    ) -> Result<()> {
        let interval = u64::try_from(self.config.index_interval_bytes).unwrap_or(0);
        let scan = Scan::batches(&source.records, 0, source.bytes).below(source.next_base);
        let mut scan = scan.with_chunk_size(budget.chunk_bytes);
        while let Some(located) = scan.next()? {
            self.throttle_io(budget, located.header.size()).await?;
            let bytes = scan.borrow(&located)?;
            let batch =
                BatchView::first(bytes).map_err(|error| corrupt_batch(source, &located, error))?;
            // A rewritten batch gets a new checksum, which would hide the damage.
            batch.check_crc().map_err(|error| corrupt_batch(source, &located, error))?;
            let marker = transaction_marker(&batch)
                .map_err(|error| corrupt_batch(source, &located, error))?;
            let outcome = filter
                .filter_batch(&batch, marker)
                .map_err(|error| Error::batch(&source.records.path(), located.position, error))?;
            if outcome != FilterOutcome::Dropped
                && let Some(listed) = contradicting_epoch(&self.epochs, &located.header)
            {
                let stored = located.header.partition_leader_epoch;
                let detail =
                    format!("its leader epoch is {stored}, but {EPOCHS_FILE} has {listed}");
                return Err(corrupt_batch(source, &located, detail));
            }
            for aborted in filter.transactions.take_retained() {
                cleaned.append_aborted(aborted)?;
            }
            match outcome {
                FilterOutcome::Dropped => {}
                FilterOutcome::Retained => {
                    self.throttle_io(budget, bytes.len()).await?;
                    append(cleaned, batch.header(), bytes, interval)?;
                }
                FilterOutcome::Rewritten(bytes) => {
                    self.throttle_io(budget, bytes.len()).await?;
                    let header = BatchHeader::read(&bytes)
                        .map_err(|error| corrupt_batch(source, &located, error))?;
                    append(cleaned, &header, &bytes, interval)?;
                }
            }
        }
        Ok(())
    }
}

fn append(cleaned: &mut Segment, header: &BatchHeader, bytes: &[u8], interval: u64) -> Result<()> {
    let batch = AppendedBatch {
        last_offset: header.last_offset(),
        max_timestamp: header.max_timestamp,
        bytes: bytes.len() as u64,
    };
    // The segment is written in one pass and then sealed, so the current time does not matter.
    cleaned.append([bytes, &[]], &[batch], interval, 0)
}

fn corrupt_batch(
    source: &SourceSegment,
    located: &LocatedBatch,
    error: impl std::fmt::Display,
) -> Error {
    Error::corrupt(&source.records.path(), format!("batch at {}: {error}", located.position))
}
