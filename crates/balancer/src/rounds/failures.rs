//! Timers for fenced brokers and offline directories.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_time::MonotonicTime;

use crate::cluster::{BrokerState, Cluster, Departure};

/// When each ongoing failure was first observed.
#[derive(Debug, Default)]
pub(super) struct Failures {
    fenced: BTreeMap<NodeId, MonotonicTime>,
    /// Brokers with replicas in offline directories.
    damaged: BTreeMap<NodeId, MonotonicTime>,
}

/// The failures that are too recent to be healed.
#[derive(Debug, Default)]
pub(super) struct Pending {
    pub notices: Vec<String>,
    /// When the first of them will be healed.
    pub deadline: Option<MonotonicTime>,
}

impl Failures {
    pub fn observe_fenced(&mut self, fenced: impl Iterator<Item = NodeId>, now: MonotonicTime) {
        observe(&mut self.fenced, fenced, now);
    }

    /// Returns the brokers that have been fenced for `heal_after`.
    pub fn expired(
        &self,
        heal_after: Duration,
        now: MonotonicTime,
    ) -> impl Iterator<Item = NodeId> {
        let fenced = self.fenced.iter();
        fenced
            .filter(move |(_, since)| now.duration_since(**since) >= heal_after)
            .map(|(id, _)| *id)
    }

    /// Marks the brokers and directories that have been down for `heal_after` as lost.
    pub fn mark(
        &mut self,
        cluster: &mut Cluster,
        heal_after: Option<Duration>,
        now: MonotonicTime,
    ) -> Pending {
        let fenced = cluster.brokers.iter().filter(|broker| broker.state == BrokerState::Fenced);
        self.observe_fenced(fenced.map(|broker| broker.id), now);
        let damaged: BTreeSet<NodeId> =
            cluster.partitions().flat_map(|partition| &partition.offline).copied().collect();
        observe(&mut self.damaged, damaged.into_iter(), now);

        let mut pending = Pending::default();
        let Some(heal_after) = heal_after else { return pending };
        for broker in cluster.brokers.iter_mut().filter(|broker| broker.departure.is_none()) {
            let id = broker.id;
            let mut has_expired = |since: Option<&MonotonicTime>, failure: &str| {
                let Some(due) = since.map(|since| since.saturating_add(heal_after)) else {
                    return false;
                };
                if now < due {
                    pending.deadline = Some(pending.deadline.map_or(due, |other| other.min(due)));
                    pending.notices.push(format!(
                        "broker {id} {failure}; the affected replicas will be rebuilt on other \
                         brokers after ottla.balancer.heal.after.ms"
                    ));
                }
                now >= due
            };
            match broker.state {
                BrokerState::Live => {
                    broker.has_lost_directory =
                        has_expired(self.damaged.get(&id), "has an offline log directory");
                }
                BrokerState::Fenced if !has_expired(self.fenced.get(&id), "is fenced") => {}
                // Unregistering a broker declares that it will not return.
                BrokerState::Fenced | BrokerState::Unregistered => {
                    broker.departure = Some(Departure::Dead);
                }
            }
        }
        pending
    }
}

fn observe(
    timers: &mut BTreeMap<NodeId, MonotonicTime>,
    failed: impl Iterator<Item = NodeId>,
    now: MonotonicTime,
) {
    *timers = failed.map(|id| (id, timers.get(&id).copied().unwrap_or(now))).collect();
}
