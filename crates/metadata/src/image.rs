//! The cluster's metadata at a given offset in the metadata log.
//!
//! Images are built from persistent maps and reference-counted values. Cloning only increments a
//! few reference counts, and two images that differ in one partition share everything else.
mod apply;
mod broker;
mod config;
mod consistency;
mod machines;
mod origin;
mod partition;
mod security;
mod snapshot;
mod topic;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_wire::messages::RegisterControllerRecord;
use ottla_wire::{TopicIdPartition, Uuid};

pub use apply::ApplyError;
pub use broker::{BrokerImage, Endpoint, VersionRange};
pub use config::{ConfigResource, Configs, ResourceType};
pub use machines::machine_feature;
pub use partition::{LeaderRecovery, NO_LEADER, PartitionImage, directory};
pub use security::{AclChanges, QuotaEntity, QuotaTracker, Security};
pub(crate) use topic::diff_key;
pub use topic::{TopicImage, Topics};

use crate::config::tiering;
use crate::version::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion};

/// Identifies the last record included in an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Provenance {
    /// Offset of the last record, or −1 if there is none yet.
    pub offset: i64,
    /// The quorum epoch in which the record was appended.
    pub epoch: LeaderEpoch,
    /// The record's append time, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
}

impl Provenance {
    /// Before the first record.
    pub const EMPTY: Self = Self { offset: -1, epoch: LeaderEpoch::NONE, timestamp_ms: -1 };
}

/// The cluster's metadata at a given offset in the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub struct MetadataImage {
    pub provenance: Provenance,
    pub topics: Topics,
    pub brokers: OrdMap<NodeId, Arc<BrokerImage>>,
    pub controllers: OrdMap<NodeId, Arc<RegisterControllerRecord>>,
    pub configs: Configs,
    /// Finalized feature levels by name, including metadata.version. Level zero is never stored.
    pub features: Arc<BTreeMap<String, i16>>,
    /// kraft.version, which comes from the log's control records, not from a metadata record.
    pub kraft_version: i16,
    /// The first producer ID that has not been allocated to a block.
    pub next_producer_id: i64,
    pub security: Security,
}

impl MetadataImage {
    /// Returns the image before any record is applied.
    #[must_use]
    pub fn empty() -> Self {
        Self {
            provenance: Provenance::EMPTY,
            topics: Topics::default(),
            brokers: OrdMap::new(),
            controllers: OrdMap::new(),
            configs: Configs::default(),
            features: Arc::default(),
            kraft_version: 0,
            next_producer_id: 0,
            security: Security::default(),
        }
    }

    /// Returns true if the image is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let empty = Self { provenance: self.provenance, ..Self::empty() };
        *self == empty
    }

    /// Returns a feature's finalized level, or zero if it is not finalized.
    #[must_use]
    pub fn feature_level(&self, name: &str) -> i16 {
        if name == KRAFT_VERSION {
            return self.kraft_version;
        }
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Returns the finalized metadata.version, if any.
    #[must_use]
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.features.get(METADATA_VERSION).map(|level| MetadataVersion(*level))
    }

    /// Looks up a broker by ID, whether or not it is fenced.
    #[must_use]
    pub fn broker(&self, id: NodeId) -> Option<&BrokerImage> {
        self.brokers.get(&id).map(Arc::as_ref)
    }

    /// Looks up a partition.
    #[must_use]
    pub fn partition(&self, topic: Uuid, partition: i32) -> Option<&PartitionImage> {
        self.topics.by_id(topic)?.partition(partition)
    }

    /// Returns true if an in-sync replica other than `replica` is able to lead the partition.
    #[must_use]
    pub fn can_lead_without(&self, partition: &PartitionImage, replica: NodeId) -> bool {
        self.successors(partition, replica).next().is_some()
    }

    /// Returns the in-sync replicas other than `replica` that are able to lead the partition.
    pub fn successors(
        &self,
        partition: &PartitionImage,
        replica: NodeId,
    ) -> impl Iterator<Item = NodeId> {
        partition.isr.iter().copied().filter(move |other| *other != replica).filter(|other| {
            self.broker(*other).is_some_and(|broker| {
                let directory = partition.directory_of(*other);
                broker.is_active() && directory.is_some_and(|id| broker.has_online_directory(id))
            })
        })
    }

    /// Returns true if another broker can take a partition over from `replica`, either as an in-sync
    /// replica or through a diskless failover.
    #[must_use]
    pub fn can_replace(&self, key: TopicIdPartition, replica: NodeId) -> bool {
        let Some(topic) = self.topics.by_id(key.topic_id) else { return false };
        let Some(partition) = topic.partition(key.partition) else { return false };
        if self.can_lead_without(partition, replica) {
            return true;
        }
        let mut others = self.brokers.values().filter(|other| other.id != replica);
        self.configs.topic(&topic.name).is_some_and(|own| tiering::is_diskless(own))
            && others.any(|other| {
                let directory = partition.directory_of(other.id);
                other.is_failover_target()
                    && directory.is_none_or(|id| other.has_online_directory(id))
            })
    }

    /// Returns the diskless topics, sorted by name.
    pub fn diskless_topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        let diskless = self.configs.iter().filter(|(resource, own)| {
            resource.kind == ResourceType::Topic && tiering::is_diskless(own)
        });
        diskless.filter_map(|(resource, _)| self.topics.by_name(&resource.name))
    }
}

impl Default for MetadataImage {
    fn default() -> Self {
        Self::empty()
    }
}
