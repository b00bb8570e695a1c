//! Adds and removes the nodes of a self-managed cluster, as long as the cluster can survive it.
//!
//! Enough brokers remain for every replication factor. The controllers fall at most one short of
//! the number of seeds. At least two seeds remain, or the only seed, so that a node with empty
//! directories can always find the cluster.

use std::time::Duration;

use ottla_ids::NodeId;

use super::FaultInjector;
use super::budget::Harm;
use crate::clients::Clients;
use crate::cluster::{Cluster, Crash, Machine, Presence};
use crate::scenario::{AdminOperation, MembershipChange, NodeSpec, Target};
use crate::{coverage, trace};

impl FaultInjector {
    /// Applies the change, unless the cluster could not recover from it.
    pub fn change_membership(
        &mut self,
        cluster: &mut Cluster,
        clients: &mut Clients,
        change: MembershipChange,
    ) {
        self.budget.refresh(cluster);
        match change {
            MembershipChange::Join { node } => {
                if !self.budget.is_forming {
                    coverage::hit("node joins late");
                }
                cluster.machine(node).join();
            }
            MembershipChange::Die { target, loses_power } => {
                let crash = if loses_power { Crash::PowerLoss } else { Crash::Kill };
                self.kill_permanently(cluster, target, crash);
            }
            MembershipChange::Decommission { target, cancel_after } => {
                let Some(node) = self.choose_leaver(cluster, target) else { return };
                if self.budget.permits_decommission(&node) {
                    decommission(cluster, clients, node.id, cancel_after);
                    self.previous = node.id;
                }
            }
        }
    }

    /// Returns false for an operation that could never finish.
    pub fn admit(&mut self, cluster: &mut Cluster, operation: &AdminOperation) -> bool {
        let AdminOperation::Reassign { replicas, .. } = operation else { return true };
        if replicas.iter().any(|id| cluster.machine(*id).presence == Presence::Dead) {
            return false;
        }
        self.reassigned_to.extend(replicas);
        true
    }

    fn kill_permanently(&mut self, cluster: &mut Cluster, target: Target, crash: Crash) {
        let Some(node) = self.choose_leaver(cluster, target) else { return };
        if cluster.machine(node.id).presence == Presence::Present
            && !self.reassigned_to.contains(&node.id)
            && self.budget.permits_death(cluster, &node)
            && self.budget.can_lose_metadata_log(cluster, &node)
            && self.budget.spend(&node, Harm::LostRecords)
        {
            self.budget.spend_metadata_log(cluster, &node);
            trace::event(format_args!("node{} dies permanently: {crash:?}", node.id));
            coverage::hit(if is_voter(cluster, node.id) { "voter dies" } else { "non-voter dies" });
            cluster.machine(node.id).die(crash);
            self.previous = node.id;
        }
    }

    /// Returns one of the targeted nodes that is registered and that the cluster can do without.
    fn choose_leaver(&self, cluster: &Cluster, target: Target) -> Option<NodeSpec> {
        let image = cluster.image()?;
        let targets = self.resolve(cluster, target)?;
        let can_leave = |machine: &&Machine| {
            let id = NodeId(machine.spec.id);
            targets.contains(&id.0)
                && machine.has_joined
                && machine.decommission.is_none()
                && !machine.has_unregistration_request()
                && (image.broker(id).is_some() || image.controllers.contains_key(&id))
                && self.has_enough_nodes_without(cluster, id.0)
        };
        let candidates: Vec<_> = cluster.machines.iter().filter(can_leave).collect();
        (!candidates.is_empty()).then(|| self.rng.pick(&candidates).spec.clone())
    }

    fn has_enough_nodes_without(&self, cluster: &Cluster, id: i32) -> bool {
        let count = |matches: fn(&NodeSpec) -> bool| {
            let others = cluster.machines.iter().filter(|machine| machine.spec.id != id);
            others.filter(|machine| machine.is_staying() && matches(&machine.spec)).count()
        };
        let spec = &self.scenario.cluster;
        let seeds = spec.initial_voters().count();
        let factors = self.scenario.topics.iter().map(|topic| topic.replication_factor);
        let replicas = factors.fold(spec.internal_replication_factor, i16::max);
        count(|node| node.is_broker) >= replicas as usize
            && count(|node| node.is_controller) >= seeds - 1
            && count(|node| node.is_initial_voter) >= seeds.min(2)
    }
}

/// Asks the cluster to decommission a node.
pub(crate) fn decommission(
    cluster: &mut Cluster,
    clients: &mut Clients,
    node: i32,
    cancel_after: Option<Duration>,
) {
    trace::event(format_args!("decommissioning node{node}"));
    if is_voter(cluster, node) {
        coverage::hit("decommission of a voter");
    }
    let machine = cluster.machine(node);
    coverage::hit(match machine.running() {
        Some(running) if running.inspector.is_active_controller() => {
            "decommission of the active controller"
        }
        Some(_) => "decommission of a running node",
        None if machine.presence == Presence::Dead => "decommission of a dead node",
        None => "decommission of a node that is down",
    });
    machine.expect_decommission(cancel_after.is_some());
    clients.execute(AdminOperation::Decommission { node, cancel_after });
}

/// Returns true if an active controller has the node in its voter set.
pub(super) fn is_voter(cluster: &Cluster, id: i32) -> bool {
    let nodes = cluster.running();
    let mut active = nodes.iter().filter(|node| node.inspector.is_active_controller());
    active.any(|node| node.inspector.voters().contains(&id))
}
