//! OffsetForLeaderEpoch, versions 2 to 4.
//!
//! Returns the end offsets of leader epochs, which followers and consumers use to detect divergence
//! from the leader's log (KIP-101, KIP-320). Version 3 adds the replica ID.
//!
//! Log cleaners use a tagged field of version 4 to ask how far this broker's replicas are compacted.

use ottla_ids::LeaderEpoch;
use ottla_log::EpochEnd;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use ottla_wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use ottla_wire::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

/// Looks up the end offsets of leader epochs.
pub(crate) async fn offset_for_leader_epoch(
    broker: &Broker,
    context: &RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    // Both followers and consumers send this request.
    let is_node = context.is_allowed_on_cluster_quietly(broker, Operation::ClusterAction);
    let may_describe = |topic: &str| {
        is_node || context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic)
    };
    let mut response = OffsetForLeaderEpochResponse::default();
    for topic in request.topics {
        let is_allowed = may_describe(&topic.topic);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            let found = if is_allowed {
                epoch_end(broker, &topic.topic, requested).await
            } else {
                Err(ErrorCode::TopicAuthorizationFailed)
            };
            partitions.push(partition_response(requested.partition, found));
        }
        let topic = topic.topic;
        response.topics.push(OffsetForLeaderTopicResult {
            topic,
            partitions,
            ..Default::default()
        });
    }
    if is_node {
        let progress = broker.replicas.cleaner_progress(&request.unknown_tagged_fields);
        response.unknown_tagged_fields.extend(progress);
    }
    response
}

async fn epoch_end(
    broker: &Broker,
    topic: &str,
    requested: &OffsetForLeaderPartition,
) -> Result<Option<EpochEnd>, ErrorCode> {
    let current = (requested.current_leader_epoch != -1)
        .then_some(LeaderEpoch(requested.current_leader_epoch));
    let hosted = broker.replicas.find(topic, requested.partition, &broker.image())?;
    hosted.ready_for_lookup().await?;
    hosted.epoch_end(current, LeaderEpoch(requested.leader_epoch))
}

fn partition_response(
    partition: i32,
    found: Result<Option<EpochEnd>, ErrorCode>,
) -> EpochEndOffset {
    let (error, leader_epoch, end_offset) = match found {
        Ok(Some(end)) => (ErrorCode::None, end.leader_epoch, end.end_offset),
        Ok(None) => (ErrorCode::None, LeaderEpoch::NONE, -1),
        Err(code) => (code, LeaderEpoch::NONE, -1),
    };
    EpochEndOffset {
        error_code: error.code(),
        partition,
        leader_epoch: leader_epoch.0,
        end_offset,
        ..EpochEndOffset::default()
    }
}
