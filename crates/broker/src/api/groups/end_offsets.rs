//! Looks up partition start and end offsets from local or remote leaders.

use std::collections::{BTreeMap, HashMap};

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::Isolation;
use ottla_replicas::{OffsetQuery, timestamp};
use ottla_wire::messages::ListOffsetsRequest;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::{ErrorCode, TopicPartition};

use crate::broker::Broker;

/// Name of the connections used for these requests.
const CONNECTION: &str = "end offsets";
/// The replica ID that identifies an ordinary client.
const CONSUMER_REPLICA_ID: i32 = -1;

type EndOffsets = HashMap<TopicPartition, Result<i64, ErrorCode>>;
type ListedOffsets = BTreeMap<TopicPartition, Result<(i64, LeaderEpoch), ErrorCode>>;

/// Returns the high watermark of each partition.
pub(super) async fn end_offsets(broker: &Broker, partitions: Vec<TopicPartition>) -> EndOffsets {
    let partitions =
        partitions.into_iter().map(|partition| (partition, LeaderEpoch::NONE)).collect();
    let ends = list_offsets(broker, partitions, timestamp::LATEST).await;
    ends.into_iter().map(|(partition, end)| (partition, end.map(|(offset, _)| offset))).collect()
}

/// Returns each partition's earliest or latest offset with its leader epoch. The leader must be in the
/// given epoch, unless that is `NONE`.
pub(crate) async fn list_offsets(
    broker: &Broker,
    partitions: Vec<(TopicPartition, LeaderEpoch)>,
    timestamp: i64,
) -> ListedOffsets {
    let mut ends = ListedOffsets::new();
    let mut remote: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
    for (partition, epoch) in partitions {
        let leader = {
            let image = broker.image();
            let known = image
                .topics
                .by_name(&partition.topic)
                .and_then(|topic| topic.partition(partition.partition));
            known.map(|partition| partition.leader)
        };
        let end = match leader {
            None => Err(ErrorCode::UnknownTopicOrPartition),
            Some(leader) if leader == broker.node_id => {
                local_offset(broker, &partition, epoch, timestamp)
            }
            Some(leader) if !leader.is_valid() => Err(ErrorCode::LeaderNotAvailable),
            Some(leader) => {
                remote.entry(leader).or_default().push((partition, epoch));
                continue;
            }
        };
        ends.insert(partition, end);
    }
    for (leader, partitions) in remote {
        let found =
            list_remote_offsets(broker, leader, &partitions, timestamp).await.unwrap_or_default();
        for (partition, _) in partitions {
            let end = found.get(&partition).copied();
            ends.insert(partition, end.unwrap_or(Err(ErrorCode::NetworkException)));
        }
    }
    ends
}

fn local_offset(
    broker: &Broker,
    name: &TopicPartition,
    epoch: LeaderEpoch,
    timestamp: i64,
) -> Result<(i64, LeaderEpoch), ErrorCode> {
    let partition =
        broker.replicas.get(&name.topic, name.partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
    let query = OffsetQuery {
        timestamp,
        current_leader_epoch: epoch.is_valid().then_some(epoch),
        isolation: Some(Isolation::HighWatermark),
        only_from_leader: true,
    };
    let found = partition.offset_for(&query)?;
    found.map(|found| (found.offset, found.leader_epoch)).ok_or(ErrorCode::OffsetNotAvailable)
}

/// Sends ListOffsets to the partitions' leader. Returns `None` if there is no response.
async fn list_remote_offsets(
    broker: &Broker,
    leader: NodeId,
    partitions: &[(TopicPartition, LeaderEpoch)],
    timestamp: i64,
) -> Option<ListedOffsets> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (partition, epoch) in partitions {
        topics.entry(&partition.topic).or_default().push(ListOffsetsPartition {
            partition_index: partition.partition,
            current_leader_epoch: epoch.0,
            timestamp,
            ..ListOffsetsPartition::default()
        });
    }
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name: name.to_owned(),
        partitions,
        ..ListOffsetsTopic::default()
    });
    let request = ListOffsetsRequest {
        replica_id: CONSUMER_REPLICA_ID,
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let connections = broker.replicas.broker_connections()?;
    let response = connections.call(leader, CONNECTION, &request, &(0..=i16::MAX)).await.ok()?;
    let ends = response.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |partition| {
            let end = match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None => Ok((partition.offset, LeaderEpoch(partition.leader_epoch))),
                code => Err(code),
            };
            (TopicPartition::new(name.as_str(), partition.partition_index), end)
        })
    });
    Some(ends.collect())
}
