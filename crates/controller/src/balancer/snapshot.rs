//! Converts metadata to the planner's input. Sizes and traffic are not part of the metadata.

use std::sync::Arc;

use ottla_balancer::{Broker, BrokerState, Cluster, Departure, Partition, Storage, Topic};
use ottla_ids::NodeId;
use ottla_metadata::config::broker::OTTLA_DECOMMISSION;
use ottla_metadata::config::{Values, tiering};
use ottla_metadata::topic_rules::TopicRules;
use ottla_metadata::{BrokerImage, ConfigResource, MetadataImage, PartitionImage, TopicImage};
use ottla_wire::TopicPartition;

use crate::replication::Policy;

/// Returns the brokers and partitions in `image`. `file` is the controller's configuration file.
#[must_use]
pub fn snapshot(image: &MetadataImage, file: &Values) -> Cluster {
    let policy = Policy::new(image, file);
    let defaults = image.configs.get(&ConfigResource::all_brokers());
    let rules = TopicRules::new(defaults.map(Arc::as_ref), file);
    let brokers = image.brokers.values().map(|known| broker(known));
    let topics = image.topics.iter().map(|known| Topic {
        replicas_wanted: policy.replicas(known, &rules),
        ..topic(image, known)
    });
    let mut cluster = Cluster::new(brokers.collect(), topics.collect());
    for broker in &mut cluster.brokers {
        broker.departure = is_decommissioned(image, broker.id).then_some(Departure::Decommissioned);
    }
    cluster
}

/// Returns whether a node is being decommissioned.
#[must_use]
pub fn is_decommissioned(image: &MetadataImage, id: NodeId) -> bool {
    let own = image.configs.get(&ConfigResource::broker(id));
    let value = own.and_then(|own| own.get(OTTLA_DECOMMISSION.name()));
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn broker(known: &BrokerImage) -> Broker {
    let state = if known.is_active() { BrokerState::Live } else { BrokerState::Fenced };
    Broker {
        rack: known.rack.clone(),
        is_cordoned: known.is_cordoned(),
        supports_tiering: !known.lacks_tiering(),
        supports_diskless: known.supports_diskless(),
        ..Broker::new(known.id, state)
    }
}

fn topic(image: &MetadataImage, known: &TopicImage) -> Topic {
    let storage = match image.configs.topic(&known.name) {
        Some(own) if tiering::is_diskless(own) => Storage::Diskless,
        Some(own) if tiering::is_enabled(own) => Storage::Tiered,
        _ => Storage::Local,
    };
    let partitions = known.partitions.iter().map(|(index, item)| {
        partition(image, TopicPartition::new(Arc::clone(&known.name), *index), item)
    });
    Topic { storage, ..Topic::new(Arc::clone(&known.name), partitions.collect()) }
}

fn partition(image: &MetadataImage, key: TopicPartition, known: &PartitionImage) -> Partition {
    let replicas = known.replicas.iter().zip(&known.directories);
    let offline = replicas.filter(|(id, directory)| {
        image.broker(**id).is_some_and(|broker| !broker.has_online_directory(**directory))
    });
    Partition {
        key,
        leader: known.has_leader().then_some(known.leader),
        replicas: known.replicas.clone(),
        in_sync: known.isr.clone(),
        adding: known.adding.clone(),
        removing: known.removing.clone(),
        offline: offline.map(|(id, _)| *id).collect(),
        bytes_in: 0.0,
        is_resting: false,
    }
}
