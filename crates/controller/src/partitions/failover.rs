//! Diskless failover: assigns a leaderless diskless partition to a broker that rebuilds the log
//! from object storage.
//!
//! The state machine cannot read the bucket, so the node reads the partition's claim and requests a
//! failover only if [`is_complete_in_storage`] holds, or if the partition is too new to have a claim
//! ([`PartitionImage::awaits_first_claim`]). The request is an AlterPartition with version
//! [`FAILOVER_VERSION`]. It carries the leader epoch that the node checked for each partition, and
//! a partition is rejected if its epoch has changed since.
//!
//! The new leader becomes the only ISR member and stays RECOVERING until it has rebuilt its log and
//! starts serving. Existing replicas are preferred. Any other broker replaces a replica, so the
//! replication factor does not change.

use std::collections::BTreeMap;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::config::tiering::is_diskless;
use ottla_metadata::{BrokerImage, LeaderRecovery, PartitionImage, directory};
use ottla_wire::messages::alter_partition_request::PartitionData as Wanted;
use ottla_wire::messages::alter_partition_response::TopicData;
use ottla_wire::messages::{AlterPartitionRequest, AlterPartitionResponse, PartitionChangeRecord};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::batch::ChangeBatch;
use super::change::Election;
use super::isr::build_result;
use crate::controller::{Controller, ControllerResult};

/// The internal AlterPartition version that requests failovers. It is never accepted over the
/// network.
pub const FAILOVER_VERSION: i16 = -1;

/// Returns true if object storage has every acknowledged record of a leaderless diskless partition,
/// given that this was true in `claimed_epoch`.
///
/// While diskless mode stays enabled, a later leader acknowledges nothing until it has replaced the
/// claim. A claim from [`PartitionImage::diskless_since`] or later is therefore valid, however many
/// leaders have failed since.
///
/// A metadata snapshot from an earlier release lacks that epoch, so a claim is also valid if the
/// number of epoch bumps rules out that diskless mode was toggled. Disabling and re-enabling it bumps
/// the leader epoch twice. Losing a leader bumps it once, as does each election.
/// - One bump is safe, because it must be the loss of the leader.
/// - Two or three bumps are safe if the partition is RECOVERING. Diskless mode cannot be disabled
///   in that state, so toggling it would also have required an election and a leader loss, for a
///   total of four.
///
/// RECOVERING by itself proves nothing, because a leader that returns from a crash is also in that
/// state.
#[must_use]
pub fn is_complete_in_storage(partition: &PartitionImage, claimed_epoch: LeaderEpoch) -> bool {
    let is_recovering = partition.leader_recovery == LeaderRecovery::Recovering;
    let epochs_since_claim = partition.leader_epoch.0.wrapping_sub(claimed_epoch.0);
    let has_stayed_diskless = partition
        .diskless_since
        .is_some_and(|since| (since..partition.leader_epoch).contains(&claimed_epoch));
    !partition.has_leader()
        && (has_stayed_diskless
            || epochs_since_claim == 1
            || (matches!(epochs_since_claim, 2 | 3) && is_recovering))
}

/// How suitable a broker is as a failover target, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Suitability {
    /// An out-of-sync replica.
    Replica,
    /// A replica that has lost its log.
    EmptyReplica,
    /// A replica being removed by a reassignment.
    LeavingReplica,
    NoReplica,
}

/// Number of diskless partitions that each broker leads.
type Load = BTreeMap<NodeId, usize>;

impl Controller {
    pub(crate) fn fail_over(&self, request: AlterPartitionRequest) -> ControllerResult {
        let mut load = Load::new();
        for partition in self.image.diskless_topics().flat_map(|topic| topic.partitions.values()) {
            *load.entry(partition.leader).or_default() += 1;
        }
        let mut changes = ChangeBatch::default();
        let mut topics = Vec::new();
        for topic in request.topics {
            let partitions = topic.partitions.iter().map(|requested| {
                let key = TopicIdPartition::new(topic.topic_id, requested.partition_index);
                let outcome = self.fail_over_partition(key, requested, &load).and_then(
                    |(record, updated)| {
                        changes.push(record)?;
                        *load.entry(updated.leader).or_default() += 1;
                        Ok(updated)
                    },
                );
                build_result(requested.partition_index, outcome)
            });
            let partitions = partitions.collect();
            topics.push(TopicData { topic_id: topic.topic_id, partitions, ..Default::default() });
        }
        ControllerResult::new(
            changes.into_records(),
            AlterPartitionResponse { topics, ..Default::default() },
        )
    }

    /// Fails over a partition. Returns the change record and the partition's new state.
    fn fail_over_partition(
        &self,
        key: TopicIdPartition,
        requested: &Wanted,
        load: &Load,
    ) -> Result<(PartitionChangeRecord, PartitionImage), ErrorCode> {
        let topic = self.image.topics.by_id(key.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partition(key.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !self.image.configs.topic(&topic.name).is_some_and(|own| is_diskless(own)) {
            return Err(ErrorCode::InvalidRequest);
        }
        if partition.leader_epoch != LeaderEpoch(requested.leader_epoch) {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if partition.has_leader() {
            return Err(ErrorCode::ElectionNotNeeded);
        }
        let new_leader =
            self.failover_target(partition, load).ok_or(ErrorCode::EligibleLeadersNotAvailable)?;
        let mut change = self.change(key, partition, |id| id == new_leader.id);
        change.election = Election::Failover(new_leader.id);
        change.isr = vec![new_leader.id];
        // The broker chooses the directory for a new or lost replica.
        change.directories.retain(|id, known| *id != new_leader.id || *known != directory::LOST);
        if let Some(replaced) = self.replaced_by(new_leader, partition) {
            let all = [&mut change.replicas, &mut change.adding, &mut change.removing];
            all.into_iter()
                .flatten()
                .filter(|id| **id == replaced)
                .for_each(|id| *id = new_leader.id);
        }
        let record = change.build().expect("electing a leader always changes the partition");
        let mut updated = partition.clone();
        updated.merge(&record);
        Ok((record, updated))
    }

    /// Picks the most suitable broker, breaking ties by lowest load.
    fn failover_target(&self, partition: &PartitionImage, load: &Load) -> Option<&BrokerImage> {
        let brokers = self.image.brokers.values().filter(|broker| broker.is_failover_target());
        let ranked = brokers.filter(|broker| !self.is_stalled(broker.id)).filter_map(|broker| {
            let led = load.get(&broker.id).copied().unwrap_or(0);
            Some(((suitability(broker, partition)?, led), broker.as_ref()))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, broker)| broker)
    }

    /// Picks the replica that the new leader replaces, unless it is already a replica. Reassignment
    /// targets are kept if possible. A replica in the new leader's rack is preferred, so that the
    /// partition still spans as many racks.
    fn replaced_by(&self, new_leader: &BrokerImage, partition: &PartitionImage) -> Option<NodeId> {
        if partition.replicas.contains(&new_leader.id) {
            return None;
        }
        partition.replicas.iter().copied().min_by_key(|id| {
            let broker = self.image.broker(*id);
            let is_in_other_rack = new_leader.rack.is_none()
                || broker.is_none_or(|broker| broker.rack != new_leader.rack);
            let stays = !partition.removing.contains(id);
            (partition.adding.contains(id), stays, is_in_other_rack, broker.is_some())
        })
    }
}

/// Ranks a broker. Returns `None` if its replica is in a failed directory, because it cannot create
/// a second log for the partition.
fn suitability(broker: &BrokerImage, partition: &PartitionImage) -> Option<Suitability> {
    match partition.directory_of(broker.id) {
        None => Some(Suitability::NoReplica),
        Some(known) if known != directory::LOST && !broker.has_online_directory(known) => None,
        Some(_) if partition.removing.contains(&broker.id) => Some(Suitability::LeavingReplica),
        Some(directory::LOST) => Some(Suitability::EmptyReplica),
        Some(_) => Some(Suitability::Replica),
    }
}

#[cfg(test)]
mod tests;
