//! Checks that the source's log continues the local log, and decides what to do if it does not.
//!
//! As for a consumer (KIP-320), the check holds for one leader epoch of the source, which every fetch
//! then names.

use std::slice;
use std::sync::Arc;

use ottla_log::{EpochEnd, Log, Offsets};
use ottla_metadata::config::topic::MIRROR_UNCLEAN_LEADER_ELECTION_ENABLE;
use ottla_mirror::command::Event;
use ottla_mirror::state::{Handover, Notice, Phase};
use ottla_replicas::timestamp;

use super::offsets::{LeaderClient, Routed};
use super::partition::{Interruption, PartitionCopy};
use crate::link::Link;
use crate::source::MirrorError;

/// Compares one partition with the source's.
pub(super) struct Alignment<'a> {
    pub link: &'a Link,
    pub client: LeaderClient<'a>,
    pub routed: &'a Routed,
}

impl Alignment<'_> {
    /// Succeeds if the partition can be fetched from its log end offset. `last_epoch_end` is where the
    /// local log's last epoch ends on the source.
    pub async fn check(
        &self,
        source_start: i64,
        last_epoch_end: Option<EpochEnd>,
    ) -> Result<(), Interruption> {
        let copy = &self.routed.copy;
        if let Phase::Aligning(handover) = copy.stored.phase {
            return Err(self
                .set_aside(self.common_end(handover).await?, Some(source_start))
                .await?);
        }
        // The source may never have seen such a transaction, and then has no marker for it.
        if let Some(start) = copy.stored.reversed_start
            && copy.access(move |copy| copy.partition.has_transaction_before(start)).await?
        {
            let Offsets { log_start, log_end, .. } = copy.offsets()?;
            return Err(self.set_aside(log_start.min(log_end - 1), None).await?);
        }
        if Some(copy.offsets()?.log_end) < copy.stored.start_offset {
            let now_ms = self.link.host.clock.now_ms();
            copy.run_blocking(move |copy| {
                copy.partition.skip_to_source_start(copy.leader_epoch, now_ms)
            })
            .await?
            .map_err(MirrorError::from)?;
        }
        let log_end = copy.offsets()?.log_end;
        if log_end < source_start || copy.stored.start_offset.is_none() {
            let missed = Notice::Missed { from: log_end, to: source_start };
            let notice = copy.stored.start_offset.map(|_| missed);
            return Err(Interruption::Report(Event::SourceStart(source_start), notice));
        }
        match (last_epoch_end, copy.last_epoch()) {
            (Some(end), Some(last)) if end.leader_epoch.0 < last || end.end_offset < log_end => {
                self.check_divergence(end.end_offset).await
            }
            _ => Ok(()),
        }
    }

    /// Handles a fetch that was out of range. Succeeds unless the source has lost records, which is
    /// the only sign of a divergence from a source without leader epochs.
    pub async fn check_end(&self) -> Result<(), Interruption> {
        let ends = self.client.offsets(slice::from_ref(self.routed), timestamp::LATEST).await?;
        self.check_divergence(ends.get(&self.routed.copy)?).await
    }

    async fn check_divergence(&self, source_end: i64) -> Result<(), Interruption> {
        let copy = &self.routed.copy;
        let common_end = self.common_end(Handover { epoch: i32::MAX, offset: source_end }).await?;
        let log_end = copy.offsets()?.log_end;
        if common_end == log_end {
            return Ok(());
        }
        if follows_unclean_elections(self.link, copy) {
            return Err(self.set_aside(common_end, None).await?);
        }
        Err(Interruption::permanent(format!(
            "The source has lost or replaced the offsets {common_end} to {}, as after an unclean \
             leader election, and the mirror has kept them. To truncate them, set \
             {MIRROR_UNCLEAN_LEADER_ELECTION_ENABLE}=true on the topic and run --recover.",
            log_end - 1
        )))
    }

    /// Returns the offset up to which both logs have the same records, as a follower finds it
    /// (KIP-279). From `limit` on, equal epochs do not imply equal records.
    async fn common_end(&self, limit: Handover) -> Result<i64, MirrorError> {
        let copy = &self.routed.copy;
        let mut end = copy.offsets()?.log_end.min(limit.offset);
        loop {
            let epoch = read_log(copy, move |log| log.epoch_for_offset(end - 1)).await?;
            let query = (self.routed.clone(), epoch.map(|epoch| epoch.0.min(limit.epoch - 1)));
            let Some(theirs) = self.client.epoch_ends(&[query]).await?.get(copy)? else {
                return Ok(end);
            };
            let own =
                read_log(copy, move |log| log.end_offset_for_epoch(theirs.leader_epoch)).await?;
            let next = own.map_or(end, |own| own.end_offset).min(theirs.end_offset);
            if next >= end {
                return Ok(end);
            }
            end = next;
        }
    }

    /// Saves the records that have to be truncated, and returns the report that requests it.
    async fn set_aside(
        &self,
        mut common_end: i64,
        source_start: Option<i64>,
    ) -> Result<Interruption, MirrorError> {
        let copy = &self.routed.copy;
        let Offsets { log_start, log_end, .. } = copy.offsets()?;
        // The log will restart at the source's start, so the source has none of its records.
        if source_start > Some(common_end) {
            common_end = common_end.min(log_start);
        }
        if common_end >= log_end {
            return Ok(Interruption::Report(
                Event::Diverged { offset: log_end, source_start },
                None,
            ));
        }
        // A replica may have removed earlier values in favor of the truncated records.
        let is_compacted = copy.access(PartitionCopy::is_compacted).await?;
        let offset = if is_compacted || common_end <= log_start { 0 } else { common_end };
        let host = &self.link.host;
        let unique = format!("{:016x}{:016x}", host.random.next_u64(), host.random.next_u64());
        let written = copy.run_blocking(move |copy| copy.partition.set_aside(offset, &unique));
        let path = written.await?.map_err(|error| {
            MirrorError::Failed(format!("The records to truncate cannot be set aside: {error}"))
        })?;
        let path = path.display().to_string();
        let notice =
            Notice::SetAside { from: common_end, to: log_end, broker: host.node_id.0, path };
        Ok(Interruption::Report(Event::Diverged { offset, source_start }, Some(notice)))
    }
}

/// Looks something up in the log. Returns `None` if the log is closed.
async fn read_log<T: Send + 'static>(
    copy: &Arc<PartitionCopy>,
    read: impl FnOnce(&Log) -> Option<T> + Send + 'static,
) -> Result<Option<T>, MirrorError> {
    copy.access(|copy| copy.partition.with_log(|log| read(log)).flatten()).await
}

fn follows_unclean_elections(link: &Link, copy: &PartitionCopy) -> bool {
    let image = link.host.image();
    let overrides = image.configs.topic(copy.partition.topic());
    let value = overrides.and_then(|own| own.get(MIRROR_UNCLEAN_LEADER_ELECTION_ENABLE.name()));
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}
