//! OffsetForLeaderEpoch, with which a client finds out whether a log has been truncated (KIP-320).

use ottla_wire::ErrorCode;
use ottla_wire::messages::OffsetForLeaderEpochRequest;
use ottla_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::Admin;
use crate::cluster::Target;
use crate::error::Error;
use crate::topic_partition::TopicPartition;

/// The first version that consumers may send (Kafka 2.3).
const VERSION_MIN: i16 = 3;

impl Admin {
    /// Returns the log's latest leader epoch up to `leader_epoch`, and the offset at which it ends.
    /// Returns `None` if the log has neither that epoch nor a later epoch.
    ///
    /// # Errors
    /// Fails with `UNSUPPORTED_VERSION` before Kafka 2.3, or if the leader rejects the request.
    pub async fn end_of_leader_epoch(
        &self,
        partition: &TopicPartition,
        leader_epoch: i32,
    ) -> Result<Option<(i32, i64)>, Error> {
        let query = OffsetForLeaderPartition {
            partition: partition.partition,
            current_leader_epoch: -1,
            leader_epoch,
            ..OffsetForLeaderPartition::default()
        };
        let topic = OffsetForLeaderTopic {
            topic: partition.topic.to_string(),
            partitions: vec![query],
            ..OffsetForLeaderTopic::default()
        };
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![topic],
            ..OffsetForLeaderEpochRequest::default()
        };
        let cluster = self.cluster();
        let target = Target::Leader(partition.clone());
        let mut retry = cluster.retry("OffsetForLeaderEpoch");
        loop {
            let versions = VERSION_MIN..=i16::MAX;
            let (response, _) =
                cluster.send_versioned(&target, versions, |_| request.clone()).await?;
            let mut ends = response.topics.into_iter().flat_map(|topic| topic.partitions);
            let end = ends.next().ok_or(ErrorCode::UnknownTopicOrPartition)?;
            let code = ErrorCode::from_code(end.error_code);
            if !code.is_error() {
                return Ok((end.end_offset >= 0).then_some((end.leader_epoch, end.end_offset)));
            }
            let error = code.into();
            cluster.invalidate_on_error(&target, &error);
            retry.again(error).await?;
        }
    }
}
