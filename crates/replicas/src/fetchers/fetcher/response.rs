//! Applies a fetch response: appends the records, truncates diverging logs, and handles errors.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::EpochEnd;
use ottla_wire::messages::FetchResponse;
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

use super::{Fetcher, RequestedPartitions};
use crate::fetchers::background::Finished;
use crate::fetchers::followed::FollowedPartition;
use crate::fetchers::leader_endpoint::LeaderEndpoint;
use crate::fetchers::pacer::Advance;
use crate::fetchers::remote_bootstrap::RemoteBootstrap;
use crate::partition::{FetchedRecords, FollowPosition, FollowerError, timestamp};

impl Fetcher {
    pub(super) async fn process_response(
        &mut self,
        partitions: &RequestedPartitions,
        response: FetchResponse,
    ) -> Advance {
        let mut total = Advance::default();
        if response.error_code != ErrorCode::None.code() {
            let code = ErrorCode::from_code(response.error_code);
            tracing::debug!(leader = self.leader.0, code = code.name(), "fetch session ended");
            self.all_failed(partitions, &code.name());
            // A full fetch can replace a lost session at once, but a rejected full fetch is likely
            // to be rejected again.
            let was_incremental = self.session.is_established();
            self.session.on_failure();
            if !was_incremental {
                self.back_off().await;
            }
            return total;
        }
        self.session.on_response(response.session_id);
        if std::mem::take(&mut self.is_failing) {
            tracing::info!(leader = self.leader.0, "fetching from the leader again");
        }
        let mut appended = Vec::new();
        let mut unresolved = BTreeSet::new();
        for topic in response.responses {
            for data in topic.partitions {
                let id = TopicIdPartition::new(topic.topic_id, data.partition_index);
                let Some((followed, position)) = partitions.get(&id) else { continue };
                let records = data.records.as_ref().and_then(|records| records.bytes());
                let bytes = records.map_or(0, Bytes::len);
                match self.process_partition(id, followed, *position, data).await {
                    Ok(Some(advance)) => {
                        total += advance;
                        if advance.copied > 0 {
                            appended.push(&followed.partition);
                            if self.copies_beside_producers()
                                && self.pacer.is_flush_due_after(id, bytes)
                            {
                                followed.partition.request_flush();
                            }
                        }
                    }
                    // A step in the background may still fail.
                    Ok(None) => {
                        if !self.background.is_empty() {
                            unresolved.insert(id);
                        }
                    }
                    Err(reason) => {
                        let retry_at = self.on_partition_failure(followed, &reason);
                        self.followed.back_off(id, followed.leader_epoch, retry_at);
                        unresolved.insert(id);
                    }
                }
            }
        }
        // An incremental response omits unchanged partitions, but never a partition with an error.
        self.failures.clear_where(|id| partitions.contains_key(id) && !unresolved.contains(id));
        for partition in appended {
            partition.synced().await;
        }
        total
    }

    /// Appends a partition's fetched records or handles its error. Returns `None` if the partition
    /// is paused instead.
    ///
    /// # Errors
    /// Returns the reason that the fetch must be retried after a backoff.
    async fn process_partition(
        &mut self,
        id: TopicIdPartition,
        followed: &FollowedPartition,
        position: FollowPosition,
        data: PartitionData,
    ) -> Result<Option<Advance>, String> {
        let FollowedPartition { partition, leader_epoch, .. } = followed;
        let topic = partition.topic();
        let index = id.partition;
        let now_ms = self.shared.clock.now_ms();
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None if data.diverging_epoch.epoch >= 0 => {
                let leader = EpochEnd {
                    leader_epoch: LeaderEpoch(data.diverging_epoch.epoch),
                    end_offset: data.diverging_epoch.end_offset,
                };
                self.in_background(followed, move |followed| {
                    truncate(followed, position, leader, now_ms)
                });
            }
            ErrorCode::None => match self.append(followed, position, &data, now_ms) {
                Ok(advance) => return Ok(advance),
                Err(FollowerError::Cancelled) => self.followed.wait_for_metadata(id, *leader_epoch),
                Err(FollowerError::EndsInsideBatch) => {
                    self.in_background(followed, move |followed| {
                        followed.partition.restart_at_end(followed.leader_epoch, position, now_ms)
                    })
                }
                Err(error) => return Err(warn_of_failure(followed, &error)),
            },
            code @ (ErrorCode::OffsetMovedToTieredStorage | ErrorCode::OffsetOutOfRange)
                if self.start_remote_bootstrap(followed, position.fetch_offset, code) => {}
            ErrorCode::OffsetOutOfRange => {
                let (start, end) = self.leader_bounds(followed).await.inspect_err(|detail| {
                    tracing::debug!(%topic, partition = index, detail, "cannot get the leader's log start and end offsets");
                })?;
                // A full disk can delay the leader's skip.
                if partition.skips_past(end) {
                    return Err("the leader has yet to skip to the start of the mirror".to_owned());
                }
                tracing::warn!(%topic, partition = index, from = position.fetch_offset, leader_start = start, leader_end = end, "the fetch offset is out of range on the leader: truncating the local log \
                     to match");
                self.in_background(followed, move |followed| {
                    followed.partition.handle_out_of_range(
                        followed.leader_epoch,
                        position,
                        start,
                        end,
                        now_ms,
                    )
                });
            }
            ErrorCode::FencedLeaderEpoch => self.followed.wait_for_metadata(id, *leader_epoch),
            code => {
                tracing::debug!(%topic, partition = index, code = code.name(), "the leader rejected a fetch, will retry");
                return Err(code.name().to_owned());
            }
        }
        Ok(None)
    }

    /// Appends fetched records. Returns `None` if that happens in the background, because the
    /// partition's lock is stuck.
    fn append(
        &mut self,
        followed: &FollowedPartition,
        position: FollowPosition,
        data: &PartitionData,
        now_ms: i64,
    ) -> Result<Option<Advance>, FollowerError> {
        let records = data.records.as_ref().and_then(|records| records.bytes()).cloned();
        let fetched = FetchedRecords {
            fetch_offset: position.fetch_offset,
            records: records.unwrap_or_default(),
            high_watermark: data.high_watermark,
            log_start_offset: data.log_start_offset,
        };
        let append = move |followed: &FollowedPartition| {
            followed.partition.append_fetched(followed.leader_epoch, fetched, now_ms)
        };
        if followed.partition.is_lock_stuck() {
            self.in_background(followed, move |followed| append(followed).map(drop));
            return Ok(None);
        }
        let log_end = append(followed)?;
        let lag_max = self.shared.cluster.lag_max;
        let produced = self.followed.on_fetched(followed, log_end, data.high_watermark, lag_max);
        Ok(Some(Advance { copied: (log_end - position.fetch_offset).max(0), produced }))
    }

    /// Pauses a partition until `step` has run on another thread.
    fn in_background(
        &mut self,
        followed: &FollowedPartition,
        step: impl FnOnce(&FollowedPartition) -> Result<(), FollowerError> + Send + 'static,
    ) {
        self.followed.wait_for_metadata(followed.partition.key(), followed.leader_epoch);
        self.background.spawn(followed.clone(), step);
    }

    /// Resumes the partition of a background step, unless its leader has changed.
    pub(super) fn on_step_finished(&mut self, (followed, outcome): Finished) {
        let resume_at = match outcome {
            Ok(()) => Instant::now(),
            Err(FollowerError::Cancelled) => return,
            Err(error) => self.on_partition_failure(&followed, &warn_of_failure(&followed, &error)),
        };
        self.followed.resume(followed.partition.key(), followed.leader_epoch, resume_at);
    }

    /// Reports a failure to the job monitor, and returns when to fetch the partition again.
    fn on_partition_failure(&mut self, followed: &FollowedPartition, reason: &str) -> Instant {
        self.failures.on_failure(&followed.partition, self.leader, &reason);
        let backoff = self.shared.config.partition_backoff(followed.since.elapsed());
        Instant::now() + followed.partition.fetch_backoff(backoff)
    }

    /// Requests the leader's log start offset and log end offset.
    async fn leader_bounds(&self, followed: &FollowedPartition) -> Result<(i64, i64), String> {
        let connection = self.connection.as_ref().ok_or("the connection is closed")?;
        let leader = LeaderEndpoint { shared: &self.shared, connection, followed };
        let end = leader.offset(timestamp::LATEST).await?;
        let start = leader.offset(timestamp::EARLIEST).await?;
        Ok((start, end))
    }

    /// Starts rebuilding the log from remote storage if the leader's error calls for it. Returns
    /// true if it did.
    fn start_remote_bootstrap(
        &self,
        followed: &FollowedPartition,
        log_end: i64,
        code: ErrorCode,
    ) -> bool {
        let Some(remote) = self.shared.cluster.remote.load_full() else { return false };
        let shared = Arc::clone(&self.shared);
        let followed = followed.clone();
        let start = RemoteBootstrap { remote, shared, leader: self.leader, followed, log_end };
        let is_due = code == ErrorCode::OffsetMovedToTieredStorage || start.skips_copied();
        if is_due {
            start.spawn(Arc::clone(&self.followed));
        }
        is_due
    }
}

/// Removes the records that diverge from the leader's log.
fn truncate(
    followed: &FollowedPartition,
    position: FollowPosition,
    leader: EpochEnd,
    now_ms: i64,
) -> Result<(), FollowerError> {
    let removed =
        followed.partition.truncate_to_leader(followed.leader_epoch, position, leader, now_ms)?;
    let topic = followed.partition.topic();
    let partition = followed.partition.index();
    let epoch = leader.leader_epoch.0;
    let end_offset = leader.end_offset;
    if removed == 0 {
        tracing::debug!(%topic, partition, epoch, end_offset, "the leader's log continues from the local log end offset in a different epoch");
    } else {
        tracing::info!(%topic, partition, epoch, end_offset, from = position.fetch_offset, removed, "truncated the log because it diverges from the leader's log");
    }
    Ok(())
}

/// Logs a failure of the local replica, and returns its description.
fn warn_of_failure(followed: &FollowedPartition, error: &FollowerError) -> String {
    let topic = followed.partition.topic();
    let partition = followed.partition.index();
    tracing::warn!(%topic, partition, %error, "cannot follow the leader of a partition, will retry");
    error.to_string()
}
