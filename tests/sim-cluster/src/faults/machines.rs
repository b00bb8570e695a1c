//! Faults of a whole machine, which default settings must survive with any replication factor.
//!
//! The guarantee covers one failure at a time. Such a fault is therefore skipped until the ISRs
//! reflect the earlier ones, and have been unchanged for longer than a flush takes.

use std::time::Duration;

use ottla_ids::{NodeId, PartitionEpoch};
use ottla_metadata::{MetadataImage, PartitionImage};

use super::FaultInjector;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::scenario::{CrashPoint, MachineFault, NodeFault};
use crate::world::HostId;
use crate::{coverage, trace};

/// How long the ISRs must be unchanged before a fault.
pub(crate) const SETTLING_TIME: Duration = Duration::from_secs(1);

/// Returns the epochs of all partitions, or `None` unless each ISR consists of exactly the running
/// replicas.
pub(crate) fn settled_epochs(cluster: &Cluster) -> Option<Vec<PartitionEpoch>> {
    let image = cluster.image()?;
    if !cluster.machines.iter().all(|machine| machine.is_healthy() || machine.is_down()) {
        return None;
    }
    let running: Vec<NodeId> = cluster.running().iter().map(|node| NodeId(node.id)).collect();
    let is_settled = |partition: &PartitionImage| {
        let replicas = || partition.replicas.iter();
        !replicas().any(|id| running.contains(id))
            || replicas().all(|id| running.contains(id) == partition.isr.contains(id))
    };
    partitions(&image).map(|it| is_settled(it).then_some(it.partition_epoch)).collect()
}

fn partitions(image: &MetadataImage) -> impl Iterator<Item = &PartitionImage> {
    image.topics.iter().flat_map(|topic| topic.partitions.values()).map(|it| &**it)
}

impl FaultInjector {
    /// Applies a fault to the machine of node `id`. The cluster must have settled.
    pub fn inject_into_machine(
        &mut self,
        cluster: &mut Cluster,
        clients: &mut Clients,
        id: i32,
        fault: MachineFault,
        duration: Duration,
    ) {
        let spec = &self.scenario.cluster;
        let mut nodes = spec.nodes.clone();
        nodes.retain(|node| spec.machine_of(node.id) == spec.machine_of(id));
        if matches!(fault, MachineFault::PowerLossAndRestart)
            && let Some(other) =
                spec.brokers().find(|broker| nodes.iter().all(|it| it.id != broker.id))
        {
            trace::event(format_args!("{} is restarted", HostId::Node(other.id)));
            cluster.machine(other.id).stop(Duration::ZERO);
        }
        let fault = match fault {
            MachineFault::Stop => NodeFault::Stop,
            MachineFault::PowerLoss | MachineFault::PowerLossAndRestart => {
                NodeFault::PowerLoss(CrashPoint::Now)
            }
            MachineFault::ReplaceDisk { directory } if has_other_copies(cluster, NodeId(id)) => {
                nodes.retain(|node| node.id == id);
                NodeFault::LoseDisk { directory }
            }
            MachineFault::ReplaceDisk { .. } => return,
        };
        if matches!(fault, NodeFault::PowerLoss(_)) && nodes.len() > 1 {
            coverage::hit("power loss of a shared machine");
        }
        for node in &nodes {
            trace::event(format_args!("{}: {fault:?} for {duration:?}", HostId::Node(node.id)));
            self.apply(cluster, clients, node, fault, duration);
        }
    }
}

/// Returns true if every node is running, and no partition depends on `broker` alone.
fn has_other_copies(cluster: &Cluster, broker: NodeId) -> bool {
    let has_copies = |image: &MetadataImage| partitions(image).all(|it| it.replicas != [broker]);
    cluster.healthy().is_ok() && cluster.image().is_some_and(|image| has_copies(&image))
}
