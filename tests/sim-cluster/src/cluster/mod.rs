//! The machines of a cluster, and the network and bucket that they share.

mod config;
mod damage;
mod machine;
mod process;
mod storage;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use machine::{Crash, Decommissioning, DiskFault, Machine, Presence};
use ottla_metadata::MetadataImage;
use ottla_world::Random;

use crate::Violation;
use crate::invariants::RunningNode;
use crate::scenario::{CrashPoint, NodeSpec, Scenario};
use crate::world::{Bucket, Network, WorkerDelays};

pub(crate) struct Cluster {
    pub machines: Vec<Machine>,
    pub network: Network,
    pub bucket: Bucket,
    pub delays: Rc<WorkerDelays>,
}

impl Cluster {
    /// Formats the nodes, which start in the first tick. The nodes of a self-managed cluster stay
    /// empty, and wait for the steps in which they join.
    pub fn new(scenario: &Scenario, seeds: &dyn Random) -> Self {
        let network = Network::new(seeds.next_u64());
        let bucket = Bucket::new(seeds.next_u64());
        let machines = new_machines(scenario, &network, &bucket, seeds);
        let sync_latency = scenario.scale.map_or(Duration::ZERO, |plan| plan.sync_latency);
        let delays = Rc::new(WorkerDelays::install(seeds.next_u64(), sync_latency));
        Self { machines, network, bucket, delays }
    }

    /// Creates another cluster on the same network.
    pub fn neighbor(&self, scenario: &Scenario, seeds: &dyn Random) -> Self {
        let bucket = Bucket::new(seeds.next_u64());
        let machines = new_machines(scenario, &self.network, &bucket, seeds);
        Self { machines, network: self.network.clone(), bucket, delays: Rc::clone(&self.delays) }
    }

    pub fn tick(&mut self) -> Result<(), Violation> {
        self.network.tick();
        self.machines.iter_mut().try_for_each(Machine::tick)?;
        self.bucket.tick();
        Ok(())
    }

    pub fn machine(&mut self, node: i32) -> &mut Machine {
        let found = self.machines.iter_mut().find(|machine| machine.spec.id == node);
        found.expect("steps refer to existing nodes")
    }

    /// Returns the nodes that are running or will be restarted.
    pub fn present(&self) -> impl Iterator<Item = &NodeSpec> {
        let present = self.machines.iter().filter(|machine| machine.presence == Presence::Present);
        present.map(|machine| &machine.spec)
    }

    /// Succeeds if every present node is running without a fault.
    pub fn healthy(&self) -> Result<(), String> {
        let mut machines = self.machines.iter();
        match machines
            .find(|machine| machine.presence == Presence::Present && !machine.is_healthy())
        {
            Some(machine) => Err(format!("{} is still starting or stopping", machine.host())),
            None => Ok(()),
        }
    }

    pub fn running(&self) -> Vec<RunningNode<'_>> {
        self.machines.iter().filter_map(Machine::running).collect()
    }

    /// Returns the most recent metadata on any running node.
    pub fn image(&self) -> Option<Arc<MetadataImage>> {
        let images = self.running().into_iter().map(|node| node.inspector.image());
        images.max_by_key(|image| image.provenance.offset)
    }

    /// Destroys all machines, and adds an empty machine that restores the cluster from the bucket.
    /// Returns the scenario with the new shape of the cluster.
    pub fn restore(&mut self, scenario: &Scenario, seeds: &dyn Random) -> Scenario {
        for mut machine in self.machines.drain(..) {
            machine.crash(Crash::Kill, CrashPoint::Now, Duration::ZERO);
        }
        let broker = scenario.cluster.brokers().next().expect("a cluster has a broker");
        let node = NodeSpec { is_controller: true, is_initial_voter: true, ..broker.clone() };
        let mut restored = scenario.clone();
        restored.cluster.nodes = vec![node.clone()];
        restored.cluster.has_dynamic_quorum = true;
        restored.cluster.internal_replication_factor = 1;
        restored.cluster.internal_min_insync_replicas = 1;
        let mut machine =
            Machine::new(&restored, &node, &self.network, &self.bucket, seeds.next_u64());
        machine.schedule_restore();
        self.machines.push(machine);
        restored
    }
}

fn new_machines(
    scenario: &Scenario,
    network: &Network,
    bucket: &Bucket,
    seeds: &dyn Random,
) -> Vec<Machine> {
    let mut machines = Vec::new();
    for node in &scenario.cluster.nodes {
        let mut machine = Machine::new(scenario, node, network, bucket, seeds.next_u64());
        if scenario.self_management.is_some() {
            machine.presence = Presence::Pending;
        } else {
            storage::format_new(&machine.disk, &scenario.cluster, node);
            // A machine may lose power before its node has ever run.
            machine.disk.crash();
        }
        machines.push(machine);
    }
    machines
}
