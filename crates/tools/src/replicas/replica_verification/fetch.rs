//! Fetches records from a broker's replicas, both leaders and followers.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_client::{Cluster, Error, ErrorCode, Target, TopicPartition};
use ottla_wire::codec::Records;
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::{Message, Uuid};

use super::compare::Replica;

/// The replica ID for debugging tools, whose fetches are also served by followers.
const DEBUGGING_REPLICA_ID: i32 = -2;
/// The first Fetch version that carries the replica ID in `ReplicaState`.
const REPLICA_STATE_MIN_VERSION: i16 = 15;
/// The first Fetch version that uses topic IDs.
const TOPIC_IDS_MIN_VERSION: i16 = 13;

/// Per-request limits.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchLimits {
    pub(super) partition_bytes_max: i32,
    pub(super) wait_ms: i32,
}

/// A broker's response for one partition.
pub(super) type PartitionResult = (TopicPartition, Result<Replica, ErrorCode>);

/// Fetches each partition from its given offset. `ids` maps topic names to topic IDs.
pub(super) async fn fetch(
    cluster: Cluster,
    broker: i32,
    partitions: Vec<(TopicPartition, i64)>,
    ids: BTreeMap<String, Uuid>,
    limits: FetchLimits,
) -> Result<Vec<PartitionResult>, Error> {
    let mut by_topic: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
    for (key, fetch_offset) in &partitions {
        by_topic.entry(&key.topic).or_default().push(FetchPartition {
            partition: key.partition,
            fetch_offset: *fetch_offset,
            partition_max_bytes: limits.partition_bytes_max,
            ..FetchPartition::default()
        });
    }
    let topics = by_topic.into_iter().map(|(topic, partitions)| FetchTopic {
        topic: topic.to_owned(),
        topic_id: ids.get(topic).copied().unwrap_or_default(),
        partitions,
        ..FetchTopic::default()
    });
    let request = FetchRequest {
        max_wait_ms: limits.wait_ms,
        min_bytes: 1,
        // No fetch session: each request lists all partitions.
        session_epoch: -1,
        topics: topics.collect(),
        ..FetchRequest::default()
    };
    let build = |version| {
        let mut request = request.clone();
        if version >= REPLICA_STATE_MIN_VERSION {
            request.replica_state =
                ReplicaState { replica_id: DEBUGGING_REPLICA_ID, ..ReplicaState::default() };
        } else {
            request.replica_id = DEBUGGING_REPLICA_ID;
        }
        request
    };
    // Followers serve consumers starting with version 11.
    let versions = 11..=*<FetchRequest as Message>::VERSIONS.end();
    let (response, version) =
        cluster.attempt(&Target::Node(broker), &versions, &build, None).await?;
    let name = |id: Uuid| ids.iter().find(|(_, known)| **known == id).map(|(name, _)| name.clone());
    let mut parts = Vec::new();
    for topic in response.responses {
        let named =
            if version >= TOPIC_IDS_MIN_VERSION { name(topic.topic_id) } else { Some(topic.topic) };
        let Some(topic_name) = named else { continue };
        parts.extend(topic.partitions.into_iter().map(|data| {
            let key = TopicPartition::new(topic_name.as_str(), data.partition_index);
            (key, replica(broker, data))
        }));
    }
    Ok(parts)
}

fn replica(broker: i32, data: PartitionData) -> Result<Replica, ErrorCode> {
    match ErrorCode::from_code(data.error_code) {
        ErrorCode::None => {}
        code => return Err(code),
    }
    let records = match data.records {
        Some(Records::Bytes(bytes)) => bytes,
        _ => Bytes::new(),
    };
    Ok(Replica { broker, high_watermark: data.high_watermark, records })
}
