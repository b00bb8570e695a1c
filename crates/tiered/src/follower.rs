//! The follower's side of tiered storage: tracking the highest remote offset, and bootstrapping a
//! replica from remote storage.
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_log::{EpochEnd, EpochStart, Log, LogSteps, RemotePart, SegmentIndexes};
use ottla_world::worker::wait_for_disk;

use crate::error::{Error, Result};
use crate::lineage::Lineage;
use crate::metadata::{PartitionId, RemoteSegment};
use crate::storage::{RemoteStorage, with_tiered};
use crate::traits::LockedLog;

/// Offsets reported by a leader that returned `OFFSET_MOVED_TO_TIERED_STORAGE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderStart {
    /// The leader's log start offset (ListOffsets -2).
    pub log_start: i64,
    /// Where the follower wants to start fetching: the earliest local offset (-4) or the earliest
    /// offset pending upload (-6).
    pub fetch_from: i64,
}

/// Gives access to a log for as long as it is tiered.
struct TieredLog<'a, Locked>(&'a Locked);

impl<Locked: LockedLog> ottla_log::LogLock for TieredLog<'_, Locked> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        with_tiered(self.0, |log| Ok(step(log))).ok()
    }

    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_open_log(step)
    }
}

/// Runs work that takes a tiered log's lock once per step.
async fn in_steps<Locked: LockedLog>(
    log: &Locked,
    work: impl FnOnce(&mut LogSteps<'_, TieredLog<'_, Locked>>) -> ottla_log::Result<()>,
) -> Result<()> {
    match wait_for_disk(|| work(&mut LogSteps::new(&mut TieredLog(log)))).await {
        Err(ottla_log::Error::Stopped { .. }) => Err(Error::Cancelled),
        outcome => Ok(outcome?),
    }
}

impl RemoteStorage {
    /// Runs a follower's round, which updates the log's highest remote offset so that local
    /// retention can run. It makes no remote requests unless the log has lost its leader epochs.
    ///
    /// # Errors
    /// Returns [`Error::Metadata`] if the partition's metadata is not loaded in time, or
    /// [`Error::Cancelled`] if the log is not tiered.
    pub async fn follow(&self, partition: &PartitionId, log: &impl LockedLog) -> Result<()> {
        self.loaded(partition).await?;
        self.restore_epochs(partition, log).await?;
        self.init_remote_offset(partition, log)
    }

    /// Fully truncates a follower's log and restarts it after a remote segment, with that segment's
    /// leader epochs and producer state. Returns the new log end offset, which is at least
    /// `leader.fetch_from`.
    ///
    /// `epoch_end` asks the leader for an epoch's end offset with OffsetForLeaderEpoch, and yields
    /// `None` if the leader does not know the epoch. This distinguishes the leader's segments from
    /// segments left over by an unclean election.
    ///
    /// # Errors
    /// Returns [`Error::OutOfRange`] if the leader has not copied a suitable segment yet. The log
    /// is unchanged unless the error came from the log itself.
    pub async fn bootstrap_follower<Answer>(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        leader: LeaderStart,
        epoch_end: impl Fn(LeaderEpoch) -> Answer,
    ) -> Result<i64>
    where
        Answer: Future<Output = std::result::Result<Option<EpochEnd>, String>>,
    {
        let LeaderStart { log_start, fetch_from } = leader;
        if fetch_from <= log_start {
            in_steps(log, |steps| steps.truncate_fully_and_start_at(log_start, self.now_ms()))
                .await?;
            return Ok(log_start);
        }
        self.catch_up(partition).await?;
        let offset = fetch_from - 1;
        let mut candidates: Vec<Arc<RemoteSegment>> = self
            .catalog()
            .with_index(partition, |index| index.finished_at(offset).cloned().collect());
        candidates.sort_by_key(|segment| segment.end_offset);
        for segment in candidates {
            let end = epoch_end(segment.last_epoch()).await.map_err(Error::Leader)?;
            if end.is_some_and(|end| {
                end.leader_epoch == segment.last_epoch() && end.end_offset > segment.end_offset
            }) {
                let part = self.download_remote_part(partition, &segment, log_start).await?;
                in_steps(log, |steps| steps.start_after_remote(&part, self.now_ms())).await?;
                tracing::info!(%partition, log_start_offset = part.log_start, local_log_start_offset = part.local_start, "the replica begins after a remote segment");
                return Ok(part.local_start);
            }
        }
        Err(Error::OutOfRange { offset })
    }

    /// Sets the highest remote offset. The leader epochs that determine it are read under the same
    /// lock.
    pub(crate) fn init_remote_offset(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
    ) -> Result<()> {
        with_tiered(log, |log| {
            let lineage = Lineage::from_log(log);
            let highest =
                self.catalog().with_index(partition, |index| lineage.highest_remote_offset(index));
            log.set_highest_remote_offset(highest);
            Ok(())
        })
    }

    /// Restores a log's missing leader epochs from its local records, and from the remote segment
    /// that precedes them, if there is one.
    pub(crate) async fn restore_epochs(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
    ) -> Result<()> {
        if with_tiered(log, |log| Ok(log.lacks_local_epochs()))? {
            in_steps(log, |steps| steps.complete_local_epochs()).await?;
        }
        let lacking =
            with_tiered(log, |log| Ok(log.lacks_remote_epochs().then(|| Lineage::from_log(log))))?;
        let Some(lineage) = lacking else { return Ok(()) };
        let offset = lineage.local_start - 1;
        let known =
            lineage.epochs.first().map_or(LeaderEpoch(i32::MAX), |first| first.leader_epoch);
        let found = self.catalog().with_index(partition, |index| {
            let with_epoch = index.finished_at(offset).filter_map(|segment| {
                let epoch =
                    segment.leader_epochs.iter().rfind(|epoch| epoch.start_offset <= offset)?;
                (epoch.leader_epoch <= known).then_some((epoch.leader_epoch, segment))
            });
            with_epoch.max_by_key(|(epoch, _)| *epoch).map(|(_, segment)| Arc::clone(segment))
        });
        let Some(segment) = found else { return Ok(()) };
        let epochs =
            self.download_remote_part(partition, &segment, lineage.log_start).await?.leader_epochs;
        with_tiered(log, |log| {
            if log.lacks_remote_epochs() && log.local_log_start_offset() == lineage.local_start {
                log.restore_remote_epochs(&epochs)?;
                tracing::warn!(%partition, "leader epochs of remote records restored from remote storage");
            }
            Ok(())
        })
    }

    /// Downloads the initial state for a log whose local records follow `segment`.
    async fn download_remote_part(
        &self,
        partition: &PartitionId,
        segment: &RemoteSegment,
        log_start: i64,
    ) -> Result<RemotePart> {
        segment.download_remote_part(self.parts.store.as_ref(), partition, log_start).await
    }
}

/// Builds a log's initial state from the preceding segment's indexes. Returns `None` if the leader
/// epochs are corrupt.
pub(crate) fn build_remote_part(
    indexes: SegmentIndexes,
    segment: &RemoteSegment,
    log_start: i64,
) -> Option<RemotePart> {
    let SegmentIndexes { leader_epochs, producer_snapshot, .. } = indexes;
    let leader_epochs = EpochStart::parse_checkpoint(&leader_epochs)?;
    let log_start = log_start.max(leader_epochs.first().map_or(0, |first| first.start_offset));
    Some(RemotePart {
        log_start,
        local_start: segment.next_offset(),
        leader_epochs,
        producer_snapshot,
    })
}
