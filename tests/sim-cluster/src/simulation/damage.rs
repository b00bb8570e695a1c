//! The phase in which one broker runs with flipped bits in its synced segments.
//!
//! The broker has to start and keep running, and the other nodes must stay intact. An operator then
//! restores the damaged files from a backup, after which no record may be missing.

use std::time::Duration;

use ottla_sim_support::SimRng;
use ottla_world::Random as _;

use super::Simulation;
use crate::scenario::AdminOperation;
use crate::{Violation, trace};

/// Exceeds the interval at which the simulation checks whether a node has stopped.
const DOWNTIME: Duration = Duration::from_millis(200);

/// The time for which clients, followers, coordinators and the cleaner can meet the damage.
const EXPOSURE: Duration = Duration::from_secs(2);

impl Simulation {
    pub(super) fn damage_files(&mut self) -> Result<(), Violation> {
        let rng = SimRng::new(self.seeds.next_u64());
        let brokers: Vec<_> = self.scenario.cluster.brokers().map(|node| node.id).collect();
        let node = rng.pick(&brokers);
        self.stop_node(node)?;
        trace::event(format_args!("the files of node{node} are damaged"));
        let flipped = self.cluster.machine(node).flip_bits(&rng);
        self.damaged_node = Some(node);
        self.wait_for("node with damaged files starts", Self::nodes_healthy)?;

        self.clients.run(|workloads| async move { workloads.read_unchecked(EXPOSURE).await });
        self.run_until(trace::now() + EXPOSURE / 4)?;
        self.clients.execute(AdminOperation::ElectPreferredLeaders);
        self.wait_for("operations complete", Self::clients_idle)?;

        self.stop_node(node)?;
        self.cluster.machine(node).restore_files(&flipped);
        self.damaged_node = None;
        self.wait_for("cluster recovers from damaged files", Self::recovered)
    }

    fn stop_node(&mut self, node: i32) -> Result<(), Violation> {
        self.cluster.machine(node).stop(DOWNTIME);
        self.wait_for("node stops", |simulation| {
            let mut machines = simulation.cluster.machines.iter();
            let is_down = machines.any(|machine| machine.spec.id == node && machine.is_down());
            if is_down { Ok(()) } else { Err(format!("node {node} is still stopping")) }
        })
    }
}
