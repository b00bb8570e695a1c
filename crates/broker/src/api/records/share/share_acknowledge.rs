//! ShareAcknowledge, versions 1 and 2.
//!
//! The response is sent once the acknowledgments are persisted. Epoch -1 closes the share session.
//! Version 2 adds lock renewal.

use ottla_wire::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use ottla_wire::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::acknowledgements::{AcknowledgedRange, PartitionAcknowledgements, acknowledge};
use super::caller::member;
use super::topics::TopicCache;
use crate::api::records::leaders::LeaderHints;
use crate::broker::Broker;
use crate::request::RequestContext;
use crate::shares::FINAL_EPOCH;

/// Applies a member's acknowledgments for its acquired records.
pub(crate) async fn share_acknowledge(
    broker: &Broker,
    context: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let error_response = |code: ErrorCode| ShareAcknowledgeResponse {
        error_code: code.code(),
        ..ShareAcknowledgeResponse::default()
    };
    let group_id = request.group_id.as_deref();
    let member_id = request.member_id.as_deref();
    let member = match member(broker, context, group_id, member_id) {
        Ok(member) => member,
        Err(code) => return error_response(code),
    };
    if let Err(code) = broker.share_groups.acknowledge(&member, request.share_session_epoch) {
        return error_response(code);
    }
    let pending = {
        let image = broker.image();
        let mut topics = TopicCache::new(broker, context, &image);
        acknowledge(broker, &mut topics, &member, acknowledgements(&request), request.is_renew_ack)
    };
    if request.share_session_epoch == FINAL_EPOCH {
        broker.share_groups.close(&member);
    }
    let results = pending.results().await;
    let image = broker.image();
    let mut leaders = LeaderHints::new(&broker.replicas, &image, &context.connection.listener);
    let mut responses: Vec<ShareAcknowledgeTopicResponse> = Vec::new();
    for result in results {
        let TopicIdPartition { topic_id, partition: partition_index } = result.id;
        let mut data = PartitionData {
            partition_index,
            error_code: result.code.code(),
            error_message: result.message,
            ..PartitionData::default()
        };
        if let Some((leader_id, leader_epoch)) = leaders.leader_for_error(result.code, result.id) {
            data.current_leader = LeaderIdAndEpoch {
                leader_id: leader_id.0,
                leader_epoch: leader_epoch.0,
                ..LeaderIdAndEpoch::default()
            };
        }
        match responses.iter_mut().find(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(data),
            None => responses.push(ShareAcknowledgeTopicResponse {
                topic_id,
                partitions: vec![data],
                ..ShareAcknowledgeTopicResponse::default()
            }),
        }
    }
    let node_endpoints = leaders.into_nodes().into_iter().map(|node| NodeEndpoint {
        node_id: node.id.0,
        host: node.host,
        port: node.port,
        rack: node.rack,
        ..NodeEndpoint::default()
    });
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: broker.share_lock_ms(&member.group_id),
        responses,
        node_endpoints: node_endpoints.collect(),
        ..ShareAcknowledgeResponse::default()
    }
}

fn acknowledgements(request: &ShareAcknowledgeRequest) -> Vec<PartitionAcknowledgements<'_>> {
    let partitions = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| PartitionAcknowledgements {
            id: TopicIdPartition::new(topic.topic_id, partition.partition_index),
            batches: partition
                .acknowledgement_batches
                .iter()
                .map(|batch| AcknowledgedRange {
                    first_offset: batch.first_offset,
                    last_offset: batch.last_offset,
                    types: &batch.acknowledge_types,
                })
                .collect(),
        })
    });
    partitions.collect()
}
