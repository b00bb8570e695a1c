//! DescribeQuorum, which lists the voters and observers with their log end offsets.
//!
//! Version 1 adds timestamps. Version 2 adds directory IDs, endpoints and error messages.

use ottla_time::MonotonicMillis;
use ottla_wire::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use ottla_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::leader::ReplicaProgress;
use crate::messages::{PARTITION, TOPIC, only};
use crate::quorum::Quorum;
use crate::replica::endpoints_into;
use crate::state::EpochState;

const NODES_FROM: i16 = 2;

impl Quorum {
    /// Describes the quorum. Only the leader can handle this request.
    pub(crate) fn on_describe(
        &mut self,
        request: &DescribeQuorumRequest,
        version: i16,
    ) -> DescribeQuorumResponse {
        let topic = only(&request.topics).filter(|topic| topic.topic_name == TOPIC);
        let partition = topic.and_then(|topic| only(&topic.partitions));
        if partition.is_none_or(|only| only.partition_index != PARTITION) {
            return error_response(request, version, ErrorCode::UnknownTopicOrPartition);
        }
        let own = self.config.replica;
        let now = self.now;
        let epoch = self.epoch;
        let EpochState::Leader(leader) = &mut self.state else {
            return error_response(request, version, ErrorCode::NotLeaderOrFollower);
        };
        let describe = |progress: &ReplicaProgress| {
            let is_leader = progress.key.matches(own);
            let time = |at: Option<MonotonicMillis>| {
                if is_leader { now.0 } else { at.map_or(-1, |at| at.0) }
            };
            let directory_id =
                if version >= NODES_FROM { progress.key.directory_id } else { Uuid::ZERO };
            ReplicaState {
                replica_id: progress.key.id.0,
                replica_directory_id: directory_id,
                log_end_offset: progress.end.unwrap_or(-1),
                last_fetch_timestamp: time(progress.fetched_at),
                last_caught_up_timestamp: time(progress.caught_up_at),
                ..ReplicaState::default()
            }
        };
        let partition = PartitionData {
            partition_index: PARTITION,
            leader_id: own.id.0,
            leader_epoch: epoch.0,
            high_watermark: leader.high_watermark.unwrap_or(-1),
            current_voters: leader.voters().map(describe).collect(),
            observers: leader.observers(now).map(describe).collect(),
            ..PartitionData::default()
        };
        let topic = TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..TopicData::default()
        };
        let voters = self.log.voters().iter().filter(|_| version >= NODES_FROM);
        let nodes = voters.map(|voter| Node {
            node_id: voter.key.id.0,
            listeners: endpoints_into!(voter.endpoints, Listener),
            ..Node::default()
        });
        DescribeQuorumResponse {
            topics: vec![topic],
            nodes: nodes.collect(),
            ..DescribeQuorumResponse::default()
        }
    }
}

/// Builds a response with an error for each requested partition.
fn error_response(
    request: &DescribeQuorumRequest,
    version: i16,
    code: ErrorCode,
) -> DescribeQuorumResponse {
    let message = (version >= NODES_FROM).then(|| code.message().to_owned());
    let topics = request.topics.iter().map(|topic| TopicData {
        topic_name: topic.topic_name.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| PartitionData {
                partition_index: partition.partition_index,
                error_code: code.code(),
                error_message: message.clone(),
                ..PartitionData::default()
            })
            .collect(),
        ..TopicData::default()
    });
    DescribeQuorumResponse { topics: topics.collect(), ..DescribeQuorumResponse::default() }
}
