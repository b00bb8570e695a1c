//! Carries out the balancer's decisions.
//!
//! The balancer plans on another thread, from committed metadata that may be out of date by the time
//! its command arrives. The controller therefore skips every action whose basis has changed. It
//! writes the reassignments, their throttles and the [`Ledger`] in one batch, so no failover can
//! separate them. Every command also cleans up after the moves that have ended, and adjusts the
//! automatic values of `min.insync.replicas`.

mod snapshot;
#[cfg(test)]
mod tests;
mod throttles;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_balancer::{Actions, Ledger, Move, OwnMove, Rate, Reason};
use ottla_ids::NodeId;
use ottla_metadata::config::Values;
use ottla_metadata::{ConfigResource, MetadataImage, PartitionImage, ResourceType};
use ottla_wire::messages::{
    AlterPartitionReassignmentsResponse, MetadataRecord, PartitionChangeRecord,
};
use ottla_wire::{TopicIdPartition, TopicPartition};

pub use self::snapshot::{is_decommissioned, snapshot};
use self::throttles::Throttles;
use crate::configs::config_record;
use crate::controller::{Controller, ControllerResult};
use crate::partitions::change::Election;
use crate::replication::Mark;

/// The result of one of the balancer's rounds.
#[derive(Clone, Debug)]
pub struct BalancerCommand {
    /// The metadata from which the actions were planned.
    pub basis: Arc<MetadataImage>,
    pub actions: Actions,
    /// The throttle of each broker, in bytes per second.
    pub throttle: i64,
}

/// The partition changes of one command.
type Changes = BTreeMap<TopicPartition, PartitionChangeRecord>;

/// Returns the balancer's ledger.
#[must_use]
pub fn ledger(image: &MetadataImage) -> Ledger {
    let values = image.configs.get(&ledger_resource());
    values.map(|values| Ledger::from_values(values)).unwrap_or_default()
}

/// Returns the resource that stores the ledger. No broker has this ID, so brokers ignore the
/// resource, including Apache Kafka's, and clients cannot change it.
fn ledger_resource() -> ConfigResource {
    ConfigResource::broker(NodeId::NONE)
}

impl Controller {
    pub(crate) fn balance(&self, command: &BalancerCommand) -> ControllerResult {
        let before = ledger(&self.image);
        let mut ledger = before.clone();
        let unchanged = Actions {
            copying_brokers: before.copying_brokers.clone(),
            filled_brokers: before.filled_brokers.clone(),
            ..Actions::default()
        };
        let actions =
            if self.has_same_brokers(&command.basis) { &command.actions } else { &unchanged };
        ledger.copying_brokers.clone_from(&actions.copying_brokers);
        ledger.filled_brokers.clone_from(&actions.filled_brokers);

        let mut changes = Changes::new();
        let mut throttles = Throttles::new(&self.image, &before, command.throttle);
        ledger.moves.retain(|key, own| {
            let is_canceled = actions.cancels.contains(key);
            self.continue_move(key, own, is_canceled, &mut changes, &mut throttles)
        });
        for (planned, reason) in &actions.starts {
            if !changes.contains_key(&planned.partition)
                && let Some((record, own)) = self.start_move(&command.basis, planned, *reason)
            {
                changes.insert(planned.partition.clone(), record);
                if let Some(mut own) = own {
                    let partition = self.image.partition(own.topic_id, planned.partition.partition);
                    throttles.apply(&planned.partition, &mut own, partition.expect("it is moving"));
                    ledger.moves.insert(planned.partition.clone(), own);
                }
            }
        }

        // The throttles come first, so that no broker sees a move without them.
        let mut records = throttles.into_records(&mut ledger);
        records.extend(replace_ledger(&self.image, &ledger));
        let changing: BTreeSet<&str> = changes.keys().map(|key| &*key.topic).collect();
        records.extend(self.maintain_replication(|topic| changing.contains(topic)));
        records.extend(changes.into_values().map(MetadataRecord::PartitionChange));
        ControllerResult::new(records, AlterPartitionReassignmentsResponse::default())
    }

    /// Returns the records that hand partitions over to the operator who is reassigning them.
    pub(crate) fn disown_moves(&self, partitions: &[TopicPartition]) -> Vec<MetadataRecord> {
        let mut ledger = ledger(&self.image);
        if !partitions.iter().any(|key| ledger.moves.contains_key(key)) {
            return Vec::new();
        }
        partitions.iter().for_each(|key| ledger.disown(key));
        replace_ledger(&self.image, &ledger)
    }

    /// Returns the records that hand a broker's rates over to the operator who is changing them.
    pub(crate) fn disown_rates(
        &self,
        resource: &ConfigResource,
        changes: &[(String, Option<String>)],
    ) -> Vec<MetadataRecord> {
        let broker = resource.name.parse().ok().filter(|_| resource.kind == ResourceType::Broker);
        let (Some(broker), Some(stored)) = (broker, self.image.configs.get(&ledger_resource()))
        else {
            return Vec::new();
        };
        let is_changed = |rate: &Rate| changes.iter().any(|(name, _)| name == rate.setting());
        let keys = Rate::ALL.into_iter().filter(is_changed).map(|rate| rate.ledger_key(broker));
        let owned = keys.filter(|key| stored.contains_key(key));
        owned.map(|key| config_record(&ledger_resource(), &key, None)).collect()
    }

    /// Returns whether the brokers, the balancer's settings and its ledger are as in `basis`.
    fn has_same_brokers(&self, basis: &MetadataImage) -> bool {
        let image = &self.image;
        let resources = [ConfigResource::all_brokers(), ledger_resource()];
        image.brokers == basis.brokers
            && resources.iter().all(|item| image.configs.get(item) == basis.configs.get(item))
            && image
                .brokers
                .keys()
                .all(|id| is_decommissioned(image, *id) == is_decommissioned(basis, *id))
    }

    /// Throttles, cancels or cleans up after a move. Returns whether it stays in the ledger.
    fn continue_move(
        &self,
        key: &TopicPartition,
        own: &mut OwnMove,
        is_canceled: bool,
        changes: &mut Changes,
        throttles: &mut Throttles<'_>,
    ) -> bool {
        // A deleted topic has taken its throttled replica lists with it.
        let Some(partition) = self.image.partition(own.topic_id, key.partition) else {
            return false;
        };
        let id = TopicIdPartition::new(own.topic_id, key.partition);
        let record = if own.is_running(&partition.replicas, &partition.adding, &partition.removing)
        {
            own.follow_failover(&partition.replicas, &partition.removing);
            let cancellation = is_canceled.then(|| self.cancel_move(id, partition, own)).flatten();
            if cancellation.is_none() {
                throttles.apply(key, own, partition);
                return true;
            }
            cancellation
        } else if partition.is_reassigning() {
            throttles.hand_over(key, own);
            return true;
        } else if partition.replicas == own.to && partition.has_leader() {
            let mut change = self.change(id, partition, |broker| self.is_active(broker));
            change.election = Election::Preferred;
            change.build()
        } else {
            None
        };
        changes.extend(record.map(|record| (key.clone(), record)));
        throttles.release(key, own);
        false
    }

    /// Restores the original replicas in their original order, except that it never gives up a
    /// copy of the committed records for a replica that lacks them.
    fn cancel_move(
        &self,
        id: TopicIdPartition,
        partition: &PartitionImage,
        own: &OwnMove,
    ) -> Option<PartitionChangeRecord> {
        let mut change = self.change(id, partition, |broker| self.is_active(broker));
        let replicas = own.replicas_after_cancel(&partition.isr, &partition.elr);
        change.isr.retain(|broker| replicas.contains(broker));
        let is_intact = own.from.iter().all(|broker| partition.replicas.contains(broker));
        let has_leader = change.isr.iter().any(|broker| self.is_active(*broker));
        if !is_intact || !has_leader {
            return None;
        }
        assert!(
            change.isr.len() >= partition.isr.len().min(replicas.len()),
            "canceling a move drops an in-sync replica only if all others are in sync"
        );
        change.replicas = replicas;
        change.adding.clear();
        change.removing.clear();
        change.build()
    }

    /// Starts a move if its partition is unchanged. Also returns the ledger entry, unless the move
    /// copies nothing and is therefore complete at once.
    fn start_move(
        &self,
        basis: &MetadataImage,
        planned: &Move,
        reason: Reason,
    ) -> Option<(PartitionChangeRecord, Option<OwnMove>)> {
        let TopicPartition { topic, partition: index } = &planned.partition;
        let topic_id = basis.topics.id_of(topic)?;
        let partition = self.image.partition(topic_id, *index)?;
        let is_unchanged = basis.partition(topic_id, *index) == Some(partition)
            && basis.configs.topic(topic) == self.image.configs.topic(topic)
            && Mark::stored(basis, topic_id) == Mark::stored(&self.image, topic_id);
        if !is_unchanged || partition.is_reassigning() || partition.replicas != planned.from {
            return None;
        }
        let id = TopicIdPartition::new(topic_id, *index);
        let mut change = self.change(id, partition, |broker| self.is_active(broker));
        change.adding = planned.added().collect();
        change.adding.sort_unstable();
        change.removing = planned.removed().collect();
        change.removing.sort_unstable();
        change.replicas = [&planned.to[..], &change.removing].concat();
        if !planned.copies_data() {
            change.election = Election::Preferred;
        }
        let own = planned.copies_data().then(|| OwnMove {
            topic_id,
            reason,
            from: planned.from.clone(),
            to: planned.to.clone(),
            throttled: Default::default(),
        });
        Some((change.build()?, own))
    }
}

/// Returns the records that turn the stored values into `ledger`.
fn replace_ledger(image: &MetadataImage, ledger: &Ledger) -> Vec<MetadataRecord> {
    let resource = ledger_resource();
    let empty = Values::new();
    let stored = image.configs.get(&resource).map_or(&empty, Arc::as_ref);
    let values = ledger.to_values();
    let removed = stored.keys().filter(|key| !values.contains_key(*key));
    let changed = values.iter().filter(|(key, value)| stored.get(*key) != Some(value));
    removed
        .map(|key| config_record(&resource, key, None))
        .chain(changed.map(|(key, value)| config_record(&resource, key, Some(value.clone()))))
        .collect()
}
