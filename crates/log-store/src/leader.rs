//! The leader of one partition: take-over, claim and snapshots.
use std::sync::Arc;

use ottla_remote_log::PartitionId;

use crate::error::{Error, Result};
use crate::format::Flaw;
use crate::journal::Journal;
use crate::keys::PartitionKey;
use crate::seams::{Journaled, LeaderLog};
use crate::snapshot::{
    Claim, Compactions, Manifest, Newest, PieceWriter, Plan, Rank, Remote, Wish,
};
use crate::storage::{LogStore, TRIES_MAX, locked};

/// The step by which leader epochs are raised after a restore. A snapshot that is at least this far below its leader is
/// from before the restore, and may have other records under the same leader epochs.
pub const LEADER_EPOCH_GAP: i32 = 1_000;

/// One leader epoch of a partition that gets snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    /// Offset of the image of the metadata that says so. A sweep by an earlier image spares the snapshots.
    pub metadata_offset: i64,
}

/// Outcome of [`Leader::snapshot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshotted {
    /// False when nothing had changed.
    pub is_written: bool,
    /// Bytes of the pieces that were uploaded.
    pub bytes: u64,
    /// End of the records in the snapshot.
    pub end: i64,
    /// True if the snapshot leaves the oldest records to remote segments.
    pub needs_remote_segments: bool,
}

/// The writer of a partition's snapshots. Dropping it takes the partition out of the journal; a claim stays in the
/// store until the next leader's first manifest.
pub struct Leader<L: LeaderLog> {
    journal: Arc<Journal<L>>,
    store: Arc<LogStore>,
    log: Arc<L>,
    leadership: Leadership,
    key: PartitionKey,
    rank: Rank,
    ticket: u64,
    is_claiming: bool,
    /// The controller has read a claim, so a store without one is not the whole truth.
    requires_claim: bool,
    /// The last manifest of this leader, unless a commit was begun since.
    own: Option<Arc<Manifest>>,
    /// State of the log when the pieces of `own` were known to equal it.
    compared: Option<Compactions>,
    must_compare: bool,
    /// This leader has committed a manifest.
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
    /// A leader that has not asked the store yet. Its first snapshot is written whatever the store has.
    #[must_use]
    pub fn new(journal: Arc<Journal<L>>, leadership: Leadership, log: Arc<L>) -> Self {
        let (store, key) = (Arc::clone(&journal.store), PartitionKey::of(&leadership.partition));
        let broker_epoch = journal.id.broker_epoch;
        Self {
            rank: Rank { leader_epoch: leadership.leader_epoch, broker_epoch },
            ticket: store.ticket(),
            pieces: PieceWriter::new(key, 0),
            journal,
            store,
            log,
            leadership,
            key,
            is_claiming: false,
            requires_claim: false,
            own: None,
            compared: None,
            must_compare: false,
            has_committed: false,
            building_from: None,
        }
    }

    /// Has the next fence of this node name the partition too, so that its take-over needs none of its own.
    pub fn expect_take_over(&mut self) {
        self.store.takers.lock().expect(self.key, self.ticket, self.rank);
    }

    /// Makes [`Leader::take_over`] fail with [`Error::ClaimMissing`] for as long as the store shows no claim.
    pub fn require_claim(&mut self) {
        self.requires_claim = true;
    }

    /// Fences the former leader, gives the log all that the store has, and claims this node's journal. The log must
    /// not serve until it returns. A log with records of a later epoch than the store's stays as it is.
    ///
    /// # Errors
    /// After any but [`Error::Over`] and [`Error::Superseded`] the next call goes on where this one ended.
    pub async fn take_over(&mut self) -> Result<()> {
        self.is_claiming = true;
        self.catch_up().await
    }

    /// Does the same without a claim: for a topic that stopped being diskless before its take-over had ended.
    ///
    /// # Errors
    /// As [`Leader::take_over`].
    pub async fn recover(&mut self) -> Result<()> {
        self.is_claiming = false;
        self.journal.leave(self.key, self.ticket);
        self.catch_up().await
    }

    async fn catch_up(&mut self) -> Result<()> {
        self.expect_take_over();
        self.own = None;
        self.journal.open().await?;
        for _ in 0..TRIES_MAX {
            let newest = self.read_newest(false).await?;
            let outcome = match self.bring_up(&newest).await {
                // The manifest follows the one that the log was built from, or fails.
                Ok(()) => self.write_after(&newest, true).await,
                Err(error) => {
                    Err(self.store.unless_replaced(self.key, newest.number(), error).await)
                }
            };
            if !matches!(outcome, Err(Error::Contended)) {
                return outcome.map(|_| self.store.takers.lock().forget(self.key, self.ticket));
            }
        }
        Err(Error::Contended)
    }

    /// Claims this node's journal for a log that has every acknowledged record. The high watermark must not rise from
    /// before the call until [`LeaderLog::journaled`] lets it.
    ///
    /// # Errors
    /// As [`Leader::take_over`].
    pub async fn claim(&mut self) -> Result<()> {
        self.is_claiming = true;
        self.snapshot().await.map(drop)
    }

    /// Writes a snapshot of the committed records, or with a claim of all. Asks the store nothing when this leader's
    /// last one is up to date.
    ///
    /// # Errors
    /// As [`Leader::take_over`].
    pub async fn snapshot(&mut self) -> Result<Snapshotted> {
        for _ in 0..TRIES_MAX {
            let newest = match &self.own {
                Some(own) => Newest::Whole(Arc::clone(own)),
                None => self.read_newest(!self.is_claiming).await?,
            };
            match self.write_after(&newest, false).await {
                Err(Error::Contended) => {}
                outcome => return outcome,
            }
        }
        Err(Error::Contended)
    }

    async fn read_newest(&mut self, may_replace_damaged: bool) -> Result<Newest> {
        self.compared = None;
        let newest = self.store.newest(self.key).await?;
        match &newest {
            Newest::Whole(manifest) if manifest.rank > self.rank => {
                return Err(Error::Superseded { leader_epoch: manifest.rank.leader_epoch });
            }
            Newest::Flawed { number, flaw } => {
                let error = self.store.flawed(&self.key.manifest(*number), flaw.clone());
                if !may_replace_damaged || matches!(flaw, Flaw::Version(_)) {
                    return Err(error);
                }
                tracing::warn!(partition = %self.leadership.partition, %error, "a damaged snapshot is replaced");
            }
            Newest::Whole(_) | Newest::None => {}
        }
        Ok(newest)
    }

    async fn bring_up(&mut self, newest: &Newest) -> Result<()> {
        if self.requires_claim && newest.snapshot().is_none_or(|manifest| manifest.claim.is_none())
        {
            return Err(Error::ClaimMissing {
                url: self.store.parts.store.url(&self.key.manifests()),
            });
        }
        if matches!(newest, Newest::None) {
            self.store.check_never_written(self.key).await?;
        }
        if let Some(manifest) = newest.snapshot() {
            let tail = self.store.fenced_tail(self.key, self.ticket, manifest).await?;
            let (log, building_from) = (self.log.as_ref(), &mut self.building_from);
            self.store.build(self.key, manifest, tail, log, building_from).await?;
        }
        locked(self.log.as_ref(), |log| {
            // Without a claim the disk is the truth again, so it has to keep the records.
            if !self.is_claiming {
                log.flush(self.store.now_ms())?;
            }
            Ok(log.assign_epoch_start(self.rank.leader_epoch)?)
        })
    }

    /// Writes the manifest after `newest`, and its pieces.
    async fn write_after(&mut self, newest: &Newest, is_take_over: bool) -> Result<Snapshotted> {
        if self.is_claiming && self.own.is_none() {
            // A take-over after a loss of power only adds what follows the end of the log.
            locked(self.log.as_ref(), |log| Ok(log.make_whole()?))?;
        }
        // Every record that the plan will not have goes into this object or a later one.
        let seat = match self.is_claiming {
            true => Some(self.journal.seat(self.key, self.ticket, self.rank, &self.log).await?),
            false => None,
        };
        let previous = newest.snapshot().map(Arc::as_ref);
        let is_urgent = is_take_over || seat.is_some_and(|seat| seat.is_waiting);
        let plan = self.plan(previous, is_urgent, is_take_over)?;
        let mut manifest = self.manifest_of(&plan, newest.number() + 1);
        if manifest.number == 1 && !plan.rest.is_done() {
            // A sweep takes pieces without any manifest for the remains of a deleted topic.
            self.store.commit(self.key, &manifest.blank(1)).await?;
            manifest.number = 2;
        }
        let compared = plan.is_exact.then(|| plan.compactions.clone());
        let bytes = self.fill(&mut manifest, plan, previous).await?;
        let Manifest { log_start, end, .. } = manifest;
        let needs_remote_segments = manifest.remote.is_some();
        let is_needed = seat.is_some_and(|seat| seat.is_waiting || seat.pins_objects);
        if !is_needed && self.own.as_ref().is_some_and(|own| is_same_log(own, &manifest)) {
            self.compared = compared.or(self.compared.take());
            return Ok(Snapshotted { is_written: false, bytes, end, needs_remote_segments });
        }
        let journal = self.journal.id;
        manifest.claim =
            seat.map(|seat| Claim { journal, first: seat.first, moved: Vec::new(), log_start });
        // A follower truncates, so the bytes were the leader's only if it still leads.
        locked(self.log.as_ref(), |_| Ok(()))?;
        self.own = None;
        self.store.commit(self.key, &manifest).await?;
        let manifest = Arc::new(manifest);
        (self.own, self.compared) = (Some(Arc::clone(&manifest)), compared);
        self.must_compare = false;
        self.has_committed = true;
        if let Some(seat) = seat {
            self.journal.cover(self.key, self.ticket, seat.first, Journaled { end, log_start })?;
        }
        self.store.delete_replaced(self.key, previous, &manifest).await;
        Ok(Snapshotted { is_written: true, bytes, end, needs_remote_segments })
    }

    fn plan(
        &self,
        previous: Option<&Manifest>,
        is_urgent: bool,
        is_take_over: bool,
    ) -> Result<Plan> {
        // A log that lost its end in a crash, or was restored from a backup, may have other records of the same epoch by
        // now. After a restore the broker epoch can repeat as well.
        let is_restarted = !self.has_committed
            && previous.is_some_and(|it| it.rank.leader_epoch == self.rank.leader_epoch);
        let is_restored = previous.is_some_and(|previous| {
            self.rank.leader_epoch.saturating_sub(previous.rank.leader_epoch) >= LEADER_EPOCH_GAP
        });
        let wish = Wish {
            previous,
            is_own: self.own.is_some(),
            leader_epoch: self.rank.leader_epoch,
            reaches_log_end: self.is_claiming || is_take_over,
            compared: self.compared.as_ref(),
            must_compare: self.must_compare || ((is_restarted || is_restored) && !is_take_over),
            is_urgent,
            piece_bytes: self.store.object_bytes,
        };
        let plan = locked(self.log.as_ref(), |log| Plan::of(log, &wish))?;
        if let Some(previous) = previous.filter(|_| plan.drops_records) {
            tracing::warn!(
                partition = %self.leadership.partition, snapshot_end = previous.end, end = plan.end,
                "the log lacks records of its last snapshot, as after an unclean election or a lost disk: the next snapshot drops them"
            );
        }
        Ok(plan)
    }

    fn manifest_of(&self, plan: &Plan, number: u64) -> Manifest {
        Manifest {
            number,
            cluster_id: self.store.parts.cluster_id.clone(),
            metadata_offset: self.leadership.metadata_offset,
            time_ms: self.store.now_ms(),
            rank: self.rank,
            has_log: true,
            log_start: plan.log_start,
            start: plan.start,
            end: plan.end,
            epochs: plan.epochs.clone(),
            ..Manifest::default()
        }
    }

    /// Gives a manifest its pieces and producers. Returns the bytes that were uploaded.
    async fn fill(
        &mut self,
        manifest: &mut Manifest,
        plan: Plan,
        previous: Option<&Manifest>,
    ) -> Result<u64> {
        let (store, now_ms) = (self.store.as_ref(), manifest.time_ms);
        let Plan { producers, remote_producers, kept, rest, is_exact, .. } = plan;
        self.pieces.aim_at(manifest.number);
        let (bytes_before, kept_count) = (self.pieces.bytes, kept.len());
        if let Some(producers) = remote_producers {
            let (partition, offsets) =
                (&self.leadership.partition, manifest.log_start..manifest.start);
            let segments =
                store.segment_list(partition, offsets, previous, &mut self.pieces).await?;
            let producers = store.blocking(move || Ok(producers.read(now_ms)?)).await?;
            manifest.remote = Some(Remote { producers, segments });
        }
        manifest.pieces = self.pieces.write_all(store, kept, rest).await?;
        if !is_exact && manifest.pieces[kept_count..].iter().any(|piece| piece.is_thinned()) {
            self.must_compare = true;
            return Err(Error::Contended);
        }
        manifest.producers = store.blocking(move || Ok(producers.read(now_ms)?)).await?;
        Ok(self.pieces.bytes - bytes_before)
    }
}

impl<L: LeaderLog> Drop for Leader<L> {
    fn drop(&mut self) {
        self.store.takers.lock().forget(self.key, self.ticket);
        self.journal.leave(self.key, self.ticket);
    }
}

/// True when two manifests have the same records.
fn is_same_log(one: &Manifest, other: &Manifest) -> bool {
    let segments = |manifest: &Manifest| manifest.remote.as_ref().map(|remote| remote.segments.id);
    (one.log_start, one.start, one.end) == (other.log_start, other.start, other.end)
        && one.pieces == other.pieces
        && segments(one) == segments(other)
}
