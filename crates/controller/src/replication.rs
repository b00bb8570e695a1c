//! Automatic replication: a replication factor or a `min.insync.replicas` that nobody has chosen
//! follows the size of the cluster.
//!
//! A topic's mark says which of the two values are automatic. It is written with the topic, and a
//! client that sets a value removes that part of the mark. [`Policy`] says what a marked topic should
//! have. The balancer adds and removes the replicas, in every mode, and the controller adjusts the
//! minimum with each of the balancer's commands.
//!
//! The minimum is an ordinary override on the topic, so that every broker applies it. It rises only
//! while all partitions have three in-sync replicas, so the change never rejects a write. It is
//! removed only when no partition has three replicas left.

mod changes;
mod marks;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::{BalancerValues, OTTLA_REPLICATION_AUTOMATIC};
use ottla_metadata::config::{Values, tiering};
use ottla_metadata::topic_rules::{AUDIT_TOPIC, TopicRules};
use ottla_metadata::version::AUDIT_REPLICAS_FEATURE;
use ottla_metadata::{ConfigResource, MetadataImage, PartitionImage, TopicImage};
use ottla_wire::messages::MetadataRecord;

use self::marks::Flag;
pub(crate) use self::marks::Mark;
use crate::balancer::is_decommissioned;

/// The replication factor in a cluster that has enough brokers.
const REPLICAS: usize = 3;

pub(crate) const MIN_ISR: &str = "min.insync.replicas";

/// The minimum for a topic with at least [`REPLICAS`] replicas.
const RAISED_MIN_ISR: &str = "2";

/// The internal topics that have their own setting for the minimum, with the prefix of their settings.
/// The cluster's `min.insync.replicas` does not replace their default.
const OWN_MIN_ISR: [(&str, &str); 3] = [
    ("__share_group_state", "share.coordinator.state.topic"),
    ("__transaction_state", "transaction.state.log"),
    (tiering::SEGMENTS_TOPIC, "remote.log.metadata.topic"),
];

/// Returns the record that turns automatic replication on in a new cluster, unless the controller's
/// configuration file turns it off.
#[must_use]
pub fn bootstrap_record(file: &Values) -> Option<MetadataRecord> {
    (configured(BalancerValues { cluster: None, file }) != Some(false))
        .then(|| Flag::Automatic.record())
}

/// The replication that a cluster's topics should have.
pub struct Policy<'a> {
    image: &'a MetadataImage,
    /// The controller's configuration file.
    file: &'a Values,
    is_enabled: bool,
    /// The brokers' `min.insync.replicas`, if an operator has set it.
    chosen_min_isr: Option<&'a str>,
    /// The registered brokers that are not being decommissioned. Fenced brokers count.
    brokers: Vec<NodeId>,
}

impl<'a> Policy<'a> {
    /// Reads the policy from the metadata and the controller's configuration file.
    #[must_use]
    pub fn new(image: &'a MetadataImage, file: &'a Values) -> Self {
        let cluster = image.configs.get(&ConfigResource::all_brokers()).map(Arc::as_ref);
        let in_file = file.get(MIN_ISR).map(|value| value.trim());
        let in_cluster = cluster.and_then(|values| values.get(MIN_ISR)).map(|value| value.trim());
        // The controller itself sets the cluster's value to 1 when it enables eligible leader replicas.
        let is_chosen = |value: &&str| {
            *value != "1" || in_file == Some("1") || Flag::ChosenMinIsr.is_set(image)
        };
        let brokers = image.brokers.keys().copied();
        Self {
            image,
            file,
            is_enabled: configured(BalancerValues { cluster, file })
                .unwrap_or_else(|| Flag::Automatic.is_set(image)),
            chosen_min_isr: in_cluster.or(in_file).filter(is_chosen),
            brokers: brokers.filter(|id| !is_decommissioned(image, *id)).collect(),
        }
    }

    /// Returns the policy as it would be during a broker's decommission. If the broker is down, the
    /// others that are down are expected to leave too, or else none of them could be the first.
    pub(crate) fn without(mut self, id: NodeId) -> Self {
        let image = self.image;
        let is_down = |id: NodeId| image.broker(id).is_none_or(|broker| broker.fenced);
        self.brokers.retain(|other| *other != id && !(is_down(id) && is_down(*other)));
        self
    }

    /// Returns whether a change to a topic or a partition can create work.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.is_enabled || self.image.topics.id_of(AUDIT_TOPIC).is_some()
    }

    /// Returns whether a replica can be added, or the controller has something to adjust.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.needs_adoption()
            || self.stale_marks().next().is_some()
            || self.marked_topics().any(|(topic, mark)| {
                (mark.replicas && self.can_grow(topic))
                    || (mark.min_isr && self.min_isr_change(topic).is_some())
            })
    }

    /// Returns the number of replicas that a topic should have, if that number is automatic. A
    /// decommission does not take a topic below `ottla.topic.replication.factor.min`, or below a
    /// `min.insync.replicas` that an operator has chosen.
    pub(crate) fn replicas(&self, topic: &TopicImage, rules: &TopicRules) -> Option<usize> {
        let mark = self.mark(topic, Mark::stored(self.image, topic.id));
        if !mark.replicas {
            return None;
        }
        let own = self.own_min_isr(topic).filter(|_| !mark.min_isr);
        let chosen = own.or(self.chosen_min_isr.filter(|_| !self.has_default_min_isr(&topic.name)));
        let least = chosen.and_then(|value| value.parse().ok()).unwrap_or(1);
        let most = self.replicas_max(&topic.name);
        let mut counts = self.replicas_for_brokers(&topic.name).max(least)..most;
        let is_allowed =
            |count: &usize| rules.check_replication_factor(&topic.name, *count).is_ok();
        Some(counts.find(is_allowed).unwrap_or(most))
    }

    fn replicas_for_brokers(&self, topic: &str) -> usize {
        self.brokers.len().clamp(1, self.replicas_max(topic))
    }

    fn replicas_max(&self, topic: &str) -> usize {
        if topic != AUDIT_TOPIC {
            return REPLICAS;
        }
        let brokers = self.brokers.iter().filter_map(|id| self.image.broker(*id));
        let chosen = brokers.filter_map(|broker| broker.features.get(AUDIT_REPLICAS_FEATURE));
        let highest = chosen.filter_map(|range| usize::try_from(range.max).ok()).max();
        highest.unwrap_or(REPLICAS).max(1)
    }

    /// Returns the part of a stored mark that is in effect. The audit topic needs no stored mark, and
    /// follows the size of any cluster.
    fn mark(&self, topic: &TopicImage, stored: Mark) -> Mark {
        if &*topic.name == AUDIT_TOPIC {
            // An operator can set the minimum to 1 in order to repair the topic.
            return Mark { replicas: true, min_isr: self.own_min_isr(topic) != Some("1") };
        }
        let is_diskless =
            || self.image.configs.topic(&topic.name).is_some_and(|own| tiering::is_diskless(own));
        if self.is_enabled && !is_diskless() { stored } else { Mark::default() }
    }

    fn marked_topics(&self) -> impl Iterator<Item = (&'a TopicImage, Mark)> {
        let topics = &self.image.topics;
        let stored = Mark::all(self.image).filter_map(|(id, mark)| Some((topics.by_id(id)?, mark)));
        let audit = topics.by_name(AUDIT_TOPIC).map(|topic| (topic, Mark::default()));
        stored.chain(audit).map(|(topic, stored)| (&**topic, self.mark(topic, stored)))
    }

    fn stale_marks(&self) -> impl Iterator<Item = MetadataRecord> {
        let stale = Mark::all(self.image).filter(|(id, _)| self.image.topics.by_id(*id).is_none());
        stale.map(|(id, _)| Mark::default().record(id))
    }

    /// Returns whether an operator has just turned the feature on in an existing cluster.
    fn needs_adoption(&self) -> bool {
        self.is_enabled && !Flag::Automatic.is_set(self.image)
    }

    fn can_grow(&self, topic: &TopicImage) -> bool {
        let wanted = self.replicas_for_brokers(&topic.name);
        let is_open = |id: &NodeId| {
            self.image.broker(*id).is_some_and(|broker| broker.is_active() && !broker.is_cordoned())
        };
        topic.partitions.values().any(|partition| {
            self.registered_replicas(partition) < wanted
                && partition.has_leader()
                && !partition.is_reassigning()
                && self.brokers.iter().any(|id| !partition.replicas.contains(id) && is_open(id))
        })
    }

    fn registered_replicas(&self, partition: &PartitionImage) -> usize {
        partition.replicas.iter().filter(|id| self.image.broker(**id).is_some()).count()
    }

    /// Returns how to change a topic's automatic minimum now, if at all.
    fn min_isr_change(&self, topic: &TopicImage) -> Option<MinIsrChange> {
        let partitions = || topic.partitions.values();
        let is_replicated = |partition: &PartitionImage| {
            partition.isr.iter().filter(|id| !partition.removing.contains(id)).count() >= REPLICAS
        };
        let current = self.own_min_isr(topic);
        let has_default = self.has_default_min_isr(&topic.name);
        if has_default
            && current != Some(RAISED_MIN_ISR)
            && partitions().all(|partition| is_replicated(partition))
        {
            return Some(MinIsrChange::Raise);
        }
        // A replica on an unregistered broker counts while another broker can take its place.
        let copies = |partition: &PartitionImage| match self.brokers.len() {
            REPLICAS.. => partition.replicas.len(),
            _ => self.registered_replicas(partition),
        };
        let is_small = || partitions().all(|partition| copies(partition) < REPLICAS);
        // The change clears the eligible leader replicas, which an offline partition needs.
        let is_online = || partitions().all(|partition| partition.has_leader());
        (current.is_some() && (!has_default || is_small()) && is_online())
            .then_some(MinIsrChange::Remove)
    }

    /// Returns false if the operator's value for the brokers applies to the topic.
    fn has_default_min_isr(&self, topic: &str) -> bool {
        self.chosen_min_isr.is_none()
            || topic == AUDIT_TOPIC
            || OWN_MIN_ISR.iter().any(|(name, _)| *name == topic)
    }

    fn own_min_isr(&self, topic: &TopicImage) -> Option<&'a str> {
        self.image.configs.topic(&topic.name)?.get(MIN_ISR).map(|value| value.trim())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum MinIsrChange {
    Raise,
    /// Leaves the topic with the brokers' value.
    Remove,
}

/// Returns the value of `ottla.replication.automatic`, if it is set.
fn configured(values: BalancerValues<'_>) -> Option<bool> {
    let name = OTTLA_REPLICATION_AUTOMATIC.name();
    let value = values.cluster.and_then(|cluster| cluster.get(name)).or(values.file.get(name))?;
    value.trim().to_ascii_lowercase().parse().ok()
}
