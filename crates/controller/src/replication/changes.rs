//! The records that mark topics, remove marks, and adjust automatic minimums.

use ottla_metadata::config::broker::DEFAULT_REPLICATION_FACTOR;
use ottla_metadata::config::{Values, tiering};
use ottla_metadata::topic_rules::{AUDIT_TOPIC, INTERNAL_TOPICS, SERVICE_TOPICS};
use ottla_metadata::{ConfigResource, ResourceType, TopicImage};
use ottla_wire::additions::{Addition as _, DefaultReplication};
use ottla_wire::messages::MetadataRecord;
use ottla_wire::messages::create_topics_request::CreatableTopic;

use super::{Flag, MIN_ISR, Mark, MinIsrChange, OWN_MIN_ISR, Policy, RAISED_MIN_ISR, REPLICAS};
use crate::configs::config_record;
use crate::controller::Controller;

/// Maximum number of stale marks, and of minimums, that one command changes.
const CHANGES_MAX: usize = 1000;

/// The decisions of automatic replication for a new topic.
pub(crate) struct TopicDefaults {
    pub mark: Mark,
    /// The replication factor, if it is automatic.
    pub replicas: Option<usize>,
    has_default_min_isr: bool,
}

impl TopicDefaults {
    /// Returns the overrides of the topic, which is created with `factor` replicas.
    pub fn overrides(&self, requested: &Values, factor: usize) -> Values {
        let mut overrides = requested.clone();
        if self.mark.min_isr {
            overrides.remove(MIN_ISR);
            if self.has_default_min_isr && factor >= REPLICAS {
                overrides.insert(MIN_ISR.to_owned(), RAISED_MIN_ISR.to_owned());
            }
        }
        overrides
    }
}

impl Controller {
    pub(crate) fn replication_policy(&self) -> Policy<'_> {
        Policy::new(&self.image, self.settings.server.values())
    }

    /// Determines which values of a new topic are automatic.
    pub(crate) fn topic_defaults(&self, topic: &CreatableTopic, configs: &Values) -> TopicDefaults {
        let policy = self.replication_policy();
        let applies =
            policy.is_enabled && !tiering::is_diskless(configs) && topic.name != AUDIT_TOPIC;
        // A malformed field is ignored, like an unknown one.
        let field = DefaultReplication::find(&topic.unknown_tagged_fields).ok().flatten();
        let is_unset = topic.replication_factor == -1
            && !self.settings.server.is_configured(DEFAULT_REPLICATION_FACTOR);
        let mark = Mark {
            replicas: applies && topic.assignments.is_empty() && (is_unset || field.is_some()),
            min_isr: applies
                && (!configs.contains_key(MIN_ISR)
                    || field.is_some_and(|field| field.includes_min_isr)),
        };
        TopicDefaults {
            mark,
            replicas: mark.replicas.then(|| policy.replicas_for_brokers(&topic.name)),
            has_default_min_isr: policy.has_default_min_isr(&topic.name),
        }
    }

    /// Returns the record for a topic whose replication factor an operator has chosen.
    pub(crate) fn fix_replicas(&self, topic: &str) -> Option<MetadataRecord> {
        let id = self.image.topics.id_of(topic)?;
        Mark { replicas: false, ..Mark::stored(&self.image, id) }.change(&self.image, id)
    }

    /// Returns whether a resource is a topic whose `min.insync.replicas` the controller sets.
    pub(crate) fn has_automatic_min_isr(&self, resource: &ConfigResource) -> bool {
        let topic = self.image.topics.by_name(&resource.name);
        topic.filter(|_| resource.kind == ResourceType::Topic).is_some_and(|topic| {
            self.replication_policy().mark(topic, Mark::stored(&self.image, topic.id)).min_isr
        })
    }

    /// Returns the record for a resource whose `min.insync.replicas` an operator has chosen.
    pub(crate) fn fix_min_isr(&self, resource: &ConfigResource) -> Option<MetadataRecord> {
        if resource.kind == ResourceType::Topic {
            let id = self.image.topics.id_of(&resource.name)?;
            return Mark { min_isr: false, ..Mark::stored(&self.image, id) }
                .change(&self.image, id);
        }
        let is_new = *resource == ConfigResource::all_brokers()
            && Flag::Automatic.is_set(&self.image)
            && !Flag::ChosenMinIsr.is_set(&self.image);
        is_new.then(|| Flag::ChosenMinIsr.record())
    }

    /// Returns the records that bring the marks and the minimums up to date. The topics for which
    /// `is_changing` is true wait, because the same batch changes their partitions.
    pub(crate) fn maintain_replication(
        &self,
        is_changing: impl Fn(&str) -> bool,
    ) -> Vec<MetadataRecord> {
        let policy = self.replication_policy();
        let mut records: Vec<_> = policy.stale_marks().take(CHANGES_MAX).collect();
        if policy.needs_adoption() {
            records.push(Flag::Automatic.record());
            records.extend(policy.adoptions());
        }
        let topics = policy.marked_topics().filter(|(_, mark)| mark.min_isr);
        let changes = topics
            .filter_map(|(topic, _)| Some((topic, policy.min_isr_change(topic)?)))
            .filter(|(topic, _)| !is_changing(&topic.name));
        for (topic, change) in changes.take(CHANGES_MAX) {
            let value = (change == MinIsrChange::Raise).then(|| RAISED_MIN_ISR.to_owned());
            let record = config_record(&ConfigResource::topic(&topic.name), MIN_ISR, value);
            // Applying the record that clears them takes a pass over all partitions.
            let cleared = has_eligible_replicas(topic)
                .then(|| self.clear_elr_records(std::slice::from_ref(&record)));
            records.push(record);
            records.extend(cleared.into_iter().flatten());
        }
        records
    }
}

impl Policy<'_> {
    /// Returns the marks for the internal topics of an existing cluster. The values that the
    /// controller's file sets stay as they are, and so does a factor above the default.
    fn adoptions(&self) -> impl Iterator<Item = MetadataRecord> {
        let names = INTERNAL_TOPICS.into_iter().chain(SERVICE_TOPICS);
        let names = names.filter(|name| *name != AUDIT_TOPIC);
        names.filter_map(|name| {
            let topic = self.image.topics.by_name(name)?;
            let own = OWN_MIN_ISR.iter().find(|(own, _)| *own == name).map(|(_, prefix)| *prefix);
            let prefix = own.or((name == "__consumer_offsets").then_some("offsets.topic"));
            let is_set = |suffix: &str| {
                let setting = prefix.map(|prefix| format!("{prefix}.{suffix}"));
                setting.is_some_and(|setting| self.file.keys().any(|key| key.ends_with(&setting)))
            };
            // A broker has given the topics with their own setting a value of 1 or 2.
            let has_default = match self.own_min_isr(topic) {
                None => true,
                Some(value) => own.is_some() && !is_set("min.isr") && matches!(value, "1" | "2"),
            };
            let is_large = topic.partitions.values().any(|it| it.replicas.len() > REPLICAS);
            let replicas = !is_large && !is_set("replication.factor");
            Mark { replicas, min_isr: has_default }.change(self.image, topic.id)
        })
    }
}

fn has_eligible_replicas(topic: &TopicImage) -> bool {
    let mut partitions = topic.partitions.values();
    partitions.any(|partition| !partition.elr.is_empty() || !partition.last_known_elr.is_empty())
}
