//! Replicas and leaders are not evened out while a broker is fenced or catching up, so that the
//! balancer does not interfere with a rolling restart.

use std::collections::BTreeSet;

use ottla_ids::NodeId;

use crate::blocker::{Blocker, Cause};
use crate::cluster::{BrokerState, Cluster, Partition};
use crate::plan::{Evening, Goals, Plan};

/// Returns the reason to pause, if there is one. `hosts` are the brokers that have replicas.
pub(super) fn find(
    cluster: &Cluster,
    hosts: &BTreeSet<NodeId>,
    is_requested: bool,
) -> Option<Blocker> {
    let mut down = cluster.brokers.iter().filter(|broker| broker.state != BrokerState::Live);
    // An empty broker is worth waiting for only if it is expected to return.
    let awaited = down
        .find(|broker| hosts.contains(&broker.id) || (broker.departure.is_none() && !is_requested));
    if let Some(broker) = awaited {
        return Some(Blocker { partition: None, broker: broker.id, cause: Cause::Fenced });
    }
    let mut faulty =
        cluster.brokers.iter().filter(|broker| broker.is_faulty && broker.is_serving());
    if let Some(broker) = faulty.find(|broker| hosts.contains(&broker.id) || broker.is_open()) {
        return Some(Blocker { partition: None, broker: broker.id, cause: Cause::Faulty });
    }
    cluster.partitions().filter(|partition| partition.leader.is_some()).find_map(|partition| {
        let is_behind =
            |id: &NodeId| !partition.in_sync.contains(id) && !partition.adding.contains(id);
        let broker = partition.target_replicas().find(is_behind)?;
        Some(Blocker { partition: Some(partition.key.clone()), broker, cause: Cause::CatchingUp })
    })
}

/// Returns a reassignment in progress. It pauses nothing, but its partition cannot be evened out.
pub(super) fn find_reassignment(cluster: &Cluster) -> Option<Blocker> {
    cluster.partitions().find_map(|partition| {
        let broker = *partition.adding.first().or(partition.removing.first())?;
        let partition = Some(partition.key.clone());
        Some(Blocker { partition, broker, cause: Cause::AwaitsReassignment })
    })
}

/// Returns whether there would be moves if every reassignment had finished, and every broker that has
/// not been given up were in sync.
pub(super) fn postpones_moves(mut cluster: Cluster, goals: Goals) -> bool {
    let live = cluster.brokers.iter().filter(|broker| broker.state == BrokerState::Live);
    let live: BTreeSet<NodeId> = live.map(|broker| broker.id).collect();
    // A fenced broker stays out of sync, because its return alone would need elections.
    for partition in cluster.partitions_mut() {
        if partition.is_moving() && partition.leader.is_some() {
            *partition =
                Partition::new(partition.key.clone(), partition.target_replicas().collect());
        }
        partition.in_sync.clone_from(&partition.replicas);
        partition.in_sync.retain(|id| live.contains(id));
    }
    for broker in &mut cluster.brokers {
        broker.is_faulty = false;
        if broker.state == BrokerState::Fenced && broker.departure.is_none() {
            broker.state = BrokerState::Live;
        }
    }
    !Plan::new(&cluster, Goals { evening: Evening::Everything, ..goals }).is_empty()
}
