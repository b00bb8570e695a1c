//! Selects the planned moves that start now.
//!
//! A move involves the brokers that gain or lose a replica and the leader that sends the data.
//! Brokers that are down do no work, so they have no limit. Moves that change only a leader wait
//! until all copying has finished, because the leaders depend on the final replicas.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::NodeId;
use ottla_wire::TopicPartition;

use super::directories::NewLogs;
use super::running::Running;
use super::{Actions, Round};
use crate::blocker::Cause;
use crate::cluster::{BrokerState, Cluster, Partition};
use crate::ledger::Reason;
use crate::plan::{Goal, Move, Plan};

/// Maximum number of concurrent moves, and of leader changes per round. It bounds the size of the
/// ledger and of a round's metadata records.
const MOVES_MAX: usize = 500;

/// The number of moves that involve each broker.
struct Usage<'c> {
    cluster: &'c Cluster,
    limit: usize,
    counts: BTreeMap<NodeId, usize>,
}

impl Usage<'_> {
    /// Returns the live brokers that a move of `partition` involves.
    fn involved(
        &self,
        partition: &Partition,
        changed: impl Iterator<Item = NodeId>,
    ) -> Vec<NodeId> {
        let leader = partition.leader.filter(|id| partition.replicas.contains(id));
        let brokers: BTreeSet<NodeId> = changed.chain(leader).collect();
        brokers
            .into_iter()
            .filter(|id| self.cluster.broker(*id).state == BrokerState::Live)
            .collect()
    }

    fn involved_in_running(&self, partition: &Partition) -> Vec<NodeId> {
        self.involved(partition, partition.adding.iter().chain(&partition.removing).copied())
    }

    fn is_busy(&self, broker: NodeId) -> bool {
        self.counts.get(&broker).is_some_and(|count| *count >= self.limit)
    }

    fn add(&mut self, brokers: &[NodeId]) {
        brokers.iter().for_each(|id| *self.counts.entry(*id).or_default() += 1);
    }
}

pub(super) fn actions(
    cluster: &Cluster,
    plan: &Plan,
    running: &Running<'_>,
    round: Round<'_>,
) -> Actions {
    let mut actions = Actions {
        cancels: running.obsolete.clone(),
        copying_brokers: running.copying_brokers.clone(),
        ..Actions::default()
    };
    // The plan assumed that the canceled moves would finish.
    if !actions.cancels.is_empty() {
        return actions;
    }
    let limit = round.settings.moves_per_broker;
    let mut usage = Usage { cluster, limit, counts: BTreeMap::new() };
    for (partition, _) in &running.moves {
        usage.add(&usage.involved_in_running(partition));
    }
    for &id in &running.copying_brokers {
        cluster.broker(id).directory_moves().for_each(|_| usage.add(&[id]));
    }

    let is_copying = !running.moves.is_empty() || plan.moves.iter().any(|item| item.copies_data());
    let mut new_logs = NewLogs::new(cluster, plan, round.settings.disk_max_load);
    let mut contended = BTreeSet::new();
    let is_due = |item: &&Move| item.copies_data() == is_copying || item.goal.is_replacement();
    for item in plan.moves.iter().filter(is_due) {
        if running.moves.len() + actions.starts.len() >= MOVES_MAX {
            break;
        }
        if item.copies_data() {
            let partition = cluster.partition(&item.partition);
            let involved = usage.involved(partition, item.added().chain(item.removed()));
            if involved.iter().any(|id| usage.is_busy(*id)) {
                if item.goal.is_replacement() {
                    contended.extend(involved.into_iter().filter(|id| usage.is_busy(*id)));
                }
                continue;
            }
            if !new_logs.reserve(item) {
                continue;
            }
            usage.add(&involved);
        }
        actions.starts.push((item.clone(), reason(item.goal, round)));
    }
    actions.new_logs = new_logs.into_requests();
    for item in &plan.directory_moves {
        if !usage.is_busy(item.broker) {
            usage.add(&[item.broker]);
            actions.copying_brokers.insert(item.broker);
            actions.directory_moves.push(item.clone());
        }
    }
    actions.cancels = preempted(plan, running, &usage, &contended);
    actions
}

/// Returns the optional moves that delay a replacement, because they occupy one of the `contended`
/// brokers or the partition itself.
fn preempted(
    plan: &Plan,
    running: &Running<'_>,
    usage: &Usage<'_>,
    contended: &BTreeSet<NodeId>,
) -> Vec<TopicPartition> {
    let waiting = plan.blockers.iter().filter(|blocker| blocker.cause == Cause::Reassigning);
    let waiting: BTreeSet<_> = waiting.filter_map(|blocker| blocker.partition.as_ref()).collect();
    let delays = |partition: &Partition| {
        waiting.contains(&partition.key)
            || usage.involved_in_running(partition).iter().any(|id| contended.contains(id))
    };
    let is_optional = |reason: Reason| !matches!(reason, Reason::Heal | Reason::Decommission);
    let optional = running.moves.iter().filter(|(_, reason)| is_optional(*reason));
    optional.filter(|(item, _)| delays(item)).map(|(item, _)| item.key.clone()).collect()
}

fn reason(goal: Goal, round: Round<'_>) -> Reason {
    match goal {
        Goal::Heal => Reason::Heal,
        Goal::Decommission => Reason::Decommission,
        Goal::Growth => Reason::Growth,
        _ if round.is_requested => Reason::Requested,
        _ => Reason::Automatic,
    }
}
