//! Stores the group offsets that a cluster mirror copies, and finds the log bounds for them.

use std::collections::BTreeMap;

use ottla_group_coordinator::{Body, Caller, Request, Response};
pub use ottla_group_coordinator::{CopiedPartitions, CopyOffsets, CopyOutcome, MirroredOffset};
use ottla_ids::LeaderEpoch;
use ottla_replicas::timestamp;
use ottla_wire::{ErrorCode, TopicPartition};

use crate::api::groups::end_offsets::list_offsets;
use crate::api::groups::share_group_state::{first_error, initialize, is_enabled};
use crate::internal_topics::OFFSETS_TOPIC;
use crate::{Broker, Requester};

/// The committed part of a mirrored log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    pub start: i64,
    /// The high watermark.
    pub end: i64,
    /// The leader epoch of the last batch.
    pub last_epoch: LeaderEpoch,
}

impl Broker {
    /// Asks the controller to create `__consumer_offsets` if the topic does not exist.
    pub async fn create_offsets_topic(&self) {
        self.topics.create_missing(OFFSETS_TOPIC, Requester::BROKER).await;
    }

    /// Asks the leaders for their logs' bounds. The result omits a partition whose leader does not
    /// respond or is not in the given leader epoch.
    pub async fn log_bounds(
        &self,
        partitions: &[(TopicPartition, LeaderEpoch)],
    ) -> BTreeMap<TopicPartition, LogBounds> {
        let starts = list_offsets(self, partitions.to_vec(), timestamp::EARLIEST).await;
        let ends = list_offsets(self, partitions.to_vec(), timestamp::LATEST).await;
        let bounds = ends.into_iter().filter_map(|(partition, end)| {
            let (start, _) = starts.get(&partition)?.ok()?;
            let (end, last_epoch) = end.ok()?;
            Some((partition, LogBounds { start, end, last_epoch }))
        });
        bounds.collect()
    }

    /// Lists the copied offsets of the groups that this broker coordinates.
    ///
    /// # Errors
    /// Fails if a coordinator is loading or has moved.
    pub async fn copied_partitions(&self) -> Result<CopiedPartitions, ErrorCode> {
        let request = || Request { caller: Caller::default(), body: Body::ListCopies };
        let mut copies = CopiedPartitions::new();
        for result in self.groups.call_all(request).await {
            match result? {
                Response::ListCopies(partial) => copies.extend(partial),
                other => unreachable!("unexpected coordinator response: {other:?}"),
            }
        }
        Ok(copies)
    }

    /// Copies offsets into a group that this broker coordinates, and returns an outcome for each.
    ///
    /// # Errors
    /// Returns a coordinator's error, or `UNSUPPORTED_VERSION` if share groups are disabled.
    pub async fn copy_offsets(&self, request: &CopyOffsets) -> Result<Vec<CopyOutcome>, ErrorCode> {
        if request.is_share_group && !is_enabled(self) {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let call = Request { caller: Caller::default(), body: Body::CopyOffsets(request.clone()) };
        let (outcomes, state) = match self.groups.call(&request.group_id, call).await? {
            Response::CopyOffsets(outcomes, state) => (outcomes, state),
            other => unreachable!("unexpected coordinator response: {other:?}"),
        };
        if let Some(state) = state {
            first_error(&initialize(&self.persister, &self.groups, state).await)?;
        }
        Ok(outcomes)
    }
}
