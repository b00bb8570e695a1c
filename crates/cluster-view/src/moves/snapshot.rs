//! Converts a [`Placement`] to the planner's input. Performs no I/O.

use std::sync::Arc;

use ottla_balancer::{self as balancer, Cluster, Directory, NodeId, Topic};
use ottla_client::TopicPartition;
use ottla_client::admin::LogDirDescription;

use super::{Broker, Partition, Placement};

impl Placement {
    /// Returns the brokers and the partitions that match `is_included`. A broker that cannot accept
    /// replicas for any reason is treated as cordoned.
    pub(super) fn snapshot(&self, is_included: impl Fn(&TopicPartition) -> bool) -> Cluster {
        let mut topics: Vec<Topic> = Vec::new();
        for (key, known) in self.partitions.iter().filter(|(key, _)| is_included(key)) {
            let partition = partition(key, known);
            match topics.last_mut().filter(|topic| topic.name == key.topic) {
                Some(topic) => topic.partitions.push(partition),
                None => topics.push(Topic::new(Arc::clone(&key.topic), vec![partition])),
            }
        }
        Cluster::new(self.brokers.values().map(broker).collect(), topics)
    }
}

fn broker(known: &Broker) -> balancer::Broker {
    balancer::Broker {
        rack: known.node.rack.clone(),
        is_cordoned: known.ineligibility_reason().is_some(),
        directories: known.online().map(directory).collect(),
        ..balancer::Broker::new(NodeId(known.node.id), known.state)
    }
}

fn directory(known: &LogDirDescription) -> Directory {
    let mut directory = Directory {
        path: known.path.clone(),
        is_cordoned: known.is_cordoned,
        ..Directory::with_volume(known.total_bytes.unwrap_or(-1), known.usable_bytes.unwrap_or(-1))
    };
    for log in &known.replicas {
        directory.add_log(log.partition.clone(), log.size, log.is_future);
    }
    directory
}

fn partition(key: &TopicPartition, known: &Partition) -> balancer::Partition {
    balancer::Partition {
        leader: known.leader.map(NodeId),
        in_sync: NodeId::from_wire(&known.in_sync),
        adding: NodeId::from_wire(&known.adding),
        removing: NodeId::from_wire(&known.removing),
        ..balancer::Partition::new(key.clone(), NodeId::from_wire(&known.replicas))
    }
}
