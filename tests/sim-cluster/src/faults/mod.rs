//! Applies the faults of a scenario to the nodes.

mod budget;
mod machines;
mod membership;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_sim_support::SimRng;
use ottla_world::memory::Faults;

use self::budget::{Budget, Harm};
pub(crate) use self::machines::{SETTLING_TIME, settled_epochs};
pub(crate) use self::membership::decommission;
use crate::clients::Clients;
use crate::cluster::{Cluster, Crash, DiskFault, Presence};
use crate::scenario::{
    AdminOperation, CLIENT_ADDRESSES, CrashPoint, NodeFault, NodeSpec, PartitionKind, Scenario,
    Target, log_directory,
};
use crate::world::{HostId, Network};
use crate::{coverage, trace};

pub(crate) struct FaultInjector {
    scenario: Arc<Scenario>,
    rng: SimRng,
    budget: Budget,
    previous: i32,
    /// The brokers in the operator's reassignments, which could not finish if such a broker died.
    reassigned_to: BTreeSet<i32>,
}

impl FaultInjector {
    pub fn new(scenario: Arc<Scenario>, seed: u64) -> Self {
        Self {
            budget: Budget::new(&scenario),
            previous: scenario.cluster.nodes[0].id,
            scenario,
            rng: SimRng::new(seed),
            reassigned_to: BTreeSet::new(),
        }
    }

    /// Returns the controller that has to be added to the quorum again.
    pub fn lost_voter(&self) -> Option<i32> {
        self.budget.lost_voter
    }

    /// Starts or ends the formation. The caller then waits until a lost voter has been replaced.
    pub fn set_forming(&mut self, is_forming: bool) {
        self.budget.is_forming = is_forming;
        self.budget.lost_voter = None;
    }

    /// Applies the fault to each targeted node, or a milder fault if data could be lost.
    pub fn inject(
        &mut self,
        cluster: &mut Cluster,
        clients: &mut Clients,
        target: Target,
        fault: NodeFault,
        duration: Duration,
    ) {
        self.budget.refresh(cluster);
        let nodes = self.resolve(cluster, target).unwrap_or_else(|| vec![self.previous]);
        for id in &nodes {
            let machine = cluster.machine(*id);
            // With empty disks, a decommissioned node would rightly join as a new node.
            let replaces_node =
                matches!(fault, NodeFault::LoseDisk { .. } | NodeFault::Unregister { .. });
            if machine.presence != Presence::Present || (replaces_node && !machine.is_staying()) {
                continue;
            }
            let node = machine.spec.clone();
            let is_running = machine.running().is_some();
            if self.budget.is_forming && !is_running {
                coverage::hit("fault during formation");
            }
            let candidates = [fault, NodeFault::Kill(CrashPoint::Now), NodeFault::Stop];
            let affordable = candidates
                .into_iter()
                .find(|fault| self.budget.spend(&node, self.harm(*fault, is_running)));
            let Some(fault) = affordable else { continue };
            // Nodes that fail together recover at different times.
            let percent = if nodes.len() > 1 { self.rng.between(50, 101) as u32 } else { 100 };
            let duration = duration * percent / 100;
            trace::event(format_args!("{}: {fault:?} for {duration:?}", HostId::Node(*id)));
            self.apply(cluster, clients, &node, fault, duration);
        }
        if !nodes.is_empty() {
            self.previous = self.rng.pick(&nodes);
        }
    }

    /// Returns `None` if no node currently has the role.
    fn resolve(&self, cluster: &Cluster, target: Target) -> Option<Vec<i32>> {
        let find = |topic: usize, partition| {
            let image = cluster.image()?;
            image.topics.by_name(&self.scenario.topics[topic].name)?.partition(partition).cloned()
        };
        Some(match target {
            Target::Node(id) => vec![id],
            Target::Leader { topic, partition } => {
                vec![find(topic, partition).filter(|partition| partition.has_leader())?.leader.0]
            }
            Target::Followers { topic, partition } => {
                let partition = find(topic, partition)?;
                let followers = partition.replicas.iter().filter(|id| **id != partition.leader);
                followers.map(|id| id.0).collect()
            }
            Target::ActiveController => {
                vec![
                    cluster.running().iter().find(|node| node.inspector.is_active_controller())?.id,
                ]
            }
            Target::Previous => vec![self.previous],
            Target::All => self.scenario.cluster.nodes.iter().map(|node| node.id).collect(),
        })
    }

    fn harm(&self, fault: NodeFault, is_running: bool) -> Harm {
        match fault {
            // A broker that stops before its registration is answered does not know its new epoch,
            // so it cannot prove to the controller that the shutdown was clean (KIP-966).
            // On a full volume, it cannot record the clean shutdown.
            NodeFault::Stop | NodeFault::LoseIndexes
                if !is_running || self.scenario.volume_free_bytes.is_some() =>
            {
                Harm::UncleanShutdown
            }
            NodeFault::PowerLoss(_) | NodeFault::FailDisk { fails_syncs: true, .. }
                if !self.scenario.cluster.always_syncs() =>
            {
                Harm::LostRecords
            }
            NodeFault::LoseDisk { .. } | NodeFault::Unregister { loses_disk: true } => {
                Harm::LostRecords
            }
            NodeFault::Kill(_)
            | NodeFault::PowerLoss(_)
            | NodeFault::Unregister { .. }
            | NodeFault::FillDisk { .. }
            | NodeFault::FailDisk { .. }
            | NodeFault::FailMetadataDisk => Harm::UncleanShutdown,
            NodeFault::Stop
            | NodeFault::LoseIndexes
            | NodeFault::SlowDisk
            | NodeFault::Freeze
            | NodeFault::StepClock { .. }
            | NodeFault::Partition(_)
            | NodeFault::ResetConnections
            | NodeFault::SwapAddresses { .. } => Harm::None,
        }
    }

    fn apply(
        &mut self,
        cluster: &mut Cluster,
        clients: &mut Clients,
        node: &NodeSpec,
        fault: NodeFault,
        duration: Duration,
    ) {
        let erased = self.erased_directories(cluster, node, fault);
        let machine = cluster.machine(node.id);
        let host = machine.host();
        let path = |directory| log_directory(directory % node.directories);
        let disk_fault = |directory: String, faults, needs_restart| DiskFault {
            directory: directory.into(),
            faults,
            until: trace::now() + duration,
            needs_restart,
        };
        match fault {
            NodeFault::Stop => machine.stop(duration),
            NodeFault::LoseIndexes => machine.lose_indexes(duration),
            NodeFault::Kill(point) => machine.crash(Crash::Kill, point, duration),
            NodeFault::PowerLoss(point) => machine.crash(Crash::PowerLoss, point, duration),
            NodeFault::LoseDisk { .. } => machine.crash(Crash::Kill, CrashPoint::Now, duration),
            NodeFault::Unregister { .. } => {
                machine.crash(Crash::Kill, CrashPoint::Now, duration);
                machine.await_unregistration(
                    clients.execute(AdminOperation::UnregisterBroker { node: node.id }),
                );
            }
            NodeFault::FillDisk { directory } => {
                let faults = Faults { capacity_bytes: 1, ..Faults::default() };
                machine.break_disk(disk_fault(path(directory), faults, false));
            }
            NodeFault::FailDisk { directory, fails_syncs } => {
                machine.break_disk(disk_fault(
                    path(directory),
                    self.disk_errors(fails_syncs),
                    true,
                ));
            }
            NodeFault::FailMetadataDisk => {
                let faults = Faults { write_error_one_in: 1, ..Faults::default() };
                machine.break_disk(disk_fault(node.metadata_directory(), faults, true));
            }
            NodeFault::SlowDisk => cluster.delays.slow_down(host, duration),
            NodeFault::Freeze => machine.freeze(duration),
            NodeFault::StepClock { offset_ms } => machine.set_clock_offset(offset_ms),
            NodeFault::Partition(kind) => self.partition(&cluster.network, host, kind, duration),
            NodeFault::ResetConnections => cluster.network.reset_connections(host),
            NodeFault::SwapAddresses { with } => {
                cluster.network.swap_addresses(host, HostId::Node(with), duration);
            }
        }
        for directory in erased {
            trace::event(format_args!("{host} loses {directory}"));
            cluster.machine(node.id).erase(&directory);
        }
    }

    fn disk_errors(&self, fails_syncs: bool) -> Faults {
        let one_in = self.rng.pick(&[1, 10]);
        let healthy = Faults::default();
        if fails_syncs {
            let sync_reports_full = self.rng.one_in(2);
            return Faults { sync_error_one_in: one_in, sync_reports_full, ..healthy };
        }
        self.rng.pick(&[
            Faults { write_error_one_in: one_in, directory_error_one_in: one_in, ..healthy },
            Faults { read_error_one_in: one_in, ..healthy },
        ])
    }

    /// Returns the directories that the fault erases, except a metadata log that the quorum needs.
    fn erased_directories(
        &mut self,
        cluster: &Cluster,
        node: &NodeSpec,
        fault: NodeFault,
    ) -> Vec<String> {
        let mut directories = match fault {
            NodeFault::LoseDisk { directory: Some(index) } => {
                vec![log_directory(index % node.directories)]
            }
            NodeFault::LoseDisk { directory: None }
            | NodeFault::Unregister { loses_disk: true } => node.all_directories(),
            _ => Vec::new(),
        };
        if directories.first() != Some(&node.metadata_directory()) {
            return directories;
        }
        if !self.budget.spend_metadata_log(cluster, node) {
            directories.remove(0);
        } else if self.scenario.self_management.is_some() {
            coverage::hit(if self.budget.is_forming && node.is_initial_voter {
                "seed emptied during formation"
            } else if membership::is_voter(cluster, node.id) {
                "voter returns empty"
            } else {
                "non-voter returns empty"
            });
            // A node does not format its metadata directory while another directory is in use.
            return node.all_directories();
        }
        directories
    }

    fn partition(&self, network: &Network, host: HostId, kind: PartitionKind, duration: Duration) {
        let cluster = &self.scenario.cluster;
        let node_host = |node: &NodeSpec| HostId::Node(node.id);
        let nodes = cluster.nodes.iter().map(node_host);
        let clients = (0..CLIENT_ADDRESSES).map(HostId::Client);
        let peers: Vec<_> = match kind {
            PartitionKind::FromNodes => nodes.collect(),
            PartitionKind::FromNode(id) => vec![HostId::Node(id)],
            PartitionKind::FromBrokers => cluster.brokers().map(node_host).collect(),
            PartitionKind::FromControllers => cluster.controllers().map(node_host).collect(),
            PartitionKind::FromClients => clients.collect(),
            PartitionKind::FromBucket => vec![HostId::Bucket],
            PartitionKind::Inbound | PartitionKind::Outbound | PartitionKind::Random => {
                nodes.chain(clients).chain([HostId::Bucket]).collect()
            }
        };
        for peer in peers.into_iter().filter(|peer| *peer != host) {
            for (from, to) in [(host, peer), (peer, host)] {
                let is_cut = match kind {
                    PartitionKind::Inbound => to == host,
                    PartitionKind::Outbound => from == host,
                    PartitionKind::Random => self.rng.one_in(2),
                    _ => true,
                };
                if is_cut {
                    network.cut(from, to, duration);
                }
            }
        }
    }
}
