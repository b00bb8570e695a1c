//! A partition leader's side of the protocol: failover, claims and snapshots.
//!
//! A failover has four steps:
//!
//! 1. Read the latest manifest, and stop if a higher-ranked leader wrote it.
//! 2. Fence the journal that the manifest claims, so that the previous leader cannot acknowledge
//!    records through it.
//! 3. Download the records that the local log is missing from the snapshot and the journal.
//! 4. Commit the next manifest, which claims this broker's journal.
//!
//! The last step succeeds only if the manifest from the first step is still the latest. If the
//! previous leader or a competing leader has committed a snapshot in the meantime, the failover
//! starts over, so no acknowledged record is missed. The partition serves requests only after the
//! commit.
//!
//! For every claim, the first journal sequence number is chosen before the log is read. Each record
//! is therefore in the snapshot, in the claimed part of the journal, or in both.
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_tiered::PartitionId;
use ottla_wire::TopicIdPartition;

use crate::error::{Error, Result};
use crate::format::FormatError;
use crate::journal::Journal;
use crate::keys::{manifest_key, manifest_prefix};
use crate::snapshot::{
    Claim, CompactionVersion, FencingToken, LatestManifest, Manifest, PieceWriter, PlanOptions,
    RemoteSegments, SnapshotPlan,
};
use crate::storage::{ATTEMPTS_MAX, LogStore, with_locked_log};
use crate::traits::{JournaledOffsets, LeaderLog};

/// The amount by which leader epochs are raised after a restore. A snapshot at least this far below
/// its leader's epoch predates the restore and may have different records in the same leader
/// epochs.
pub const LEADER_EPOCH_GAP: i32 = 1_000;

/// One leader epoch of a partition that has snapshots enabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub partition: PartitionId,
    pub leader_epoch: LeaderEpoch,
    /// Offset of the metadata image that grants this leadership. A sweep based on an older image
    /// keeps the snapshots.
    pub metadata_offset: i64,
}

/// Outcome of [`Leader::snapshot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotOutcome {
    /// False when nothing had changed.
    pub is_written: bool,
    /// The total size of the uploaded pieces, in bytes.
    pub bytes: u64,
    /// The total size of all pieces of the snapshot, including reused pieces, in bytes.
    pub stored_bytes: u64,
    /// End offset of the snapshot.
    pub end: i64,
    /// True if the snapshot relies on remote segments for its oldest records.
    pub needs_remote_segments: bool,
}

/// Writes a partition's snapshots. Dropping it removes the partition from the journal, but its
/// claim remains in the bucket until the next leader commits a manifest.
pub struct Leader<L: LeaderLog> {
    journal: Arc<Journal<L>>,
    store: Arc<LogStore>,
    log: Arc<L>,
    leadership: Leadership,
    key: TopicIdPartition,
    fencing_token: FencingToken,
    leadership_id: u64,
    is_claiming: bool,
    /// True if the controller has read a claim, so a missing claim is an error.
    requires_claim: bool,
    /// This leader's last committed manifest. Cleared when another commit begins.
    last_manifest: Option<Arc<Manifest>>,
    /// The log's compaction state when the pieces of `last_manifest` were last known to match it.
    verified_compactions: Option<CompactionVersion>,
    must_compare: bool,
    /// Whether this leader has committed a manifest.
    has_committed: bool,
    pieces: PieceWriter,
    /// Number of the manifest from which the log is being built.
    building_from: Option<u64>,
}

impl<L: LeaderLog> std::fmt::Debug for Leader<L> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Leader")
            .field("leadership", &self.leadership)
            .finish_non_exhaustive()
    }
}

impl<L: LeaderLog> Leader<L> {
    /// Creates a leader without making any requests. Its first snapshot is always written, even if
    /// nothing has changed.
    #[must_use]
    pub fn new(journal: Arc<Journal<L>>, leadership: Leadership, log: Arc<L>) -> Self {
        let store = Arc::clone(&journal.store);
        let key = leadership.partition.key();
        let broker_epoch = journal.id.broker_epoch;
        Self {
            fencing_token: FencingToken { leader_epoch: leadership.leader_epoch, broker_epoch },
            leadership_id: store.next_leadership_id(),
            pieces: PieceWriter::new(key, 0),
            journal,
            store,
            log,
            leadership,
            key,
            is_claiming: false,
            requires_claim: false,
            last_manifest: None,
            verified_compactions: None,
            must_compare: false,
            has_committed: false,
            building_from: None,
        }
    }

    /// Includes the partition in this node's next fence, so that its failover does not need a
    /// separate fence.
    pub fn register_failover(&mut self) {
        self.store.failover_state.lock().register(self.key, self.leadership_id, self.fencing_token);
    }

    /// Makes [`Leader::fail_over`] fail with [`Error::ClaimMissing`] until a claim is found in the
    /// bucket.
    pub fn require_claim(&mut self) {
        self.requires_claim = true;
    }

    /// Fences the previous leader, recovers the log from object storage, and claims this node's
    /// journal. The log must not serve requests until this returns. A log with records from a later
    /// epoch than the snapshot is left unchanged.
    ///
    /// # Errors
    /// After any error except [`Error::Cancelled`] and [`Error::Superseded`], another call resumes the
    /// failover.
    pub async fn fail_over(&mut self) -> Result<()> {
        self.is_claiming = true;
        self.recover_and_commit().await
    }

    /// Like `fail_over`, but does not claim the journal. Used if diskless mode was disabled before
    /// the failover completed.
    ///
    /// # Errors
    /// The same as for [`Leader::fail_over`].
    pub async fn recover(&mut self) -> Result<()> {
        self.is_claiming = false;
        self.journal.leave(self.key, self.leadership_id);
        self.recover_and_commit().await
    }

    async fn recover_and_commit(&mut self) -> Result<()> {
        self.register_failover();
        self.last_manifest = None;
        self.journal.open().await?;
        for _ in 0..ATTEMPTS_MAX {
            let latest = self.read_latest(false).await?;
            let has_local_records = with_locked_log(self.log.as_ref(), |log| Ok(log.size() > 0))?;
            let outcome = match self.recover_log(&latest).await {
                // The commit fails unless it directly follows the manifest that the log was built
                // from.
                Ok(()) if has_local_records => {
                    // Recovery has not read the pieces that the log already had.
                    let latest = self.store.without_lost_pieces(self.key, latest).await?;
                    self.write_next_manifest(&latest, true).await
                }
                Ok(()) => self.write_next_manifest(&latest, true).await,
                Err(error) => {
                    Err(self.store.conflict_if_replaced(self.key, latest.number(), error).await)
                }
            };
            if !matches!(outcome, Err(Error::Conflict)) {
                return outcome.map(|_| {
                    self.store.failover_state.lock().unregister(self.key, self.leadership_id)
                });
            }
        }
        Err(Error::Conflict)
    }

    /// Claims this node's journal for a log that already has every acknowledged record. The caller
    /// must first stop the high watermark from advancing until [`LeaderLog::on_journaled`] allows it.
    ///
    /// # Errors
    /// The same as for [`Leader::fail_over`].
    pub async fn claim(&mut self) -> Result<()> {
        self.is_claiming = true;
        self.snapshot().await.map(drop)
    }

    /// Writes a snapshot of the committed records, or of all records if this leader claims the
    /// journal. Makes no requests if this leader's last snapshot is up to date.
    ///
    /// # Errors
    /// The same as for [`Leader::fail_over`].
    pub async fn snapshot(&mut self) -> Result<SnapshotOutcome> {
        for _ in 0..ATTEMPTS_MAX {
            let latest = match &self.last_manifest {
                Some(last_manifest) => LatestManifest::Valid(Arc::clone(last_manifest)),
                None => self.read_latest(!self.is_claiming).await?,
            };
            match self.write_next_manifest(&latest, false).await {
                Err(Error::Conflict) => {}
                outcome => return outcome,
            }
        }
        Err(Error::Conflict)
    }

    async fn read_latest(&mut self, may_replace_damaged: bool) -> Result<LatestManifest> {
        self.verified_compactions = None;
        let latest = self.store.latest_manifest(self.key).await?;
        match &latest {
            LatestManifest::Valid(manifest) if manifest.fencing_token > self.fencing_token => {
                return Err(Error::Superseded {
                    leader_epoch: manifest.fencing_token.leader_epoch,
                });
            }
            LatestManifest::Invalid { number, cause } => {
                let error =
                    self.store.format_error(&manifest_key(self.key, *number), cause.clone());
                if !may_replace_damaged || matches!(cause, FormatError::UnsupportedVersion(_)) {
                    return Err(error);
                }
                tracing::warn!(partition = %self.leadership.partition, %error, "replacing a damaged snapshot");
            }
            LatestManifest::Valid(_) | LatestManifest::None => {}
        }
        Ok(latest)
    }

    async fn recover_log(&mut self, latest: &LatestManifest) -> Result<()> {
        if self.requires_claim && latest.snapshot().is_none_or(|manifest| manifest.claim.is_none())
        {
            return Err(Error::ClaimMissing {
                url: self.store.parts.store.url(&manifest_prefix(self.key)),
            });
        }
        if matches!(latest, LatestManifest::None) {
            self.store.check_never_written(self.key).await?;
        }
        let flush = || {
            let log = Arc::clone(&self.log);
            let now_ms = self.store.now_ms();
            self.store.blocking(move || log.flush(now_ms))
        };
        if let Some(manifest) = latest.snapshot() {
            let tail =
                self.store.fence_and_read_tail(self.key, self.leadership_id, manifest).await?;
            let log = self.log.as_ref();
            let building_from = &mut self.building_from;
            self.store
                .build(&self.leadership.partition, manifest, tail, log, building_from, flush())
                .await?;
        }
        // Without a claim, the local disk is the source of truth again, so the records must be
        // durable there.
        if !self.is_claiming {
            flush().await?;
        }
        with_locked_log(self.log.as_ref(), |log| {
            Ok(log.assign_epoch_start(self.fencing_token.leader_epoch)?)
        })
    }

    /// Writes the manifest after `latest`, and its pieces.
    async fn write_next_manifest(
        &mut self,
        latest: &LatestManifest,
        is_failover: bool,
    ) -> Result<SnapshotOutcome> {
        if self.is_claiming && self.last_manifest.is_none() {
            // A failover only appends to the local log, so whatever survives a power failure must
            // be a prefix of that log.
            with_locked_log(self.log.as_ref(), |log| Ok(log.ensure_prefix_guarantee()?))?;
        }
        // Choose the sequence number before planning, so that every record not in the plan goes
        // into that object or a later one.
        let membership = if self.is_claiming {
            Some(
                self.journal
                    .join(self.key, self.leadership_id, self.fencing_token, &self.log)
                    .await?,
            )
        } else {
            None
        };
        let previous = latest.snapshot().map(Arc::as_ref);
        let is_urgent = is_failover || membership.is_some_and(|membership| membership.is_waiting);
        let plan = self.plan(previous, is_urgent, is_failover)?;
        let mut manifest = self.build_manifest(&plan, latest.number() + 1);
        if manifest.number == 1 && !plan.rest.is_done() {
            // Commit a placeholder first, because a sweep treats pieces without a manifest as the
            // remains of a deleted topic.
            self.store.commit(self.key, &manifest.placeholder(1)).await?;
            manifest.number = 2;
        }
        let verified_compactions = plan.is_exact.then(|| plan.compactions.clone());
        let bytes = self.upload_pieces(&mut manifest, plan, previous).await?;
        let Manifest { log_start, end, .. } = manifest;
        let needs_remote_segments = manifest.remote.is_some();
        let stored_bytes = manifest.pieces.iter().map(|piece| piece.bytes as u64).sum();
        let outcome =
            SnapshotOutcome { is_written: false, bytes, stored_bytes, end, needs_remote_segments };
        let is_needed =
            membership.is_some_and(|membership| membership.is_waiting || membership.pins_objects);
        if !is_needed
            && self
                .last_manifest
                .as_ref()
                .is_some_and(|last_manifest| is_same_log(last_manifest, &manifest))
        {
            self.verified_compactions = verified_compactions.or(self.verified_compactions.take());
            return Ok(outcome);
        }
        let journal = self.journal.id;
        manifest.claim = membership.map(|membership| Claim {
            journal,
            first: membership.first,
            moved: Vec::new(),
            log_start,
        });
        // A follower may truncate its log, so the bytes are valid only if this broker is still the
        // leader.
        with_locked_log(self.log.as_ref(), |_| Ok(()))?;
        self.last_manifest = None;
        self.store.commit(self.key, &manifest).await?;
        let manifest = Arc::new(manifest);
        self.last_manifest = Some(Arc::clone(&manifest));
        self.verified_compactions = verified_compactions;
        self.must_compare = false;
        self.has_committed = true;
        if let Some(membership) = membership {
            self.journal.on_snapshot_committed(
                self.key,
                self.leadership_id,
                membership.first,
                JournaledOffsets { end, log_start },
            )?;
        }
        self.store.delete_replaced(self.key, previous, &manifest).await;
        Ok(SnapshotOutcome { is_written: true, ..outcome })
    }

    fn plan(
        &self,
        previous: Option<&Manifest>,
        is_urgent: bool,
        is_failover: bool,
    ) -> Result<SnapshotPlan> {
        // A log that lost its tail in a crash, or was restored from a backup, may now have
        // different records in the same leader epoch. After a restore, the broker epoch can repeat
        // too.
        let is_restarted = !self.has_committed
            && previous
                .is_some_and(|it| it.fencing_token.leader_epoch == self.fencing_token.leader_epoch);
        let is_restored = previous.is_some_and(|previous| {
            self.fencing_token.leader_epoch.0.saturating_sub(previous.fencing_token.leader_epoch.0)
                >= LEADER_EPOCH_GAP
        });
        let options = PlanOptions {
            previous,
            is_own: self.last_manifest.is_some(),
            leader_epoch: self.fencing_token.leader_epoch,
            includes_uncommitted: self.is_claiming || is_failover,
            verified_compactions: self.verified_compactions.as_ref(),
            must_compare: self.must_compare || ((is_restarted || is_restored) && !is_failover),
            is_urgent,
            piece_bytes: self.store.object_bytes,
        };
        let plan = SnapshotPlan::new(self.log.as_ref(), &options)?;
        if let Some(previous) = previous.filter(|_| plan.drops_records) {
            tracing::warn!(
                partition = %self.leadership.partition, snapshot_end = previous.end, end = plan.end,
                "the log is missing records from its last snapshot, for example after an \
                 unclean election or a lost disk: the next snapshot will drop them"
            );
        }
        Ok(plan)
    }

    fn build_manifest(&self, plan: &SnapshotPlan, number: u64) -> Manifest {
        Manifest {
            number,
            cluster_id: self.store.parts.cluster_id.clone(),
            metadata_offset: self.leadership.metadata_offset,
            time_ms: self.store.now_ms(),
            fencing_token: self.fencing_token,
            has_log: true,
            log_start: plan.log_start,
            start: plan.start,
            end: plan.end,
            epochs: plan.epochs.clone(),
            ..Manifest::default()
        }
    }

    /// Uploads the pieces and fills in the manifest's pieces and producer state. Returns the number
    /// of bytes uploaded.
    async fn upload_pieces(
        &mut self,
        manifest: &mut Manifest,
        plan: SnapshotPlan,
        previous: Option<&Manifest>,
    ) -> Result<u64> {
        let store = self.store.as_ref();
        let now_ms = manifest.time_ms;
        let SnapshotPlan { producers, remote_producers, reused, rest, is_exact, .. } = plan;
        self.pieces.set_manifest_number(manifest.number);
        let bytes_before = self.pieces.bytes;
        let reused_count = reused.len();
        if let Some(producers) = remote_producers {
            let partition = &self.leadership.partition;
            let offsets = manifest.log_start..manifest.start;
            let segments =
                store.segment_list(partition, offsets, previous, &mut self.pieces).await?;
            let producers = store.blocking(move || Ok(producers.read(now_ms)?)).await?;
            manifest.remote =
                Some(RemoteSegments { producers, segments }.with_local_start(plan.local_start));
        }
        manifest.pieces = self.pieces.write_all(store, reused, rest).await?;
        if !is_exact && manifest.pieces[reused_count..].iter().any(|piece| piece.has_gaps()) {
            self.must_compare = true;
            return Err(Error::Conflict);
        }
        manifest.producers = store.blocking(move || Ok(producers.read(now_ms)?)).await?;
        Ok(self.pieces.bytes - bytes_before)
    }
}

impl<L: LeaderLog> Drop for Leader<L> {
    fn drop(&mut self) {
        self.store.failover_state.lock().unregister(self.key, self.leadership_id);
        self.journal.leave(self.key, self.leadership_id);
    }
}

/// Returns true if two manifests describe the same records.
fn is_same_log(one: &Manifest, other: &Manifest) -> bool {
    let segments = |manifest: &Manifest| {
        manifest.remote.as_ref().map(|remote| (remote.segments.id, remote.local_start()))
    };
    (one.log_start, one.start, one.end) == (other.log_start, other.start, other.end)
        && one.pieces == other.pieces
        && segments(one) == segments(other)
}
