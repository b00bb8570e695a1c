//! The ListOffsets and OffsetForLeaderEpoch requests that a follower sends to its leader.

use ottla_connection::{Connection, Error};
use ottla_ids::LeaderEpoch;
use ottla_log::EpochEnd;
use ottla_wire::ErrorCode;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::messages::{ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::followed::FollowedPartition;
use super::manager::Shared;

/// A client for one partition's leader. Errors are strings intended for logging.
pub(super) struct LeaderEndpoint<'a> {
    pub shared: &'a Shared,
    pub connection: &'a Connection,
    pub followed: &'a FollowedPartition,
}

impl LeaderEndpoint<'_> {
    /// Requests the offset for one of the special ListOffsets timestamps.
    pub async fn offset(&self, timestamp: i64) -> Result<i64, String> {
        let Self { shared, connection, followed } = self;
        let level = shared.cluster.image().metadata_version().unwrap_or_default();
        let version = connection
            .newest_version::<ListOffsetsRequest>(&(0..=level.list_offsets_version()))
            .map_err(error_message)?;
        let partition = ListOffsetsPartition {
            partition_index: followed.partition.index(),
            current_leader_epoch: followed.leader_epoch.0,
            timestamp,
            ..ListOffsetsPartition::default()
        };
        let topic = ListOffsetsTopic {
            name: followed.partition.topic().to_string(),
            partitions: vec![partition],
            ..ListOffsetsTopic::default()
        };
        let request = ListOffsetsRequest {
            replica_id: shared.cluster.broker_id.0,
            topics: vec![topic],
            ..ListOffsetsRequest::default()
        };
        let timeout = shared.config.request_timeout;
        let response = connection.call(&request, version, timeout).await.map_err(error_message)?;
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        to_result(found.map(|found| (found.error_code, found.offset)))
    }

    /// Requests the end offset for a leader epoch. Returns `None` if the leader does not know the
    /// epoch.
    pub async fn epoch_end(&self, leader_epoch: LeaderEpoch) -> Result<Option<EpochEnd>, String> {
        let Self { shared, connection, followed } = self;
        let version = connection
            .newest_version::<OffsetForLeaderEpochRequest>(&(3..=4))
            .map_err(error_message)?;
        let partition = OffsetForLeaderPartition {
            partition: followed.partition.index(),
            current_leader_epoch: followed.leader_epoch.0,
            leader_epoch: leader_epoch.0,
            ..OffsetForLeaderPartition::default()
        };
        let topic = OffsetForLeaderTopic {
            topic: followed.partition.topic().to_string(),
            partitions: vec![partition],
            ..OffsetForLeaderTopic::default()
        };
        let request = OffsetForLeaderEpochRequest {
            replica_id: shared.cluster.broker_id.0,
            topics: vec![topic],
            ..OffsetForLeaderEpochRequest::default()
        };
        let timeout = shared.config.request_timeout;
        let response = connection.call(&request, version, timeout).await.map_err(error_message)?;
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        to_result(found.map(|found| {
            let end = EpochEnd {
                leader_epoch: LeaderEpoch(found.leader_epoch),
                end_offset: found.end_offset,
            };
            (found.error_code, (end.end_offset >= 0).then_some(end))
        }))
    }
}

fn to_result<T>(found: Option<(i16, T)>) -> Result<T, String> {
    let (code, value) = found.ok_or("an empty response")?;
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(value),
        code => Err(code.name().to_owned()),
    }
}

fn error_message(error: Error) -> String {
    error.to_string()
}
