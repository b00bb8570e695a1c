//! The additional phases of a self-managed cluster: it forms, and after the faults it heals,
//! completes its decommissions, fills the last nodes and comes to rest.

use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::decommission::{Decommission, Stage};

use super::Simulation;
use crate::cluster::{Decommissioning, Presence};
use crate::exemptions::Exemption;
use crate::faults::decommission;
use crate::invariants::{Racks, SelfManagementHistory};
use crate::scenario::{BalancerMode, SelfManagement};
use crate::{Violation, coverage, trace};

/// For this many of the balancer's intervals, a balanced cluster must have been at rest, and must
/// then stay at rest.
const REST_INTERVALS: u32 = 5;

/// A round of the balancer can take longer than a short interval.
const REST_MIN: Duration = Duration::from_secs(2);

impl Simulation {
    pub(super) fn form(&mut self, plan: &SelfManagement) -> Result<(), Violation> {
        self.faults.set_forming(true);
        self.apply_steps(&plan.formation, plan.formation_duration)?;
        self.faults.set_forming(false);
        trace::event("the faults of the formation end");
        self.update_members();
        self.wait_for("nodes form a cluster", Self::nodes_healthy)
    }

    /// Waits until as many running controllers vote as there are seeds, or all of them.
    pub(super) fn await_voters(&mut self) -> Result<(), Violation> {
        let controllers = self.controllers();
        let count = self.scenario.cluster.initial_voters().count().min(controllers.len());
        self.clients
            .run(|workloads| async move { workloads.await_voters(&controllers, count).await });
        self.wait_for("voters are replaced", Self::clients_idle)
    }

    /// Waits for what the cluster does without an operator, and then removes the dead nodes and adds
    /// the remaining nodes.
    pub(super) fn settle_members(&mut self, plan: &SelfManagement) -> Result<(), Violation> {
        self.wait_for("decommissions complete", Self::decommissions_complete)?;
        let dead =
            self.cluster.machines.iter().filter(|machine| {
                machine.presence == Presence::Dead && machine.decommission.is_none()
            });
        let dead: Vec<_> = dead.map(|machine| machine.spec.id).collect();
        if !dead.is_empty() {
            if plan.mode != BalancerMode::Off {
                self.wait_for("lost replicas are replaced", Self::healed)?;
            }
            // Without a spare controller, a dead voter stays in the quorum.
            if self.controllers().len() >= self.scenario.cluster.initial_voters().count() {
                self.await_voters()?;
            }
        }
        self.decommission_dead_nodes()?;
        self.update_members();
        self.wait_for("replicas recover", Self::replicated)?;
        self.add_remaining_nodes(plan)?;
        let Some(growth) = plan.growth else { return Ok(()) };
        self.wait_for("topics grow", Self::topics_follow_brokers)?;
        if growth.shrinks_again { self.shrink() } else { Ok(()) }
    }

    /// Waits for the final placement, and checks that nothing moves afterward.
    pub(super) fn come_to_rest(&mut self, plan: &SelfManagement) -> Result<(), Violation> {
        self.await_voters()?;
        self.wait_for("cluster is balanced", Self::balanced)?;
        let balanced_at = trace::now();
        self.run_until(balanced_at + plan.interval * REST_INTERVALS)?;
        let (moved_at, change) = &self.history().last_move;
        if *moved_at >= balanced_at {
            return Err(Violation::new("balanced cluster moves nothing", change.clone()));
        }
        self.placed().map_err(|reason| Violation::new("cluster stays balanced", reason))?;
        // A job that failed during the faults may be reported only now, after its grace period.
        self.wait_for("cluster recovers", Self::recovered)
    }

    fn decommission_dead_nodes(&mut self) -> Result<(), Violation> {
        let dead = self.cluster.machines.iter().filter(|machine| {
            machine.presence == Presence::Dead
                && machine.decommission != Some(Decommissioning::Required)
        });
        for node in dead.map(|machine| machine.spec.id).collect::<Vec<_>>() {
            decommission(&mut self.cluster, &mut self.clients, node, None);
        }
        self.wait_for("operations complete", Self::clients_idle)?;
        self.wait_for("decommissions complete", Self::decommissions_complete)
    }

    fn add_remaining_nodes(&mut self, plan: &SelfManagement) -> Result<(), Violation> {
        let mut machines = self.cluster.machines.iter_mut();
        if plan.reuses_node_id
            && let Some(machine) = machines.find(|machine| machine.presence == Presence::Left)
        {
            trace::event(format_args!("{} is replaced with an empty machine", machine.host()));
            coverage::hit("node ID reused");
            machine.replace();
        }
        for machine in &mut self.cluster.machines {
            if machine.presence == Presence::Pending {
                self.has_filled_broker |= machine.spec.is_broker;
                machine.join();
            }
        }
        self.update_members();
        self.wait_for("nodes join", Self::nodes_healthy)
    }

    /// Decommissions the last broker, unless it is the seed.
    fn shrink(&mut self) -> Result<(), Violation> {
        let joined = self.cluster.present().filter(|node| node.is_broker && !node.is_initial_voter);
        let Some(node) = joined.last().map(|node| node.id) else { return Ok(()) };
        decommission(&mut self.cluster, &mut self.clients, node, None);
        self.wait_for("operations complete", Self::clients_idle)?;
        self.wait_for("decommissions complete", Self::decommissions_complete)?;
        // The mode `membership` does not even out the remaining brokers.
        self.has_filled_broker = false;
        self.update_members();
        self.wait_for("topics shrink", Self::topics_follow_brokers)
    }

    fn topics_follow_brokers(&self) -> Result<(), String> {
        self.replicated()?;
        self.history().check_replication(&*self.cluster.image().ok_or("no node is running")?)
    }

    fn update_members(&mut self) {
        self.invariants.expect_nodes(self.cluster.present().cloned().collect());
    }

    fn controllers(&self) -> Vec<i32> {
        self.cluster.present().filter(|node| node.is_controller).map(|node| node.id).collect()
    }

    fn history(&self) -> &SelfManagementHistory {
        self.self_management.as_ref().expect("the cluster is self-managed")
    }

    /// Requires that each decommissioned node has exited and is unregistered.
    fn decommissions_complete(&self) -> Result<(), String> {
        let image = self.cluster.image().ok_or("no node is running")?;
        for machine in &self.cluster.machines {
            let id = NodeId(machine.spec.id);
            let stage = Decommission::find(&image, id).map(|found| found.stage);
            let is_decommissioned = stage.is_some()
                || machine.presence == Presence::Left
                || machine.decommission == Some(Decommissioning::Required);
            let reason = if !is_decommissioned {
                continue;
            } else if machine.presence == Presence::Present {
                "has not exited"
            } else if image.broker(id).is_some() || image.controllers.contains_key(&id) {
                "is still registered"
            } else if stage != Some(Stage::Done) {
                "is not reported as decommissioned"
            } else {
                continue;
            };
            return Err(format!("node {id} {reason}; its stage is {stage:?}"));
        }
        Ok(())
    }

    /// Requires that the dead nodes have no replicas, unless more than 40% of the brokers are dead.
    fn healed(&self) -> Result<(), String> {
        let image = self.cluster.image().ok_or("no node is running")?;
        let is_dead = |id: &NodeId| !self.cluster.present().any(|node| node.id == id.0);
        let dead = image.brokers.keys().filter(|id| is_dead(id)).count();
        if Exemption::TooManyDeadBrokers.applies_if(dead * 100 > image.brokers.len() * 40) {
            return Ok(());
        }
        for topic in image.topics.iter() {
            if let Some(lost) = topic.partitions.values().find(|it| it.replicas.iter().any(is_dead))
            {
                return Err(format!("{} has a replica on a dead node: {lost:?}", topic.name));
            }
        }
        Ok(())
    }

    fn balanced(&self) -> Result<(), String> {
        let plan = self.scenario.self_management.as_ref().expect("the cluster is self-managed");
        // This also requires that every replica is on a running node, and that none is moving.
        self.recovered()?;
        self.placed()?;
        self.preferred_leaders_elected()?;
        if !self.cluster.image().is_some_and(|image| self.history().has_seen(&image)) {
            return Err("the newest metadata has not been checked yet".to_owned());
        }
        let (moved_at, change) = &self.history().last_move;
        if trace::now() < *moved_at + REST_MIN.max(plan.interval * REST_INTERVALS) {
            return Err(format!("partitions are still moving: {change}"));
        }
        Ok(())
    }

    /// Requires that `auto.leader.rebalance.enable` has finished, if it runs within a simulation.
    fn preferred_leaders_elected(&self) -> Result<(), String> {
        if self.scenario.cluster.setting("leader.imbalance.check.interval.seconds") != Some("2") {
            return Ok(());
        }
        let image = self.cluster.image().ok_or("no node is running")?;
        let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
        match partitions.find(|partition| partition.leader != partition.replicas[0]) {
            Some(partition) => Err(format!("the preferred leader is not elected: {partition:?}")),
            None => Ok(()),
        }
    }

    /// Requires the final members, settings and placement.
    fn placed(&self) -> Result<(), String> {
        let plan = self.scenario.self_management.as_ref().expect("the cluster is self-managed");
        self.decommissions_complete()?;
        let image = self.cluster.image().ok_or("no node is running")?;
        self.history().check_leftovers(&image)?;
        let racks = Racks::from_image(&image);
        for topic in image.topics.iter().filter(|_| plan.mode != BalancerMode::Off) {
            racks.check_spread(topic)?;
            // An internal topic may have been created after the last broker was filled.
            let was_evened_out = self.has_filled_broker && !topic.name.starts_with("__");
            if plan.mode == BalancerMode::Continuous || was_evened_out {
                racks.check_even(topic)?;
            }
        }
        Ok(())
    }
}
