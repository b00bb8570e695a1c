//! Cluster fixtures for tests.

use ottla_client::TopicPartition;
use ottla_client::admin::{LogDirDescription, ReplicaLog};
use ottla_client::cluster::Node;

use super::{Broker, BrokerState, Partition, Placement};

/// Size of each log, and free space on each broker.
pub(super) const LOG_BYTES: i64 = 100;
const FREE_BYTES: i64 = 10_000;

/// Builds a cluster with a live broker for each entry of `racks`, numbered from 1, and topics with
/// the given replica assignments.
pub(super) fn cluster(racks: &[&str], topics: &[(&str, &[&[i32]])]) -> Placement {
    let mut placement = Placement::default();
    for (id, rack) in (1..).zip(racks) {
        let rack = (!rack.is_empty()).then(|| (*rack).to_owned());
        let mut broker = Broker::new(Node { rack, ..Node::unreachable(id) }, BrokerState::Live);
        let directory = LogDirDescription {
            path: "/data".to_owned(),
            total_bytes: None,
            usable_bytes: Some(FREE_BYTES),
            is_cordoned: false,
            replicas: Vec::new(),
        };
        broker.directories.push((directory.path.clone(), Ok(directory)));
        placement.brokers.insert(id, broker);
    }
    for (topic, partitions) in topics {
        for (index, replicas) in (0..).zip(*partitions) {
            set_replicas(&mut placement, &TopicPartition::new(*topic, index), replicas);
        }
    }
    placement
}

/// Gives a partition these replicas, all in sync and led by the first.
pub(super) fn set_replicas(placement: &mut Placement, key: &TopicPartition, replicas: &[i32]) {
    for id in replicas {
        broker(placement, *id).sizes.insert(key.clone(), LOG_BYTES);
        let log =
            ReplicaLog { partition: key.clone(), size: LOG_BYTES, offset_lag: 0, is_future: false };
        directory(placement, *id).replicas.push(log);
    }
    let partition = Partition {
        leader: replicas.first().copied(),
        replicas: replicas.to_vec(),
        in_sync: replicas.to_vec(),
        ..Partition::default()
    };
    placement.partitions.insert(key.clone(), partition);
}

/// Simulates an in-progress reassignment of one replica.
pub(super) fn start_reassignment(
    placement: &mut Placement,
    key: &TopicPartition,
    from: i32,
    to: i32,
) {
    let partition = partition(placement, key);
    partition.replicas.push(to);
    partition.adding = vec![to];
    partition.removing = vec![from];
}

pub(super) fn broker(placement: &mut Placement, id: i32) -> &mut Broker {
    placement.brokers.get_mut(&id).expect("a broker")
}

pub(super) fn directory(placement: &mut Placement, id: i32) -> &mut LogDirDescription {
    broker(placement, id).directories[0].1.as_mut().expect("online")
}

pub(super) fn partition<'p>(
    placement: &'p mut Placement,
    key: &TopicPartition,
) -> &'p mut Partition {
    placement.partitions.get_mut(key).expect("a partition")
}

/// Returns a partition of topic `t`.
pub(super) fn key(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}
