//! A follower's part: the highest remote offset, and the start of a replica from the store.
use std::sync::Arc;

use ottla_log::{EpochEnd, EpochStart, RemotePart, SegmentIndexes};

use crate::error::{Error, Result};
use crate::lineage::Lineage;
use crate::metadata::{PartitionId, RemoteSegment};
use crate::objects::Keys;
use crate::seams::LockedLog;
use crate::storage::{RemoteStorage, with_tiered};

/// Offsets of the leader that has answered `OFFSET_MOVED_TO_TIERED_STORAGE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderStart {
    /// Its log start offset (ListOffsets -2).
    pub log_start: i64,
    /// The offset from which the follower wants to fetch: the earliest local one (-4), or the earliest that is pending
    /// upload (-6).
    pub fetch_from: i64,
}

impl RemoteStorage {
    /// A follower's round: tells the log how far it is remote, so that local retention can run. It asks neither the store
    /// nor another broker, unless the log has lost its leader epochs.
    ///
    /// # Errors
    /// [`Error::Metadata`] when the partition is not loaded in time; [`Error::Over`] for a log that is not tiered.
    pub async fn follow(&self, partition: &PartitionId, log: &impl LockedLog) -> Result<()> {
        self.loaded(partition).await?;
        self.restore_epochs(partition, log).await?;
        self.seed(partition, log)
    }

    /// Empties a follower's log, and has it go on after a remote segment with that segment's epochs and producers.
    /// Returns the new log end, which is `leader.fetch_from` or later.
    ///
    /// `epoch_end` asks the leader where it has the end of an epoch (OffsetForLeaderEpoch; `None` for an epoch that it
    /// does not know). That tells its segments from those that an unclean election has left.
    ///
    /// # Errors
    /// [`Error::OutOfRange`] while the leader has copied no such segment. The log is unchanged unless the error is its own.
    pub async fn start_from_store<Answer>(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        leader: LeaderStart,
        epoch_end: impl Fn(i32) -> Answer,
    ) -> Result<i64>
    where
        Answer: Future<Output = std::result::Result<Option<EpochEnd>, String>>,
    {
        let LeaderStart { log_start, fetch_from } = leader;
        if fetch_from <= log_start {
            with_tiered(log, |log| Ok(log.truncate_fully_and_start_at(log_start, self.now_ms())?))?;
            return Ok(log_start);
        }
        self.catch_up(partition).await?;
        let offset = fetch_from - 1;
        let mut candidates: Vec<Arc<RemoteSegment>> = self
            .catalogue()
            .with_index(partition, |index| index.finished_at(offset).cloned().collect());
        candidates.sort_by_key(|segment| segment.end_offset);
        for segment in candidates {
            let end = epoch_end(segment.last_epoch()).await.map_err(Error::Leader)?;
            if end.is_some_and(|end| {
                end.leader_epoch == segment.last_epoch() && end.end_offset > segment.end_offset
            }) {
                let part = self.part_up_to(partition, &segment, log_start).await?;
                with_tiered(log, |log| Ok(log.start_after_remote(&part, self.now_ms())?))?;
                tracing::info!(%partition, log_start_offset = part.log_start, local_log_start_offset = part.local_start, "the replica begins after a remote segment");
                return Ok(part.local_start);
            }
        }
        Err(Error::OutOfRange { offset })
    }

    /// Sets the highest remote offset, under one lock with the epochs that it comes from.
    pub(crate) fn seed(&self, partition: &PartitionId, log: &impl LockedLog) -> Result<()> {
        with_tiered(log, |log| {
            let lineage = Lineage::of(log);
            let highest = self
                .catalogue()
                .with_index(partition, |index| lineage.highest_remote_offset(index));
            log.set_highest_remote_offset(highest);
            Ok(())
        })
    }

    /// Gives a log that has lost its leader epochs those of the segment before its local records, if there is one.
    pub(crate) async fn restore_epochs(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
    ) -> Result<()> {
        let lacking =
            with_tiered(log, |log| Ok(log.lacks_remote_epochs().then(|| Lineage::of(log))))?;
        let Some(lineage) = lacking else { return Ok(()) };
        let offset = lineage.local_start - 1;
        let known = lineage.epochs.first().map_or(i32::MAX, |first| first.leader_epoch);
        let found = self.catalogue().with_index(partition, |index| {
            let with_epoch = index.finished_at(offset).filter_map(|segment| {
                let epoch =
                    segment.leader_epochs.iter().rfind(|epoch| epoch.start_offset <= offset)?;
                (epoch.leader_epoch <= known).then_some((epoch.leader_epoch, segment))
            });
            with_epoch.max_by_key(|(epoch, _)| *epoch).map(|(_, segment)| Arc::clone(segment))
        });
        let Some(segment) = found else { return Ok(()) };
        let epochs = self.part_up_to(partition, &segment, lineage.log_start).await?.leader_epochs;
        with_tiered(log, |log| {
            if log.lacks_remote_epochs() && log.local_log_start_offset() == lineage.local_start {
                log.restore_remote_epochs(&epochs)?;
                tracing::warn!(%partition, "leader epochs of remote records restored from remote storage");
            }
            Ok(())
        })
    }

    /// The beginning of a log whose local records follow `segment`.
    async fn part_up_to(
        &self,
        partition: &PartitionId,
        segment: &RemoteSegment,
        log_start: i64,
    ) -> Result<RemotePart> {
        let keys = Keys::of(partition, segment);
        part_of(self.download(&keys).await?.indexes, segment, log_start)
            .ok_or_else(|| self.unreadable(&keys.indexes, "its leader epochs are damaged"))
    }
}

/// That beginning, from the segment's indexes; `None` if their leader epochs are damaged.
pub(crate) fn part_of(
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
