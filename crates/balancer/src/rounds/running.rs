//! The balancer's moves in progress: which continue, which to cancel, and which are stuck.

use std::collections::BTreeSet;

use ottla_ids::NodeId;
use ottla_wire::TopicPartition;

use super::{Actions, Round};
use crate::blocker::{Blocker, Cause};
use crate::cluster::{Cluster, Departure, Partition};
use crate::ledger::Reason;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::status::{BalancerStatus, Mode};

/// The moves in the ledger, classified by what happens to them next.
#[derive(Debug, Default)]
pub(super) struct Running<'c> {
    /// The moves that continue.
    pub moves: Vec<(&'c Partition, Reason)>,
    /// The moves that no longer serve a purpose or cannot finish.
    pub obsolete: Vec<TopicPartition>,
    /// The brokers on which the balancer's moves between directories continue.
    pub copying_brokers: BTreeSet<NodeId>,
    /// The moves that can neither continue nor be canceled, because they have no leader.
    stuck: Vec<Blocker>,
    /// Whether a move has ended that still needs its election and the removal of its throttle.
    has_ended: bool,
}

impl<'c> Running<'c> {
    /// `stuck_brokers` have copied nothing for a while.
    pub fn new(cluster: &'c Cluster, stuck_brokers: &BTreeSet<NodeId>, round: Round<'_>) -> Self {
        let ledger = round.ledger;
        let mut running = Self::default();
        let mut unfinished = 0;
        for partition in cluster.partitions().filter(|partition| partition.is_moving()) {
            let Some(own) = ledger.moves.get(&partition.key) else { continue };
            unfinished += 1;
            if own.is_running(&partition.replicas, &partition.adding, &partition.removing) {
                running.classify(cluster, partition, own.reason, stuck_brokers, round.settings);
            }
        }
        let copying = cluster.brokers.iter().filter(|broker| {
            ledger.copying_brokers.contains(&broker.id) && broker.directory_moves().next().is_some()
        });
        running.copying_brokers = copying.map(|broker| broker.id).collect();
        running.has_ended =
            unfinished < ledger.moves.len() || running.copying_brokers != ledger.copying_brokers;
        running
    }

    fn classify(
        &mut self,
        cluster: &Cluster,
        partition: &'c Partition,
        reason: Reason,
        stuck_brokers: &BTreeSet<NodeId>,
        settings: &Settings,
    ) {
        let is_healthy =
            |id: &NodeId| cluster.broker(*id).is_serving() && !partition.offline.contains(id);
        let is_decommissioned =
            |id: &NodeId| cluster.broker(*id).departure == Some(Departure::Decommissioned);
        let has_failed_destination = partition.adding.iter().any(|id| {
            let is_unwanted = cluster.broker(*id).is_cordoned || stuck_brokers.contains(id);
            !is_healthy(id) || (is_unwanted && !partition.in_sync.contains(id))
        });
        let key = &partition.key;
        let has_lost_purpose = match reason {
            Reason::Heal => partition.removing.iter().any(is_healthy),
            Reason::Decommission => {
                partition.removing.iter().any(is_healthy)
                    || !partition.removing.iter().any(is_decommissioned)
            }
            Reason::Growth => false,
            Reason::Automatic if settings.mode == Mode::Off => true,
            Reason::Automatic | Reason::Requested => settings.exclusions.contains(&key.topic),
        };
        if partition.leader.is_none() {
            let broker = *partition.removing.first().unwrap_or(&partition.replicas[0]);
            self.stuck.push(Blocker {
                partition: Some(key.clone()),
                broker,
                cause: Cause::Leaderless,
            });
        } else if has_failed_destination || has_lost_purpose {
            self.obsolete.push(key.clone());
        } else {
            self.moves.push((partition, reason));
        }
    }

    /// Returns whether nothing is moving and nothing has to be cleaned up.
    pub fn is_idle(&self) -> bool {
        self.moves.is_empty()
            && self.obsolete.is_empty()
            && self.copying_brokers.is_empty()
            && !self.has_ended
    }

    /// Returns the stuck moves and the plan's blockers. A partition that only has to wait for one of
    /// the balancer's own moves is not blocked.
    pub fn blockers(&self, plan: &Plan) -> Vec<Blocker> {
        let own: BTreeSet<&TopicPartition> = self
            .moves
            .iter()
            .map(|(partition, _)| &partition.key)
            .chain(&self.obsolete)
            .chain(self.stuck.iter().filter_map(|blocker| blocker.partition.as_ref()))
            .collect();
        let others = plan.blockers.iter().filter(|blocker| {
            let is_own = blocker.partition.as_ref().is_some_and(|key| own.contains(key));
            !is_own || matches!(blocker.cause, Cause::DirectoryFull { .. })
        });
        self.stuck.iter().chain(others).cloned().collect()
    }

    /// Returns a status with the progress after `actions`, but without a state or obstacles.
    pub fn status(
        &self,
        cluster: &Cluster,
        plan: &Plan,
        actions: &Actions,
        round: Round<'_>,
    ) -> BalancerStatus {
        let between_brokers = self.moves.iter().map(|(partition, _)| {
            partition.adding.iter().map(|id| cluster.bytes_to_copy(partition, *id)).sum::<i64>()
        });
        let copying = self.copying_brokers.iter().map(|id| cluster.broker(*id));
        let within_brokers = copying.flat_map(|broker| broker.directory_moves());
        let bytes_left: Vec<i64> =
            between_brokers.chain(within_brokers.map(|(_, bytes)| bytes)).collect();
        let starting = actions.starts.len() + actions.directory_moves.len();
        let leaving = cluster.brokers.iter().filter(|broker| broker.departure.is_some());
        BalancerStatus {
            running_moves: bytes_left.len() + starting,
            remaining_moves: plan.moves.len() + plan.directory_moves.len() - starting,
            bytes_left: bytes_left.iter().sum::<i64>() + plan.bytes(),
            leaving_brokers: leaving.map(|broker| broker.id.0).collect(),
            ..BalancerStatus::idle(round.settings)
        }
    }
}
