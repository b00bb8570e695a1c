//! Rebuilds a log from a snapshot and its journal.
//!
//! After every step, the local log is a prefix of the stored log, so a crash at any point is
//! harmless.
//!
//! Restore and failover both use this procedure. The new leader does not serve or delete any data
//! until the rebuild completes.
use std::ops::Range;
use std::pin::pin;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_ids::LeaderEpoch;
use ottla_log::{Log, LogSteps, RemotePart};
use ottla_tiered::{LockedLog, PartitionId, StepLock};
use ottla_wire::TopicIdPartition;
use ottla_wire::records::crc32c;
use ottla_world::worker::wait_for_disk;
use parking_lot::Mutex;
use tokio::sync::SemaphorePermit;

use crate::batches::from_offset;
use crate::error::{Error, Result};
use crate::keys::piece_key;
use crate::lineage::{Lineage, Repair, RepairContext};
use crate::snapshot::{Manifest, Piece};
use crate::storage::{ATTEMPTS_MAX, LogStore, REQUESTS_MAX, with_locked_log};

pub(crate) const LOST_OBJECT_HINT: &str = "it may hold acknowledged records: put it back, or replace it with an empty object to continue without them";

/// The state of a partition in object storage.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredLog {
    pub cluster_id: String,
    /// Epoch of the leader that wrote the latest snapshot. A leader with a lower epoch cannot
    /// write.
    pub leader_epoch: LeaderEpoch,
    /// Time of the last change, according to that leader's clock.
    pub as_of_ms: i64,
    pub log_start: i64,
    pub log_end: i64,
    /// True when the snapshot claims a journal.
    pub is_claimed: bool,
}

/// The location of batches within an object.
#[derive(Clone, Debug)]
pub(crate) struct BatchLocation {
    pub(crate) key: String,
    pub(crate) position: u64,
    pub(crate) bytes: usize,
    pub(crate) crc: u32,
    pub(crate) offsets: Range<i64>,
    /// The batches, if they were read along with the object's index.
    pub(crate) cached: Option<Bytes>,
    /// The loss that could explain an offset gap before these batches.
    pub(crate) preceding_loss: Option<ObjectLoss>,
}

/// A journal object whose records are gone.
#[derive(Clone, Debug)]
pub(crate) enum ObjectLoss {
    /// The object with this key is missing or corrupt.
    Unresolved(String),
    /// An operator has replaced the object with an empty one.
    Accepted,
}

/// The part of a log that follows its snapshot.
#[derive(Debug, Default)]
pub(crate) struct JournalTail {
    /// The sources in offset order. They may overlap each other and the snapshot.
    pub(crate) sources: Vec<BatchLocation>,
    pub(crate) log_start: i64,
    pub(crate) time_ms: i64,
}

struct OfflineLog<'a>(Mutex<&'a mut Log>);

impl LockedLog for OfflineLog<'_> {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        Some(work(&mut self.0.lock()))
    }
}

impl LogStore {
    /// Returns the leader epoch of the latest snapshot, or `None` unless that snapshot claims a
    /// journal.
    ///
    /// # Errors
    /// Fails if an object storage request fails or the manifest is corrupt.
    pub async fn claimed_epoch(&self, partition: &PartitionId) -> Result<Option<LeaderEpoch>> {
        let stored = self.describe(partition).await?;
        Ok(stored.filter(|stored| stored.is_claimed).map(|stored| stored.leader_epoch))
    }

    /// Describes the latest snapshot, excluding its journal. Returns `None` if there is no
    /// snapshot.
    ///
    /// # Errors
    /// The same as for [`LogStore::claimed_epoch`].
    pub async fn describe(&self, partition: &PartitionId) -> Result<Option<StoredLog>> {
        let manifest = self.latest_snapshot(partition.key()).await?;
        Ok(manifest.map(|manifest| JournalTail::default().describe_log(&manifest)))
    }

    /// Fills a new log from the latest snapshot and its journal, and marks all records as
    /// committed. This only reads from the bucket, so a running leader is not fenced. Returns
    /// `None`, leaving the log unchanged, if there is no snapshot.
    ///
    /// # Errors
    /// Fails on object storage errors, log errors and corrupt objects. The call can be retried with
    /// the same log.
    pub async fn rebuild(
        &self,
        partition: &PartitionId,
        log: &mut Log,
    ) -> Result<Option<StoredLog>> {
        let key = partition.key();
        let log = OfflineLog(Mutex::new(log));
        for _ in 0..ATTEMPTS_MAX {
            let Some(manifest) = self.latest_snapshot(key).await? else { return Ok(None) };
            let built = async {
                let tail = self.read_unfenced_tail(key, &manifest).await?;
                let stored = tail.describe_log(&manifest);
                self.build(partition, &manifest, tail, &log, &mut None, async { Ok(()) }).await?;
                with_locked_log(&log, |log| Ok(log.update_high_watermark(stored.log_end)?))?;
                Ok(stored)
            };
            match built.await {
                Ok(stored) => return Ok(Some(stored)),
                Err(error) => match self.conflict_if_replaced(key, manifest.number, error).await {
                    Error::Conflict => {}
                    error => return Err(error),
                },
            }
        }
        Err(Error::Conflict)
    }

    /// Converts a missing-object error to [`Error::Conflict`] if there is a newer manifest, which
    /// may have made that object obsolete.
    pub(crate) async fn conflict_if_replaced(
        &self,
        key: TopicIdPartition,
        number: u64,
        error: Error,
    ) -> Error {
        if !matches!(error, Error::Unreadable { .. }) {
            return error;
        }
        match self.latest_manifest_number(key).await {
            Ok(latest) if latest == number => error,
            Ok(_) => Error::Conflict,
            Err(error) => error,
        }
    }

    /// Downloads the records that a log is missing. `building_from` remembers the manifest number
    /// for the next attempt. `flush` syncs a shared log without its lock, and runs only if needed.
    pub(crate) async fn build(
        &self,
        partition: &PartitionId,
        manifest: &Manifest,
        tail: JournalTail,
        log: &impl LockedLog,
        building_from: &mut Option<u64>,
        flush: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let key = partition.key();
        let stored = tail.describe_log(manifest);
        let now_ms = self.now_ms();
        let is_resumed = *building_from == Some(manifest.number);
        // A later leader's deletion applies to every stored record. An earlier deletion is either
        // reflected in the stored log or was discarded by an unclean election.
        let newer_start = with_locked_log(log, |log| Ok(log.read_emptied_marker()?))?
            .filter(|marker| marker.leader_epoch > stored.leader_epoch)
            .map(|marker| marker.log_start);
        let local = RepairContext {
            stored_start: stored.log_start,
            stored_end: stored.log_end,
            newer_start,
            is_resumed,
        };
        let needs_untiering = with_locked_log(log, |log| {
            Ok(log.tiering().is_none() && plan_repair(log, manifest, local) == Repair::Rebuild)
        })?;
        let (download, untiered) = if needs_untiering {
            self.plan_untiering(partition, manifest, stored.log_start).await?.unzip()
        } else {
            (None, None)
        };
        let manifest = untiered.as_ref().unwrap_or(manifest);
        if !truncate_divergent(log, manifest, local, now_ms).await? {
            return Ok(());
        }
        *building_from = Some(manifest.number);
        if let Some(download) = download {
            self.append_remote(download, log).await?;
        }
        let pieces = manifest.pieces.iter().filter(|piece| piece.bytes > 0);
        self.append_all(
            pieces.map(|piece| BatchLocation::from_piece(key, piece)).collect(),
            log,
            true,
        )
        .await?;
        let needs_sync = with_locked_log(log, |log| {
            Ok(log.history_needs_sync(manifest.end, &manifest.producers, now_ms)?)
        })?;
        if needs_sync {
            flush.await?;
        }
        let epochs = Lineage::with_journal(manifest).epochs;
        with_locked_log(log, |log| {
            Ok(log.adopt_history(manifest.end, &epochs, &manifest.producers, now_ms)?)
        })?;
        self.append_all(tail.sources, log, false).await?;
        with_locked_log(log, |log| {
            let log_start =
                stored.log_start.max(newer_start.unwrap_or(0)).min(log.log_end_offset());
            log.update_high_watermark(log.high_watermark().max(log_start))?;
            Ok(log.increment_log_start_offset(log_start).map(drop)?)
        })
    }

    async fn append_all(
        &self,
        mut sources: Vec<BatchLocation>,
        log: &impl LockedLog,
        allows_gaps: bool,
    ) -> Result<()> {
        let end = with_locked_log(log, |log| Ok(log.log_end_offset()))?;
        sources.retain(|source| source.offsets.end > end);
        let downloads = stream::iter(sources).map(|source| self.download_within_memory(source));
        let mut downloads = pin!(downloads.buffered(REQUESTS_MAX));
        while let Some((source, bytes, _memory)) = downloads.try_next().await? {
            with_locked_log(log, |log| {
                if !allows_gaps {
                    self.check_continuity(&source, log.log_end_offset())?;
                }
                self.append_missing(log, &bytes)
            })?;
        }
        Ok(())
    }

    /// Appends the batches that end after the log end offset.
    pub(crate) fn append_missing(&self, log: &mut Log, batches: &Bytes) -> Result<()> {
        let end = log.log_end_offset();
        let missing = from_offset(batches, end);
        if !missing.is_empty() {
            // Drop the new leader's epoch, which was already announced at the log end offset.
            // Otherwise, appending more records from the previous epoch would also remove that
            // epoch's start offset.
            log.truncate_to(end, self.now_ms())?;
            log.append_as_follower(missing, LeaderEpoch(i32::MAX), self.now_ms())?;
        }
        Ok(())
    }

    /// Fails if records are missing between `end` and `source`, unless their loss was accepted.
    pub(crate) fn check_continuity(&self, source: &BatchLocation, end: i64) -> Result<()> {
        if source.offsets.start <= end {
            return Ok(());
        }
        let offsets = format!("offsets {end} to {}", source.offsets.start - 1);
        let detail = format!("the preceding object, with {offsets}, is lost or damaged");
        match &source.preceding_loss {
            None => Err(self.unreadable(&source.key, detail)),
            Some(ObjectLoss::Unresolved(key)) => {
                let detail = format!("{detail}; its key is {key}, and {LOST_OBJECT_HINT}");
                Err(self.unreadable(&source.key, detail))
            }
            Some(ObjectLoss::Accepted) => {
                tracing::warn!(
                    next_object = source.key,
                    "continuing without {offsets}, because their journal object was emptied"
                );
                Ok(())
            }
        }
    }

    async fn download_within_memory(
        &self,
        source: BatchLocation,
    ) -> Result<(BatchLocation, Bytes, SemaphorePermit<'_>)> {
        let memory = self.reserve(source.bytes).await?;
        let bytes = self.download(&source).await?;
        Ok((source, bytes, memory))
    }

    /// Downloads a non-empty source and verifies its checksum.
    pub(crate) async fn download(&self, source: &BatchLocation) -> Result<Bytes> {
        let range = source.position..source.position + source.bytes as u64;
        let is_intact = |bytes: &Bytes| bytes.len() == source.bytes && crc32c(bytes) == source.crc;
        if let Some(cached) = source.cached.clone().filter(is_intact) {
            return Ok(cached);
        }
        match self.get_range(&source.key, range).await? {
            Some(bytes) if is_intact(&bytes) => Ok(bytes),
            Some(_) => Err(self.unreadable(&source.key, "its checksum does not match")),
            None => Err(self.unreadable(&source.key, "it does not exist")),
        }
    }
}

impl BatchLocation {
    pub(crate) fn from_piece(partition: TopicIdPartition, piece: &Piece) -> Self {
        let Piece { id, bytes, crc, .. } = *piece;
        let key = piece_key(partition, id);
        let offsets = piece.offsets.clone();
        Self { key, position: 0, bytes, crc, offsets, cached: None, preceding_loss: None }
    }
}

impl JournalTail {
    /// Describes the log that consists of a snapshot followed by this tail.
    pub(crate) fn describe_log(&self, manifest: &Manifest) -> StoredLog {
        let ends = self.sources.iter().map(|source| source.offsets.end);
        StoredLog {
            cluster_id: manifest.cluster_id.clone(),
            leader_epoch: manifest.fencing_token.leader_epoch,
            as_of_ms: manifest.time_ms.max(self.time_ms),
            log_start: manifest.log_start.max(self.log_start),
            log_end: ends.fold(manifest.end, i64::max),
            is_claimed: manifest.claim.is_some(),
        }
    }
}

fn plan_repair(log: &Log, manifest: &Manifest, local: RepairContext) -> Repair {
    match Lineage::from_log(log).repair(manifest, local) {
        // The cleaner may have processed any record below the high watermark.
        Repair::KeepUpTo(offset) if offset < log.high_watermark() => Repair::Rebuild,
        repair => repair,
    }
}

/// Truncates the local records that diverge from the stored log or cannot be kept. Returns false if
/// the log must be left unchanged.
async fn truncate_divergent(
    log: &impl LockedLog,
    manifest: &Manifest,
    local: RepairContext,
    now_ms: i64,
) -> Result<bool> {
    let (repair, log_end) = with_locked_log(log, |log| {
        let repair = plan_repair(log, manifest, local);
        let log_end = log.log_end_offset();
        if log.size() > 0 && repair != Repair::KeepAll && repair != Repair::KeepUpTo(log_end) {
            tracing::info!(
                directory = %log.directory().display(), log_end, ?repair,
                "discarding local records that are outdated or diverge from object storage"
            );
        }
        Ok((repair, log_end))
    })?;
    match repair {
        Repair::KeepAll => return Ok(false),
        Repair::KeepUpTo(offset) if offset == log_end => {}
        // An interruption leaves some divergent records, for which the next plan is the same.
        Repair::KeepUpTo(offset) => {
            in_steps(log, |steps| steps.truncate_to(offset, now_ms).map(drop)).await?;
        }
        // A part of this log could pass for a valid prefix, so it is emptied in the first step.
        Repair::Rebuild => {
            let producers = manifest.remote.as_ref().map(|remote| remote.producers.clone());
            let part = RemotePart {
                log_start: manifest.log_start,
                local_start: manifest.start,
                leader_epochs: manifest.epochs.clone(),
                producer_snapshot: producers.unwrap_or_default(),
            };
            in_steps(log, |steps| steps.start_after_remote(&part, now_ms)).await?;
        }
    }
    with_locked_log(log, |log| Ok(log.ensure_prefix_guarantee()?))?;
    Ok(true)
}

/// Runs work that takes the log's lock once per step.
async fn in_steps<Locked: LockedLog>(
    log: &Locked,
    work: impl FnOnce(&mut LogSteps<'_, StepLock<'_, Locked>>) -> ottla_log::Result<()>,
) -> Result<()> {
    match wait_for_disk(|| work(&mut LogSteps::new(&mut StepLock(log)))).await {
        Err(ottla_log::Error::Stopped { .. }) => Err(Error::Cancelled),
        outcome => Ok(outcome?),
    }
}
