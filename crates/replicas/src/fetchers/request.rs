//! Builds a follower's fetch request.

use ottla_wire::TopicIdPartition;
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{
    FetchPartition, FetchTopic, ForgottenTopic, ReplicaState,
};

use super::session::{RequestedPartition, SessionRequest};
use crate::cluster::Cluster;

/// The first Fetch version with `ReplicaState`, which adds the broker epoch to the replica ID.
const REPLICA_STATE_FROM: i16 = 15;

/// Builds a request without limits on its wait time and total size, which the caller sets.
pub(super) fn fetch_request(cluster: &Cluster, part: SessionRequest, version: i16) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (
        TopicIdPartition { topic_id, partition },
        RequestedPartition { leader_epoch, position, bytes_max },
    ) in part.to_send
    {
        let partition = FetchPartition {
            partition,
            current_leader_epoch: leader_epoch.0,
            fetch_offset: position.fetch_offset,
            last_fetched_epoch: position.last_fetched_epoch.0,
            log_start_offset: position.log_start_offset,
            partition_max_bytes: bytes_max,
            ..FetchPartition::default()
        };
        match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(FetchTopic {
                topic_id,
                partitions: vec![partition],
                ..FetchTopic::default()
            }),
        }
    }
    let mut forgotten: Vec<ForgottenTopic> = Vec::new();
    for TopicIdPartition { topic_id, partition } in part.forgotten {
        match forgotten.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => forgotten.push(ForgottenTopic {
                topic_id,
                partitions: vec![partition],
                ..ForgottenTopic::default()
            }),
        }
    }
    let replica_id = cluster.broker_id;
    let replica_epoch = cluster.own_broker_epoch();
    let mut request = FetchRequest {
        session_id: part.id,
        session_epoch: part.epoch,
        topics,
        forgotten_topics_data: forgotten,
        ..FetchRequest::default()
    };
    if version >= REPLICA_STATE_FROM {
        request.replica_state = ReplicaState {
            replica_id: replica_id.0,
            replica_epoch: replica_epoch.0,
            ..ReplicaState::default()
        };
    } else {
        request.replica_id = replica_id.0;
    }
    request
}
