//! Creates and updates a mirror's topics from the source's descriptions.

use std::collections::BTreeSet;

use ottla_metadata::config::{Values, topic};
use ottla_metadata::{ConfigResource, TopicImage};
use ottla_mirror::command::{Lineage, Outcome, SourceTopic};
use ottla_mirror::config::MirrorConfig;
use ottla_mirror::state::{
    Handover, Mirror, MirrorPartition, MirrorTopic, Origin, Phase, Rejection, Status, Stored,
    scoped,
};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::MetadataRecord;
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::{TopicIdPartition, Uuid};

use super::commands::RECORDS_PER_STEP;
use super::guards::check_storage;
use super::partitions::{epoch_above, transition};
use crate::MutationQuota;
use crate::api_error::ApiError;
use crate::controller::{Controller, RECORDS_PER_REQUEST_MAX};
use crate::mutation_quota::Mutations;
use crate::replication::Mark;
use crate::rng::SeededRng;

/// One command's work on a mirror's topics.
struct TopicSync<'a> {
    controller: &'a Controller,
    mirror: &'a str,
    config: MirrorConfig,
    source_cluster_id: String,
    rng: &'a mut SeededRng,
    mutations: Mutations,
    now_ms: i64,
    /// The source's topic IDs that this command has given to new topics.
    used_ids: BTreeSet<Uuid>,
}

/// Why a topic is not mirrored. See [`Rejection`].
struct Refusal {
    reason: String,
    status: Status,
}

impl Controller {
    pub(super) fn sync_topics(
        &self,
        name: &str,
        mirror: &Mirror,
        topics: &[SourceTopic],
        rng: &mut SeededRng,
        now: MonotonicMillis,
        outcome: &mut Outcome,
    ) -> Result<Vec<MetadataRecord>, String> {
        if !topics.is_sorted_by(|one, next| one.name < next.name) {
            return Err("The topics of a mirror command must be sorted and distinct.".to_owned());
        }
        let mut sync = TopicSync {
            controller: self,
            mirror: name,
            config: MirrorConfig::new(&mirror.properties, &mirror.started)?,
            source_cluster_id: mirror.source_cluster_id.clone().unwrap_or_default(),
            rng,
            mutations: Mutations::new(MutationQuota::default(), 0, 0, now),
            now_ms: self.wall_time(now),
            used_ids: BTreeSet::new(),
        };
        let mut records = Vec::new();
        for source in topics {
            if records.len() >= RECORDS_PER_STEP {
                outcome.is_partial = true;
                break;
            }
            let entry = MirrorTopic::get(&self.image, &source.name).filter(|entry| {
                entry.belongs_to(name) && !entry.is_superseded(&self.image, source.topic_id)
            });
            match entry {
                None => records.extend(sync.start_or_reject(source, outcome)),
                Some(entry) if entry.status == Status::Stopped => {}
                Some(entry) => match sync.update(source, entry) {
                    Ok(changes) => records.extend(changes),
                    Err(Refusal { reason, .. }) => {
                        outcome
                            .errors
                            .push(format!("Topic '{}' cannot be updated: {reason}", source.name));
                    }
                },
            }
        }
        records.extend(self.clear_elr_records(&records));
        Ok(records)
    }
}

impl TopicSync<'_> {
    fn start_or_reject(
        &mut self,
        source: &SourceTopic,
        outcome: &mut Outcome,
    ) -> Vec<MetadataRecord> {
        let key = scoped(self.mirror, &source.name);
        let known = Rejection::get(&self.controller.image, &key);
        if known.as_ref().is_some_and(|known| known.status != Status::Active) {
            return Vec::new();
        }
        match self.start(source) {
            Ok(mut records) => {
                outcome.topics.push(source.name.clone());
                records.extend(known.map(|_| Rejection::removal(&key)));
                records
            }
            Err(Refusal { status: Status::Stopped, .. })
                if let Some(entry) = self.released(source) =>
            {
                let entry = MirrorTopic { mirror: Some(self.mirror.to_owned()), ..entry };
                known
                    .map(|_| Rejection::removal(&key))
                    .into_iter()
                    .chain([entry.record(&source.name)])
                    .collect()
            }
            Err(Refusal { reason, status }) => {
                let rejection =
                    Rejection { reason, partitions: source.leader_epochs.len(), status };
                if known.as_ref() == Some(&rejection) {
                    Vec::new()
                } else {
                    vec![rejection.record(&key)]
                }
            }
        }
    }

    /// Returns the entry of a stopped copy of this topic that is in no mirror.
    fn released(&self, source: &SourceTopic) -> Option<MirrorTopic> {
        let origin =
            Origin { cluster_id: self.source_cluster_id.clone(), topic_id: source.topic_id };
        let entry = MirrorTopic::current(&self.controller.image, &source.name)?;
        (entry.mirror.is_none() && entry.source == origin).then_some(entry)
    }

    fn start(&mut self, source: &SourceTopic) -> Result<Vec<MetadataRecord>, Refusal> {
        let controller = self.controller;
        controller.check_mirror_support()?;
        let entry = MirrorTopic {
            mirror: Some(self.mirror.to_owned()),
            status: Status::Active,
            topic_id: source.topic_id,
            source: Origin {
                cluster_id: self.source_cluster_id.clone(),
                topic_id: source.topic_id,
            },
            started_ms: self.now_ms,
            copied: Values::new(),
            skipped: Values::new(),
            pinned: BTreeSet::new(),
            earlier_failover: source.lineage.as_ref().and_then(Lineage::last_failover),
        };
        match controller.image.topics.by_name(&source.name) {
            None => self.create(source, entry),
            Some(topic) => self.mirror_back(source, topic, entry),
        }
    }

    fn create(
        &mut self,
        source: &SourceTopic,
        mut entry: MirrorTopic,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let changes = self.config_changes(source, &mut entry)?;
        let configs = changes.into_iter().map(|(name, value)| CreatableTopicConfig {
            name,
            value,
            ..Default::default()
        });
        let topic = CreatableTopic {
            name: source.name.clone(),
            num_partitions: partition_count(source)?,
            replication_factor: -1,
            configs: configs.collect(),
            ..CreatableTopic::default()
        };
        let mut created = Vec::new();
        let result =
            self.controller.create_topic(&topic, self.rng, &mut self.mutations, &mut created)?;
        if !self.claim_topic_id(source) {
            entry.topic_id = result.topic_id;
        }
        for record in &mut created {
            if let MetadataRecord::Config(mark) = record
                && mark.name == Mark::key(result.topic_id)
            {
                mark.name = Mark::key(entry.topic_id);
            }
        }
        let mut records = vec![entry.record(&source.name)];
        records.extend(as_mirrored(created, entry.topic_id, source));
        Ok(records)
    }

    /// Returns true if a new topic can have the source's ID. Logs, offsets and objects of a deleted
    /// topic may still exist under its ID, so no ID is used twice.
    fn claim_topic_id(&mut self, source: &SourceTopic) -> bool {
        let Controller { image, settings, .. } = self.controller;
        let id = source.topic_id;
        let earlier = MirrorTopic::get(image, &source.name);
        let lineage = source.lineage.as_ref();
        !id.is_zero()
            && id != Uuid::ONE
            && image.topics.by_id(id).is_none()
            && earlier.is_none_or(|earlier| earlier.topic_id != id && earlier.source.topic_id != id)
            && lineage.is_none_or(|lineage| lineage.origin.cluster_id != settings.cluster_id)
            && self.used_ids.insert(id)
    }

    /// Turns an existing topic into a mirror of the cluster that has taken it over.
    fn mirror_back(
        &mut self,
        source: &SourceTopic,
        topic: &TopicImage,
        mut entry: MirrorTopic,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let handovers = self.handovers(source, topic)?;
        let mut overrides = self.controller.current_overrides(&ConfigResource::topic(&source.name));
        check_storage(&overrides)?;
        if topic::has_table(&overrides) {
            let reason = "The topic has an Iceberg table (ottla.iceberg.mode), from which truncated \
                          records cannot be removed.";
            return Err(reason.to_owned().into());
        }
        if topic.partitions.len() > source.leader_epochs.len() {
            return Err("The topic has more partitions here than on the source.".to_owned().into());
        }
        overrides.retain(|name, _| topic::kafka_names().any(|known| known == name));
        entry.copied = overrides;
        entry.topic_id = topic.id;

        let mut records = vec![entry.record(&source.name)];
        for ((index, partition), source_epoch) in topic.partitions.iter().zip(&source.leader_epochs)
        {
            // A partition that both clusters have added since the stop has nothing in common.
            let handover = handovers.get(*index as usize).copied().unwrap_or_default();
            let id = TopicIdPartition::new(topic.id, *index);
            let earlier = MirrorPartition::find(&self.controller.image, id).unwrap_or_default();
            let state = MirrorPartition {
                phase: Phase::Aligning(handover),
                reversed_epoch: Some(partition.leader_epoch.0),
                truncations: earlier.truncations,
                ..Default::default()
            };
            records.extend(transition(id, partition, &state, Some(*source_epoch)));
        }
        records.extend(self.update(source, entry)?);
        Ok(records)
    }

    /// Returns the points at which the source took a topic's partitions over from this cluster.
    fn handovers(
        &self,
        source: &SourceTopic,
        topic: &TopicImage,
    ) -> Result<Vec<Handover>, Refusal> {
        let Controller { image, settings, .. } = self.controller;
        let name = &source.name;
        let own = MirrorTopic::current(image, name);
        if let Some(own) = own.as_ref().filter(|own| own.handovers(image).is_none()) {
            let mirror = own.mirror.as_deref().unwrap_or_default();
            return Err(format!("Topic '{name}' already belongs to the mirror '{mirror}'.").into());
        }
        let this = Origin { cluster_id: settings.cluster_id.clone(), topic_id: topic.id };
        let lineage = source.lineage.as_ref().filter(|lineage| lineage.origin == this);
        if let Some(handovers) =
            lineage.and_then(|lineage| lineage.takeover(image, &settings.cluster_id, name))
        {
            return Ok(handovers.to_vec());
        }
        match lineage.map(|lineage| &lineage.handovers) {
            // A later stop on the other side must not make this topic read-only by itself.
            Some(None) => Err(Refusal {
                reason: format!(
                    "The source was still mirroring topic '{name}' from this cluster. To reverse the \
                     direction, promote or stop it there, and then --start it here."
                ),
                // After a reversal, the earlier mirror is expected to find copies of new topics.
                status: if Mirror::is_stopped(image, self.mirror) { Status::Stopped } else { Status::Paused },
            }),
            _ if own.is_some_and(|own| own.source.topic_id == source.topic_id) => Err(Refusal {
                reason: format!(
                    "Topic '{name}' was stopped and may have records that the source lacks. To mirror \
                     it again, delete it here, and then --start it."
                ),
                status: Status::Stopped,
            }),
            _ if topic.id == source.topic_id => Err(Refusal {
                reason: format!(
                    "Topic '{name}' already exists, and the source does not confirm that it has taken \
                     the topic over from this cluster. Delete it here, and then --start it."
                ),
                status: Status::Paused,
            }),
            _ => Err(format!(
                "Topic '{name}' already exists with another topic ID ({} instead of {}), and is never \
                 overwritten. Delete it here, or dismiss this failure with --stop.",
                topic.id, source.topic_id
            )
            .into()),
        }
    }

    /// Copies changed settings and added partitions.
    fn update(
        &mut self,
        source: &SourceTopic,
        mut entry: MirrorTopic,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let controller = self.controller;
        let before = entry.clone();
        let failover = source.lineage.as_ref().and_then(Lineage::last_failover);
        entry.earlier_failover = entry.earlier_failover.max(failover);
        let changes = self.config_changes(source, &mut entry)?;
        let resource = ConfigResource::topic(&source.name);
        let mut records =
            controller.config_records(&resource, changes.clone()).unwrap_or_else(|error| {
                // The next round tries again, and new partitions do not wait for that.
                let reason = Refusal::from(error).reason;
                entry.copied.clone_from(&before.copied);
                entry.skipped.extend(changes.into_iter().map(|(name, _)| (name, reason.clone())));
                Vec::new()
            });
        if entry != before {
            records.push(entry.record(&source.name));
        }
        let topic = controller.image.topics.by_id(entry.topic_id);
        if topic.is_some_and(|topic| topic.partitions.len() < source.leader_epochs.len()) {
            let request = CreatePartitionsTopic {
                name: source.name.clone(),
                count: partition_count(source)?,
                assignments: None,
                ..CreatePartitionsTopic::default()
            };
            let added = controller.added_partitions(&request, 0, self.rng, &mut self.mutations)?;
            records.extend(as_mirrored(added, entry.topic_id, source));
        }
        Ok(records)
    }

    /// Returns what has changed in the source's settings since they were last copied, and updates the
    /// entry. A value of `None` deletes a setting.
    fn config_changes(
        &self,
        source: &SourceTopic,
        entry: &mut MirrorTopic,
    ) -> Result<Vec<(String, Option<String>)>, String> {
        let configs = source.configs.clone()?;
        // A default in either cluster does not replace a value that was set here.
        let overrides = self.controller.image.configs.topic(&source.name);
        let is_set_here = |name: &str| {
            let own = overrides.and_then(|overrides| overrides.get(name));
            own.is_some_and(|own| {
                entry.copied.get(name) != Some(own) || entry.pinned.contains(name)
            })
        };
        let mut changes = Vec::new();
        let mut skipped = Values::new();
        for (name, value) in &configs {
            if let Err(reason) = self.check_config(name, value) {
                skipped.insert(name.clone(), reason);
            } else if (entry.copied.get(name) != Some(value) || entry.skipped.contains_key(name))
                && !(source.inherited.contains(name) && is_set_here(name))
            {
                changes.push((name.clone(), Some(value.clone())));
            }
        }
        let removed = entry.copied.keys().filter(|name| {
            !configs.contains_key(*name)
                && !self.config.properties_exclude.matches(name)
                && !is_set_here(name)
        });
        changes.extend(removed.map(|name| (name.clone(), None)));
        entry.pinned.retain(|name| changes.iter().all(|(changed, _)| changed != name));
        entry.copied = configs;
        entry.skipped = skipped;
        Ok(changes)
    }

    fn check_config(&self, name: &str, value: &str) -> Result<(), String> {
        if self.config.properties_exclude.matches(name) {
            return Err(format!(
                "The source has {value}, which topic.properties.exclude leaves out. Set it here before \
                 producers switch."
            ));
        }
        let entry = topic::find(name).ok_or("Ottla has no such setting.")?;
        entry.key.validate(value).map_err(|invalid| invalid.to_string())?;
        let alone = Values::from([(name.to_owned(), value.to_owned())]);
        check_storage(&alone)?;
        let checked = self.controller.check_object_storage(&Values::new(), &alone);
        checked.map_err(|error| Refusal::from(error).reason)
    }
}

fn partition_count(source: &SourceTopic) -> Result<i32, String> {
    match source.leader_epochs.len() {
        count @ ..=RECORDS_PER_REQUEST_MAX => Ok(count as i32),
        _ => {
            Err(format!("A mirrored topic can have at most {RECORDS_PER_REQUEST_MAX} partitions."))
        }
    }
}

/// Gives new partitions their mirror state, their topic ID, and a leader epoch above the source's.
fn as_mirrored(
    created: Vec<MetadataRecord>,
    topic_id: Uuid,
    source: &SourceTopic,
) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for mut record in created {
        match &mut record {
            MetadataRecord::Topic(topic) => topic.topic_id = topic_id,
            MetadataRecord::Partition(partition) => {
                let index = partition.partition_id;
                partition.topic_id = topic_id;
                partition.leader_epoch = epoch_above(source.leader_epochs[index as usize]);
                let name = MirrorPartition::name(TopicIdPartition::new(topic_id, index));
                records.push(MirrorPartition::default().record(&name));
            }
            _ => {}
        }
        records.push(record);
    }
    records
}

impl From<String> for Refusal {
    fn from(reason: String) -> Self {
        Self { reason, status: Status::Active }
    }
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        error.message.unwrap_or_else(|| error.code.message().to_owned()).into()
    }
}
