//! Applies records on top of a metadata image and tracks what they change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use ottla_ids::NodeId;
use ottla_wire::Uuid;
use ottla_wire::messages::MetadataRecord;

use crate::image::{ApplyError, ConfigResource, MetadataImage, Provenance, ResourceType};

#[cfg(test)]
mod tests;

/// Whether a topic was created, changed or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicChangeKind {
    Created,
    Changed,
    Deleted,
}

/// The changes to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChange {
    pub name: Arc<str>,
    pub kind: TopicChangeKind,
    /// Partitions that were created, changed, or deleted with their topic.
    pub partitions: BTreeSet<i32>,
}

/// The differences between two images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Keyed by topic ID. A topic that was deleted and recreated with the same name appears twice.
    pub topics: BTreeMap<Uuid, TopicChange>,
    /// Brokers registered, changed or unregistered.
    pub brokers: BTreeSet<NodeId>,
    pub controllers: BTreeSet<NodeId>,
    /// Resources whose configuration changed, including deleted topics.
    pub configs: BTreeSet<ConfigResource>,
    pub features: bool,
    pub producer_ids: bool,
    pub acls: bool,
    pub scram: bool,
    pub delegation_tokens: bool,
    pub client_quotas: bool,
}

impl Changes {
    /// Returns true if nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A base image and the next image being built from it.
#[derive(Clone, Debug)]
pub struct MetadataDelta {
    base: MetadataImage,
    next: MetadataImage,
    changes: Changes,
}

impl MetadataDelta {
    /// Creates an empty delta.
    #[must_use]
    pub fn new(base: MetadataImage) -> Self {
        Self { next: base.clone(), base, changes: Changes::default() }
    }

    /// Computes the delta between two images, for example after loading a snapshot.
    #[must_use]
    pub fn between(base: MetadataImage, next: MetadataImage) -> Self {
        let changes = difference(&base, &next);
        Self { base, next, changes }
    }

    /// Applies one record.
    ///
    /// # Errors
    /// Returns [`ApplyError`] and leaves the delta unchanged if the record is inconsistent with the
    /// image.
    pub fn apply(&mut self, record: &MetadataRecord) -> Result<(), ApplyError> {
        let removed = match record {
            MetadataRecord::RemoveTopic(record) => self.next.topics.by_id(record.topic_id).cloned(),
            _ => None,
        };
        self.next.apply(record)?;
        if let Some(topic) = removed {
            self.track_deletion(topic.id, &topic.name);
        } else {
            self.track_change(record);
        }
        Ok(())
    }

    /// Returns the base image.
    #[must_use]
    pub fn base(&self) -> &MetadataImage {
        &self.base
    }

    /// Returns the image with all records applied so far. It still has the base image's provenance.
    #[must_use]
    pub fn next(&self) -> &MetadataImage {
        &self.next
    }

    /// Returns the changes so far.
    #[must_use]
    pub fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Returns the next image with the given provenance.
    #[must_use]
    pub fn image(&self, provenance: Provenance) -> MetadataImage {
        MetadataImage { provenance, ..self.next.clone() }
    }

    fn track_change(&mut self, record: &MetadataRecord) {
        use MetadataRecord as R;
        let changes = &mut self.changes;
        match record {
            R::RegisterBroker(record) => changes.brokers.extend([NodeId(record.broker_id)]),
            R::UnregisterBroker(record) => changes.brokers.extend([NodeId(record.broker_id)]),
            R::FenceBroker(record) => changes.brokers.extend([NodeId(record.id)]),
            R::UnfenceBroker(record) => changes.brokers.extend([NodeId(record.id)]),
            R::BrokerRegistrationChange(record) => {
                changes.brokers.extend([NodeId(record.broker_id)])
            }
            R::RegisterController(record) => {
                changes.controllers.extend([NodeId(record.controller_id)])
            }
            R::UnregisterController(record) => {
                changes.controllers.extend([NodeId(record.controller_id)]);
            }
            R::Topic(record) => self.track_topic(record.topic_id, None),
            R::Partition(record) => self.track_topic(record.topic_id, Some(record.partition_id)),
            R::PartitionChange(record) => {
                self.track_topic(record.topic_id, Some(record.partition_id));
            }
            R::ClearElr(_) => self.track_cleared_elr(),
            R::Config(record) => {
                if let Some(kind) = ResourceType::from_code(record.resource_type) {
                    let name = record.resource_name.clone();
                    changes.configs.insert(ConfigResource { kind, name });
                }
            }
            R::FeatureLevel(_) => changes.features = true,
            R::ProducerIds(_) => changes.producer_ids = true,
            R::AccessControlEntry(_) | R::RemoveAccessControlEntry(_) => {
                changes.acls = true;
            }
            R::UserScramCredential(_) | R::RemoveUserScramCredential(_) => {
                changes.scram = true;
            }
            R::DelegationToken(_) | R::RemoveDelegationToken(_) => {
                changes.delegation_tokens = true;
            }
            R::ClientQuota(_) => changes.client_quotas = true,
            _ => {}
        }
    }

    fn track_topic(&mut self, id: Uuid, partition: Option<i32>) {
        let Some(topic) = self.next.topics.by_id(id) else { return };
        let created = self.base.topics.by_id(id).is_none();
        let change = self.changes.topics.entry(id).or_insert_with(|| TopicChange {
            name: topic.name.clone(),
            kind: if created { TopicChangeKind::Created } else { TopicChangeKind::Changed },
            partitions: BTreeSet::new(),
        });
        change.partitions.extend(partition);
    }

    fn track_deletion(&mut self, id: Uuid, name: &Arc<str>) {
        let resource = ConfigResource::topic(name);
        if self.base.configs.get(&resource).is_some() {
            self.changes.configs.insert(resource);
        } else {
            self.changes.configs.remove(&resource);
        }
        match self.base.topics.by_id(id) {
            // The topic was created and deleted within this delta, so no published image contains
            // it.
            None => {
                self.changes.topics.remove(&id);
            }
            Some(topic) => {
                let partitions = topic.partitions.keys().copied().collect();
                let name = name.clone();
                let change = TopicChange { name, kind: TopicChangeKind::Deleted, partitions };
                self.changes.topics.insert(id, change);
            }
        }
    }

    fn track_cleared_elr(&mut self) {
        for (id, change) in topic_changes(&self.base, &self.next) {
            for partition in change.partitions {
                self.track_topic(id, Some(partition));
            }
        }
    }
}

/// Finds the differences between two images by comparison.
fn difference(base: &MetadataImage, next: &MetadataImage) -> Changes {
    Changes {
        topics: topic_changes(base, next),
        brokers: differing(&base.brokers, &next.brokers),
        controllers: differing(&base.controllers, &next.controllers),
        configs: base.configs.differing(&next.configs).into_iter().collect(),
        features: base.features != next.features,
        producer_ids: base.next_producer_id != next.next_producer_id,
        acls: base.security.acls != next.security.acls,
        scram: base.security.scram != next.security.scram,
        delegation_tokens: base.security.delegation_tokens != next.security.delegation_tokens,
        client_quotas: base.security.client_quotas != next.security.client_quotas,
    }
}

fn topic_changes(base: &MetadataImage, next: &MetadataImage) -> BTreeMap<Uuid, TopicChange> {
    let mut changes = BTreeMap::new();
    for id in base.topics.differing_ids(&next.topics) {
        let (topic, kind, partitions) = match (base.topics.by_id(id), next.topics.by_id(id)) {
            (Some(old), Some(new)) => {
                (new, TopicChangeKind::Changed, differing(&old.partitions, &new.partitions))
            }
            (None, Some(new)) => {
                (new, TopicChangeKind::Created, new.partitions.keys().copied().collect())
            }
            (Some(old), None) => {
                (old, TopicChangeKind::Deleted, old.partitions.keys().copied().collect())
            }
            (None, None) => continue,
        };
        changes.insert(id, TopicChange { name: topic.name.clone(), kind, partitions });
    }
    changes
}

fn differing<K: Copy + Ord, V: PartialEq>(
    base: &OrdMap<K, Arc<V>>,
    next: &OrdMap<K, Arc<V>>,
) -> BTreeSet<K> {
    base.diff(next).map(|item| *crate::image::diff_key(item)).collect()
}
