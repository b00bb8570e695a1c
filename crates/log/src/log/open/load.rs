//! Opens and recovers a log whose files have been listed.
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Weak};

use ottla_world::Disk;

use super::files::{create_rebuild_marker, rebuild_marker_path};
use super::recover::{Recovery, SegmentBounds};
use super::{OpenLogOptions, RecoveryProgress, UnopenedLog};
use crate::epochs::LeaderEpochs;
use crate::error::{Error, Result};
use crate::log::TablePosition;
use crate::log::durability::{UnsyncedChanges, create_recovery_marker};
use crate::log::recent::RecentBatches;
use crate::log::status::LogStatus;
use crate::log::tiering::RemoteState;
use crate::log::{Log, replay};
use crate::names::FileKind;
use crate::producers::Producers;
use crate::segment::Segment;

/// The parts of a log that must be scanned.
struct RecoveryScope<'a> {
    /// Base offset of the first segment that may be torn.
    torn_from: i64,
    /// End offset of the records known to be on disk, according to the checkpoint.
    recovery_point: i64,
    /// True if the log was closed cleanly, so that all of its records are on disk.
    is_clean: bool,
    /// The leader epoch checkpoint is complete below this offset.
    epochs_known_to: i64,
    /// A log that ends below this offset has lost synced records.
    required_end: i64,
    /// Segments that begin below this offset have been compacted.
    cleaned_to: i64,
    /// Segments that lack an index.
    unindexed: BTreeSet<i64>,
    /// True if a failed sync may have left records in the page cache only.
    sync_may_have_failed: bool,
    progress: &'a RecoveryProgress,
}

impl UnopenedLog {
    /// Opens the log like [`Log::open`], recovering it unless it was closed cleanly.
    ///
    /// # Errors
    /// Returns [`Error::Stopped`] if recovery was canceled through `progress`. The next startup
    /// resumes it. Returns [`Error::Corrupt`], without changing a segment, if records below the
    /// recovery point are damaged or missing.
    pub fn open(mut self, progress: &RecoveryProgress) -> Result<Log> {
        let _restore = crate::page_cache::suspend_attempt();
        let required_end = if self.is_salvage_requested {
            self.salvage(progress)?;
            0
        } else {
            self.required_end()
        };
        let remaining = self.segments_to_recover();
        let torn_from = self.torn_from();
        let UnopenedLog {
            options,
            partition,
            location,
            is_new,
            segments,
            unindexed,
            unsynced_segments,
            snapshots,
            recovery_marker,
            is_salvage_requested: _,
        } = self;
        let disk = Arc::clone(&location.disk);
        let directory = options.directory.clone();
        let (epochs, epochs_are_lost) = open_epochs(&disk, &directory, &segments)?;
        let expiration_ms = options.config.producer_id_expiration_ms;
        let mut log = Log {
            name: partition.to_string().into(),
            producers: Producers::open(Arc::clone(&disk), &directory, expiration_ms, snapshots),
            disk,
            directory,
            location,
            partition,
            topic_id: None,
            config: Arc::clone(&options.config),
            segments,
            epochs,
            log_start: options.log_start_offset.max(0),
            remote: RemoteState::default(),
            table_position: TablePosition::default(),
            high_watermark: 0,
            published: None,
            log_end: 0,
            records_end: 0,
            recovery_point: options.recovery_point.max(0),
            last_flush_ms: options.now_ms,
            // A killed process may have left unsynced directory entries. For a new log, creating
            // the first segment sets `names`.
            unsynced: UnsyncedChanges {
                directory: is_new || !options.clean,
                names: !options.clean,
                ..UnsyncedChanges::default()
            },
            truncations: 0,
            compactions: 0,
            cleaned_to: options.cleaned_to.max(0),
            cleaner_checkpoint: None,
            compaction_lease: Weak::new(),
            swap: None,
            is_retention_deferred: false,
            recent: RecentBatches::default(),
            retired: Vec::new(),
            unsynced_deletion: None,
            discarded: BTreeSet::new(),
            is_directory_durable: options.clean,
            has_prefix_guarantee: false,
            roll_sync: None,
            roll_sync_speed: Arc::clone(&options.roll_sync_speed),
            unsynced_segments,
            wal_state: None,
            has_remote_copy: false,
            inventory: None,
            recovery_marker,
            pending_metadata_rewrite: None,
            unsynced_rollback: None,
            status: LogStatus::Online,
        };
        log.set_producer_reset_offset(options.producer_reset_offset);
        progress.set_remaining(remaining);
        let synced_to = if options.clean { i64::MAX } else { log.recovery_point };
        let scope = RecoveryScope {
            torn_from,
            recovery_point: log.recovery_point,
            is_clean: options.clean,
            epochs_known_to: if epochs_are_lost { 0 } else { synced_to },
            required_end,
            cleaned_to: options.cleaned_to,
            unindexed,
            sync_may_have_failed: log.recovery_marker.is_set() && !options.clean,
            progress,
        };
        let loaded = log.load(&options, epochs_are_lost, &scope);
        progress.set_remaining(0);
        loaded.map(|()| log)
    }
}

impl Log {
    fn load(
        &mut self,
        options: &OpenLogOptions,
        epochs_are_lost: bool,
        scope: &RecoveryScope<'_>,
    ) -> Result<()> {
        self.read_topic_id(options.clean)?;
        if scope.sync_may_have_failed {
            tracing::warn!(
                partition = %self.name, recovery_point = self.recovery_point,
                "a sync may have failed: rewriting the records after the recovery point"
            );
            self.mark_metadata_for_rewrite();
            let written = self.rewrite_metadata_files();
            self.tolerate_full_disk(written)?;
        }
        let base_offsets: BTreeSet<i64> = self.segments.keys().copied().collect();
        self.producers.remove_stray_snapshots(&base_offsets)?;
        if !options.clean {
            // A snapshot may have survived a crash that lost its records, which were then replaced
            // by others.
            self.producers.remove_snapshots_after(scope.torn_from)?;
        }
        if epochs_are_lost {
            // The recovery scan reads the epochs of the remaining segments.
            for segment in self.segments.range(..scope.torn_from).map(|(_, segment)| segment) {
                Recovery::read_epochs(&mut self.epochs, segment)?;
            }
        }
        let synced_to = if options.clean { i64::MAX } else { self.recovery_point };
        self.producers.set_synced_to(synced_to);
        self.rebuild_indexes(scope)?;
        self.check_empty_segments(scope)?;
        let was_truncated = self.recover_segments(scope, options.now_ms)?;
        self.check_synced_end(scope)?;
        // The file is written only now, so that a crash cannot leave it incomplete.
        self.epochs.write_pending_unless_full()?;
        self.init_offsets(options)?;
        if self.log_end < scope.recovery_point {
            // Otherwise, the next crash would leave torn records below the checkpointed offset.
            let lowered = self.recovery_marker.set_for_truncation(self.log_end);
            self.tolerate_full_disk(lowered)?;
        }
        self.reload_producers(options.now_ms)?;
        self.producers.set_synced_to(self.recovery_point);
        if !options.clean {
            let taken = self.producers.take_snapshot();
            self.tolerate_full_disk(taken)?;
        }
        if was_truncated
            || scope.sync_may_have_failed
            || self.recovery_marker.full_truncation_offset().is_some()
        {
            // Otherwise, another crash could bring back the truncated records in place of newer
            // records.
            let flushed = self.sync_everything();
            if let Some(flushed) = self.tolerate_full_disk(flushed)? {
                self.recovery_point = flushed.offset;
                self.recovery_marker.finish_full_truncation()?;
            }
        }
        self.unmark_synced_segments(self.recovery_point)?;
        // This recovery point may be checkpointed before the first flush.
        self.recovery_marker.on_checkpointable(self.recovery_point());
        // On a full disk nothing was synced, so the marker must stay.
        if !self.is_disk_full() && (was_truncated || scope.sync_may_have_failed || options.clean) {
            let recovery_point = self.recovery_point();
            let settled = self.recovery_marker.on_synced(recovery_point);
            self.tolerate_full_disk(settled)?;
        }
        let config = Arc::clone(&self.config);
        self.active_mut().unseal(&config)
    }

    /// Recovers an open log after a failed sync: rereads and rewrites all records after the recovery point, and rebuilds
    /// their indexes.
    ///
    /// # Errors
    /// Returns [`Error::Corrupt`] if a segment is missing records because the page cache dropped
    /// them.
    pub(in crate::log) fn recover_unsynced(&mut self, now_ms: i64) -> Result<()> {
        self.mark_metadata_for_rewrite();
        self.rewrite_metadata_files()?;
        let floor = self
            .segments
            .range(..self.recovery_point().max(1))
            .next_back()
            .or_else(|| self.segments.first_key_value());
        let torn_from = *floor.expect("a log has at least one segment").0;
        let sizes = |log: &Log| -> Vec<u64> {
            log.segments.range(torn_from..).map(|(_, segment)| segment.bytes()).collect()
        };
        let before = sizes(self);
        self.producers.remove_snapshots_after(torn_from)?;
        self.producers.set_synced_to(self.recovery_point);
        let progress = RecoveryProgress::default();
        let scope = RecoveryScope {
            torn_from,
            recovery_point: self.recovery_point(),
            is_clean: false,
            epochs_known_to: self.recovery_point(),
            required_end: 0,
            cleaned_to: i64::MAX,
            unindexed: BTreeSet::new(),
            sync_may_have_failed: true,
            progress: &progress,
        };
        if self.recover_segments(&scope, now_ms)? || sizes(self) != before {
            let detail = "records were lost when a sync failed on the full disk";
            return Err(Error::corrupt(&self.directory, detail));
        }
        self.recent.clear();
        self.reload_producers(now_ms)?;
        self.producers.release_before(self.high_watermark);
        let config = Arc::clone(&self.config);
        self.active_mut().unseal(&config)
    }

    /// Rebuilds the unusable indexes of the segments that cannot be torn.
    fn rebuild_indexes(&mut self, scope: &RecoveryScope<'_>) -> Result<()> {
        let mut unusable: BTreeSet<i64> =
            scope.unindexed.range(..scope.torn_from).copied().collect();
        // The indexes of older segments are checked lazily.
        if let Some((base_offset, newest)) = self.segments.last_key_value()
            && *base_offset < scope.torn_from
            && !unusable.contains(base_offset)
            && !newest.indexes_are_plausible()?
        {
            unusable.insert(*base_offset);
        }
        // The log's own producer state is not used, because rewinding it deletes later snapshots.
        let mut producers = self.producers.empty_at(-1);
        for base_offset in unusable {
            self.check_not_stopped(scope)?;
            self.bounds(base_offset, scope).verify(&self.segments[&base_offset])?;
            if producers.end_offset() != base_offset {
                producers = self.producers.newest_snapshot_up_to(base_offset)?;
                replay_up_to(&self.segments, &mut producers, base_offset)?;
            }
            let marked = create_rebuild_marker(&self.location, base_offset);
            self.tolerate_full_disk(marked)?;
            self.scan_segment(base_offset, Some(&mut producers), scope)?;
            if scope.sync_may_have_failed {
                self.rewrite(base_offset)?;
            }
            self.sync_segment(base_offset)?;
            self.sync_directory_entries()?;
            self.remove_file(&rebuild_marker_path(&self.directory, base_offset))?;
            if let Some(next_base) = self.bounds(base_offset, scope).next_base {
                producers.set_end_offset(next_base);
                self.segments[&base_offset].release();
            }
            scope.progress.on_segment_recovered();
        }
        Ok(())
    }

    /// Fails if a synced segment has lost all of its records. Finding a partial loss takes a read of
    /// every segment, so that is left to the readers.
    fn check_empty_segments(&self, scope: &RecoveryScope<'_>) -> Result<()> {
        for (segment, next_base) in self.closed_segments_below(scope.torn_from) {
            if segment.bytes() == 0 && next_base > self.log_start {
                segment.check_complete(next_base)?;
                segment.release();
            }
        }
        Ok(())
    }

    /// Scans the segments that may be torn. Returns true if the log was truncated.
    fn recover_segments(&mut self, scope: &RecoveryScope<'_>, now_ms: i64) -> Result<bool> {
        let base_offsets: Vec<i64> =
            self.segments.range(scope.torn_from..).map(|(base_offset, _)| *base_offset).collect();
        for base_offset in base_offsets {
            self.check_not_stopped(scope)?;
            let cut = self.recover_segment(base_offset, scope, now_ms)?;
            if scope.sync_may_have_failed {
                self.rewrite(base_offset)?;
            }
            if scope.unindexed.contains(&base_offset) {
                self.remove_file(&rebuild_marker_path(&self.directory, base_offset))?;
            }
            scope.progress.on_segment_recovered();
            if base_offset != self.active().base_offset() {
                self.segments[&base_offset].release();
            }
            if self.is_broken_after(base_offset, cut, scope)? {
                self.drop_segments_after(base_offset)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn check_not_stopped(&self, scope: &RecoveryScope<'_>) -> Result<()> {
        if scope.progress.is_stopped() {
            return Err(Error::Stopped { path: self.directory.clone() });
        }
        Ok(())
    }

    fn bounds(&self, base_offset: i64, scope: &RecoveryScope<'_>) -> SegmentBounds {
        let next_base = self.segments.range(base_offset + 1..).next().map(|(next, _)| *next);
        SegmentBounds { recovery_point: scope.recovery_point, is_clean: scope.is_clean, next_base }
    }

    fn recover_segment(
        &mut self,
        base_offset: i64,
        scope: &RecoveryScope<'_>,
        now_ms: i64,
    ) -> Result<u64> {
        if self.producers.end_offset() != base_offset {
            self.producers.reload(self.producer_history_start(), base_offset, now_ms)?;
            replay_up_to(&self.segments, &mut self.producers, base_offset)?;
        }
        let cut = self.scan_segment(base_offset, None, scope)?;
        // The snapshot preserves producers whose batches are all below the log start offset.
        self.producers.set_end_offset(self.segments[&base_offset].next_offset()?);
        let taken = self.producers.take_snapshot();
        self.tolerate_full_disk(taken)?;
        Ok(cut)
    }

    /// Scans and seals a segment, and returns the number of bytes truncated. Its batches are applied
    /// to `producers`, or else to the log's producer state.
    fn scan_segment(
        &mut self,
        base_offset: i64,
        producers: Option<&mut Producers>,
        scope: &RecoveryScope<'_>,
    ) -> Result<u64> {
        tracing::debug!(partition = %self.name, base_offset, "recovering segment");
        let bounds = self.bounds(base_offset, scope);
        let segment = self
            .segments
            .get_mut(&base_offset)
            .expect("the base offset came from this segment map");
        let mut recovery = Recovery {
            epochs: &mut self.epochs,
            producers: producers.unwrap_or(&mut self.producers),
            config: &self.config,
            recovery_marker: &mut self.recovery_marker,
            bounds,
            epochs_known_to: scope.epochs_known_to,
        };
        // A scan adds no records, so it must not postpone the segment's expiration.
        let keeps_time = self.config.append_hold_ms.is_some();
        let modified_ms = keeps_time.then(|| segment.modified_ms().ok()).flatten();
        let cut = recovery.run(segment)?;
        let sealed = segment.seal();
        if let Some(modified_ms) = modified_ms {
            segment.set_modified_ms(modified_ms);
        }
        self.tolerate_full_disk(sealed)?;
        self.unsynced.names = true;
        Ok(cut)
    }

    /// Syncs a segment below the recovery point, which a flush would skip.
    fn sync_segment(&mut self, base_offset: i64) -> Result<()> {
        let segment = self
            .segments
            .get_mut(&base_offset)
            .expect("the base offset came from this segment map");
        let was_set = self.recovery_marker.is_set();
        let in_progress = self.recovery_marker.set_for_sync();
        let mut synced = Ok(());
        for file in segment.files_to_sync(true)? {
            synced = synced.and(file.handle()?.sync_data().map_err(file.name().io_error("sync")));
        }
        drop(in_progress);
        if synced.is_err() {
            create_recovery_marker(self.disk.as_ref(), &self.directory);
        } else if !was_set {
            self.recovery_marker.on_synced(self.recovery_point)?;
        }
        synced
    }

    fn rewrite(&mut self, base_offset: i64) -> Result<()> {
        let segment = self
            .segments
            .get_mut(&base_offset)
            .expect("the base offset came from this segment map");
        segment.rewrite()
    }

    /// Returns true if a crash lost the tail of this segment while the next segment survived.
    /// Compaction also leaves such gaps, even in topics that are no longer compacted. If there is
    /// no gap, only an incomplete batch was truncated.
    fn is_broken_after(
        &self,
        base_offset: i64,
        cut: u64,
        scope: &RecoveryScope<'_>,
    ) -> Result<bool> {
        let bounds = self.bounds(base_offset, scope);
        let Some(next_base) = bounds.next_base else { return Ok(cut > 0) };
        if bounds.synced_next_base().is_some() {
            return Ok(false);
        }
        let is_compacted = base_offset < scope.cleaned_to
            || self.config.cleanup_policy.compact && !self.unsynced_segments.contains(&base_offset);
        let end = self.segments[&base_offset].next_offset()?;
        let is_broken = next_base != end && (cut > 0 || !is_compacted);
        if is_broken && end < scope.required_end {
            return Err(self.missing_records(end, scope));
        }
        Ok(is_broken)
    }

    /// Fails if the last synced records are missing, so that their offsets are not assigned again.
    fn check_synced_end(&self, scope: &RecoveryScope<'_>) -> Result<()> {
        let required_end = scope.required_end;
        let newest = self.segments.values().next_back();
        if newest.map_or(0, |newest| newest.base_offset()) >= required_end {
            return Ok(());
        }
        let Some(newest) = newest else { return Err(self.missing_records(self.log_start, scope)) };
        let end = newest.next_offset()?;
        if end < required_end {
            return Err(self.missing_records(end, scope));
        }
        // No batch follows the last one to contradict a base offset that is too high.
        let is_compacted = self.config.cleanup_policy.compact || scope.cleaned_to > 0;
        if end > required_end
            && required_end == scope.recovery_point
            && !is_compacted
            && newest.last_batch_skips(required_end - 1)?
        {
            return Err(self.missing_records(required_end - 1, scope));
        }
        Ok(())
    }

    fn missing_records(&self, offset: i64, scope: &RecoveryScope<'_>) -> Error {
        let base_offset =
            self.segments.range(..=offset).next_back().map_or(offset, |(base, _)| *base);
        let detail = format!(
            "the records from offset {offset} to the recovery point {} are missing",
            scope.recovery_point
        );
        Error::corrupt(&FileKind::Records.path(&self.directory, base_offset), detail)
    }

    /// Removes the segments that follow a torn segment, because their records come after the lost
    /// records.
    fn drop_segments_after(&mut self, base_offset: i64) -> Result<()> {
        let end = self.segments[&base_offset].next_offset()?;
        self.recovery_marker.set_for_truncation(self.recovery_point.min(end))?;
        let later: Vec<i64> =
            self.segments.range(base_offset + 1..).map(|(base, _)| *base).collect();
        for base_offset in later.into_iter().rev() {
            tracing::warn!(partition = %self.name, base_offset, "segment removed: records before it are missing after a crash");
            self.remove_segment_now(base_offset)?;
        }
        Ok(())
    }

    fn init_offsets(&mut self, options: &OpenLogOptions) -> Result<()> {
        if let Some(segment) = self.segments.values().next_back() {
            self.log_end = segment.next_offset()?;
            self.records_end = self.log_end;
        }
        let mut checkpointed_start = options.log_start_offset;
        // A clean shutdown writes both checkpoints, and the records confirm only one of them.
        if options.clean
            && self.log_end > 0
            && self.log_end == options.recovery_point
            && checkpointed_start > self.log_end
        {
            tracing::warn!(partition = %self.name, log_start = checkpointed_start, "checkpointed log start offset ignored: it is beyond the end of the log");
            checkpointed_start = 0;
            self.log_start = 0;
        }
        if let Some(first) = self.segments.keys().next() {
            self.log_start = self.log_start.max(*first);
        }
        if self.segments.is_empty() {
            self.add_segment(self.log_start, options.now_ms)?;
            self.log_end = self.log_start;
            self.records_end = self.log_start;
        } else if self.log_end < self.log_start {
            let log_start = self.log_start;
            let log_end = self.log_end;
            tracing::warn!(partition = %self.name, log_start, log_end, "the log end offset is below the log start offset; truncating the whole log");
            self.truncate_fully_at(log_start, options.now_ms)?;
        }
        self.recovery_point = if options.clean {
            // A cleanly closed log is fully flushed.
            self.log_end
        } else {
            self.recovery_point.clamp(0, self.log_end)
        };
        if self.cleaned_to > self.active().base_offset() {
            // The offset describes records that this log no longer has.
            self.cleaned_to = 0;
        }
        self.high_watermark = self.log_start;
        self.epochs.truncate_from_end(self.log_end)?;
        self.restore_early_epochs()?;
        self.find_remote_start(checkpointed_start);
        self.epochs.truncate_from_start(self.retained_start_offset())
    }
}

/// Advances `producers` to the segment at `base_offset`.
fn replay_up_to(
    segments: &BTreeMap<i64, Box<Segment>>,
    producers: &mut Producers,
    base_offset: i64,
) -> Result<()> {
    let floor = segments.range(..=producers.end_offset()).next_back();
    let from = floor.map_or(i64::MIN, |(floor, _)| *floor);
    for (_, segment) in segments.range(from..base_offset) {
        replay::replay(producers, segment, base_offset)?;
    }
    producers.set_end_offset(base_offset);
    Ok(())
}

/// Reads the leader epochs. The flag is true when the file was lost, as in a crash right after it was written.
fn open_epochs(
    disk: &Arc<dyn Disk>,
    directory: &Path,
    segments: &BTreeMap<i64, Box<Segment>>,
) -> Result<(LeaderEpochs, bool)> {
    let has_records = segments.values().any(|segment| segment.bytes() > 0);
    match LeaderEpochs::open(Arc::clone(disk), directory) {
        Ok(epochs) if epochs.latest().is_none() => Ok((epochs, has_records)),
        Ok(mut epochs) => {
            let earliest = epochs.earliest();
            let first_base = segments.keys().next();
            let is_before =
                earliest.zip(first_base).is_some_and(|(at, base)| at.start_offset < *base);
            epochs.set_irreplaceable(is_before);
            Ok((epochs, false))
        }
        Err(error @ Error::Corrupt { .. }) => {
            tracing::warn!(%error, "rebuilding the leader epochs from the records");
            Ok((LeaderEpochs::empty(Arc::clone(disk), directory), has_records))
        }
        Err(error) => Err(error),
    }
}
