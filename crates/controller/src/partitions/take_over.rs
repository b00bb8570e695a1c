//! Take-over: a diskless partition without a leader goes to a broker that builds its log from the object store.
//!
//! The node asks for it once it has read the partition's claim and [`is_whole_in_store`] holds. Its request has the shape
//! of an AlterPartition in [`TAKE_OVER_VERSION`], and names partitions with the leader epochs that it has seen. The
//! taker is the only replica in sync, and is RECOVERING until it serves.

use std::collections::BTreeMap;

use ottla_metadata::config::tiering::is_diskless;
use ottla_metadata::{BrokerImage, LeaderRecovery, PartitionImage, directory};
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_partition_request::PartitionData as Wanted;
use ottla_wire::messages::alter_partition_response::TopicData;
use ottla_wire::messages::{
    AlterPartitionRequest, AlterPartitionResponse, MetadataRecord, PartitionChangeRecord,
};

use super::change::Election;
use super::isr::answer;
use crate::controller::{Controller, Outcome};
use crate::index::PartitionKey;

/// The version of an AlterPartition that asks for take-overs. No connection accepts it.
pub const TAKE_OVER_VERSION: i16 = -1;

/// True if the store has every acknowledged record of a diskless partition without a leader, given that it had them
/// in `claimed_epoch`.
///
/// Records are acknowledged without the store only after diskless was switched off. Switching it off and on again begins
/// two leader epochs. The loss of a leader by fencing, shutdown or a failed directory begins one, as does each election.
/// The epochs since the claim must leave no room for the switches:
/// - one epoch has begun, which is that of the loss;
/// - or two or three, and the partition is RECOVERING. A topic cannot be switched off in that state, so the switches
///   would have needed an election and a loss beside them, which makes four.
///
/// RECOVERING alone proves nothing: a leader that comes back from a crash is in that state too.
#[must_use]
pub fn is_whole_in_store(partition: &PartitionImage, claimed_epoch: i32) -> bool {
    let is_recovering = partition.leader_recovery == LeaderRecovery::Recovering;
    let begun_since = partition.leader_epoch.wrapping_sub(claimed_epoch);
    !partition.has_leader() && (begun_since == 1 || (matches!(begun_since, 2 | 3) && is_recovering))
}

/// True for a broker that diskless partitions may be given to.
#[must_use]
pub fn may_take_over(broker: &BrokerImage) -> bool {
    broker.is_active() && !broker.is_cordoned() && broker.serves_diskless()
}

/// The relation of a broker to a partition that it may take over, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// A replica that is out of sync.
    Replica,
    /// A replica that has lost its log.
    EmptyReplica,
    /// A replica that a reassignment removes.
    LeavingReplica,
    NoReplica,
}

/// Number of diskless partitions that each broker leads.
type Load = BTreeMap<i32, usize>;

impl Controller {
    pub(crate) fn take_over(&self, request: AlterPartitionRequest) -> Outcome {
        let mut load = Load::new();
        for partition in self.image.diskless_topics().flat_map(|topic| topic.partitions.values()) {
            *load.entry(partition.leader).or_default() += 1;
        }
        let (mut records, mut topics) = (Vec::new(), Vec::new());
        for topic in request.topics {
            let partitions = topic.partitions.iter().map(|wanted| {
                let key = (topic.topic_id, wanted.partition_index);
                let outcome = self.give_away(key, wanted, &load).map(|(record, given)| {
                    *load.entry(given.leader).or_default() += 1;
                    records.push(MetadataRecord::PartitionChange(record));
                    given
                });
                answer(wanted.partition_index, outcome)
            });
            let partitions = partitions.collect();
            topics.push(TopicData { topic_id: topic.topic_id, partitions, ..Default::default() });
        }
        Outcome::new(records, AlterPartitionResponse { topics, ..Default::default() })
    }

    /// The change of one partition, and the partition after it.
    fn give_away(
        &self,
        key: PartitionKey,
        wanted: &Wanted,
        load: &Load,
    ) -> Result<(PartitionChangeRecord, PartitionImage), ErrorCode> {
        let topic = self.image.topics.by_id(key.0).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partition(key.1).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !self.image.configs.topic(&topic.name).is_some_and(|own| is_diskless(own)) {
            return Err(ErrorCode::InvalidRequest);
        }
        if partition.leader_epoch != wanted.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if partition.has_leader() {
            return Err(ErrorCode::ElectionNotNeeded);
        }
        let taker = self.taker(partition, load).ok_or(ErrorCode::EligibleLeadersNotAvailable)?;
        let mut change = self.change(key, partition, |id| id == taker.id);
        change.election = Election::TakeOver(taker.id);
        change.isr = vec![taker.id];
        // The broker chooses a directory for a replica that is new or lost.
        change.directories.retain(|id, known| *id != taker.id || *known != directory::LOST);
        if let Some(replaced) = self.replaced_by(taker, partition) {
            let all = [&mut change.replicas, &mut change.adding, &mut change.removing];
            all.into_iter().flatten().filter(|id| **id == replaced).for_each(|id| *id = taker.id);
        }
        let record = change.build().expect("a partition that gets a leader changes");
        let mut given = partition.clone();
        given.merge(&record);
        Ok((record, given))
    }

    /// The broker with the best standing, and among those the least load.
    fn taker(&self, partition: &PartitionImage, load: &Load) -> Option<&BrokerImage> {
        let brokers = self.image.brokers.values().filter(|broker| may_take_over(broker));
        let ranked = brokers.filter_map(|broker| {
            let led = load.get(&broker.id).copied().unwrap_or(0);
            Some(((standing(broker, partition)?, led), broker.as_ref()))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, broker)| broker)
    }

    /// The replica whose place a taker gets, unless it has one. The target of a reassignment stays; a replica in the
    /// taker's rack goes first, so that the partition keeps as many racks as it had.
    fn replaced_by(&self, taker: &BrokerImage, partition: &PartitionImage) -> Option<i32> {
        if partition.replicas.contains(&taker.id) {
            return None;
        }
        partition.replicas.iter().copied().min_by_key(|id| {
            let broker = self.image.broker(*id);
            let is_in_other_rack =
                taker.rack.is_none() || broker.is_none_or(|broker| broker.rack != taker.rack);
            let stays = !partition.removing.contains(id);
            (partition.adding.contains(id), stays, is_in_other_rack, broker.is_some())
        })
    }
}

/// `None` for a replica in a directory that has failed: its broker can't begin another log of the partition.
fn standing(broker: &BrokerImage, partition: &PartitionImage) -> Option<Standing> {
    match partition.directory_of(broker.id) {
        None => Some(Standing::NoReplica),
        Some(known) if known != directory::LOST && !broker.has_online_directory(known) => None,
        Some(_) if partition.removing.contains(&broker.id) => Some(Standing::LeavingReplica),
        Some(directory::LOST) => Some(Standing::EmptyReplica),
        Some(_) => Some(Standing::Replica),
    }
}

#[cfg(test)]
mod tests;
