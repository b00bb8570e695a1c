//! Requests from a share partition's leader to its share coordinator. The coordinator's error codes
//! are returned unchanged.

use ottla_ids::LeaderEpoch;
use ottla_share_partition::{StateBatch, StateWrite, StoredState, StoredWindow};
use ottla_wire::messages::initialize_share_group_state_request::{self, InitializeStateData};
use ottla_wire::messages::read_share_group_state_request::{self, ReadStateData};
use ottla_wire::messages::read_share_group_state_response;
use ottla_wire::messages::read_share_group_state_summary_request::{self, ReadStateSummaryData};
use ottla_wire::messages::write_share_group_state_request::{self, WriteStateData};
use ottla_wire::messages::{
    InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
};
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

use super::{Persister, ShareLeader};

/// Access to a share partition's persisted state.
#[derive(Clone, Copy)]
pub(super) struct StateStore<'a> {
    pub leader: &'a ShareLeader,
    pub persister: &'a Persister,
}

/// The result of a read.
#[derive(Debug)]
pub(super) struct ReadState {
    /// The time at which the request was sent. The state includes every change that had completed by then.
    pub read_at: Instant,
    pub state_epoch: i32,
    pub window: StoredWindow,
}

impl StateStore<'_> {
    /// Reads the state. The first read in a leader epoch fences the former leaders.
    pub async fn read(self) -> Result<ReadState, ErrorCode> {
        let TopicIdPartition { topic_id, partition } = self.leader.id();
        let part = read_share_group_state_request::PartitionData {
            partition,
            leader_epoch: self.leader.leader_epoch().0,
            ..Default::default()
        };
        let request = ReadShareGroupStateRequest {
            group_id: self.leader.group_id().to_string(),
            topics: vec![ReadStateData { topic_id, partitions: vec![part], ..Default::default() }],
            ..Default::default()
        };
        let read_at = Instant::now();
        let response = self.persister.read(request).await;
        let result = response
            .results
            .first()
            .and_then(|topic| topic.partitions.first())
            .ok_or(ErrorCode::UnknownServerError)?;
        check(result.error_code)?;
        let batches: Option<Vec<_>> = result.state_batches.iter().map(state_batch).collect();
        let batches = batches.ok_or(ErrorCode::UnknownServerError)?;
        let window = StoredWindow { start_offset: result.start_offset, batches };
        Ok(ReadState { read_at, state_epoch: result.state_epoch, window })
    }

    /// Reads the leader epoch in which the state was last loaded. An initialization sets it to 0,
    /// or to the current epoch if a cluster mirror has truncated the partition.
    pub async fn last_leader_epoch(self) -> Result<LeaderEpoch, ErrorCode> {
        let TopicIdPartition { topic_id, partition } = self.leader.id();
        let part = read_share_group_state_summary_request::PartitionData {
            partition,
            ..Default::default()
        };
        let topic = ReadStateSummaryData { topic_id, partitions: vec![part], ..Default::default() };
        let request = ReadShareGroupStateSummaryRequest {
            group_id: self.leader.group_id().to_string(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.persister.read_summary(request).await;
        let result = response
            .results
            .first()
            .and_then(|topic| topic.partitions.first())
            .ok_or(ErrorCode::UnknownServerError)?;
        check(result.error_code).map(|()| LeaderEpoch(result.leader_epoch))
    }

    /// Writes an incremental update.
    pub async fn write(self, state_epoch: i32, write: &StateWrite) -> Result<(), ErrorCode> {
        let TopicIdPartition { topic_id, partition } = self.leader.id();
        let batches =
            write.batches.iter().map(|batch| write_share_group_state_request::StateBatch {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                delivery_state: batch.state.id(),
                delivery_count: batch.delivery_count,
                ..Default::default()
            });
        let part = write_share_group_state_request::PartitionData {
            partition,
            state_epoch,
            leader_epoch: self.leader.leader_epoch().0,
            start_offset: write.start_offset,
            delivery_complete_count: i32::try_from(write.delivered).unwrap_or(i32::MAX),
            state_batches: batches.collect(),
            ..Default::default()
        };
        let request = WriteShareGroupStateRequest {
            group_id: self.leader.group_id().to_string(),
            topics: vec![WriteStateData { topic_id, partitions: vec![part], ..Default::default() }],
            ..Default::default()
        };
        let response = self.persister.write(request).await;
        let result = response.results.first().and_then(|topic| topic.partitions.first());
        check(result.ok_or(ErrorCode::UnknownServerError)?.error_code)
    }

    /// Replaces the state with just a start offset. Unlike a write, this can lower the start
    /// offset.
    pub async fn initialize(self, state_epoch: i32, start_offset: i64) -> Result<(), ErrorCode> {
        let TopicIdPartition { topic_id, partition } = self.leader.id();
        let part = initialize_share_group_state_request::PartitionData {
            partition,
            state_epoch,
            start_offset,
            ..Default::default()
        };
        let topic = InitializeStateData { topic_id, partitions: vec![part], ..Default::default() };
        let request = InitializeShareGroupStateRequest {
            group_id: self.leader.group_id().to_string(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.persister.initialize(request).await;
        let result = response.results.first().and_then(|topic| topic.partitions.first());
        check(result.ok_or(ErrorCode::UnknownServerError)?.error_code)
    }
}

/// Maps a share coordinator error to the error that members see.
pub(super) fn error_for_members(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::GroupIdNotFound | ErrorCode::UnknownTopicOrPartition => code,
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => {
            ErrorCode::NotLeaderOrFollower
        }
        _ => ErrorCode::UnknownServerError,
    }
}

fn check(code: i16) -> Result<(), ErrorCode> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(code),
    }
}

fn state_batch(batch: &read_share_group_state_response::StateBatch) -> Option<StateBatch> {
    let state = StoredState::from_id(batch.delivery_state)?;
    (batch.first_offset..i64::MAX).contains(&batch.last_offset).then_some(StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        state,
        delivery_count: batch.delivery_count,
    })
}
