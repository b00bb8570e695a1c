//! The phases of a run: start the cluster, apply the steps, heal, and demand a full recovery.

mod compaction;
mod cut_off;
mod damage;
mod full_volumes;
mod scale;
mod self_managed;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_metadata::directory;
use ottla_world::Random as _;
use ottla_world::memory::SeededRandom;

use self::cut_off::Contacts;
use crate::clients::Clients;
use crate::cluster::{Cluster, Machine};
use crate::exemptions::Exemption;
use crate::faults::{FaultInjector, SETTLING_TIME, settled_epochs};
use crate::invariants::{ExpiryBound, Invariants, Retention, SelfManagementHistory};
use crate::scenario::{Action, AdminOperation, Scenario, Step};
use crate::world::TICK;
use crate::{Violation, coverage, trace};

/// The number of ticks between checks of the invariants.
pub(crate) const CHECK_TICKS: u64 = 10;

/// The time that a cluster without faults gets for each stage of its recovery.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// The time until an idle cluster has a current snapshot of every partition in the bucket.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(15);

/// The number of ticks so far. The watchdog thread reads it.
pub(crate) static TICKS: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Simulation {
    scenario: Arc<Scenario>,
    seeds: SeededRandom,
    cluster: Cluster,
    clients: Clients,
    faults: FaultInjector,
    invariants: Invariants,
    expiry: ExpiryBound,
    retention: Retention,
    contacts: Contacts,
    /// The broker whose files have flipped bits.
    damaged_node: Option<i32>,
    /// Whether the cluster has recovered. Until then, a node that is starting or stopping may have
    /// deleted records unobserved.
    has_recovered: bool,
    self_management: Option<SelfManagementHistory>,
    /// Whether a broker has joined after the last operation, so that the balancer has to even out
    /// the cluster in the mode `membership` too.
    has_filled_broker: bool,
}

impl Simulation {
    pub fn new(scenario: Scenario) -> Self {
        let scenario = Arc::new(scenario);
        // The scenario has used the sequence of the seed itself.
        let seeds = SeededRandom::new(!scenario.seed);
        let mut invariants = Invariants::new(&scenario);
        if scenario.permits_loss {
            invariants.permit_loss();
        }
        Self {
            cluster: Cluster::new(&scenario, &seeds),
            clients: Clients::new(&scenario),
            faults: FaultInjector::new(Arc::clone(&scenario), seeds.next_u64()),
            invariants,
            expiry: ExpiryBound::new(&scenario),
            retention: Retention::new(&scenario),
            contacts: Contacts::default(),
            damaged_node: None,
            has_recovered: false,
            self_management: scenario
                .self_management
                .is_some()
                .then(|| SelfManagementHistory::new(Arc::clone(&scenario))),
            has_filled_broker: false,
            seeds,
            scenario,
        }
    }

    pub fn run(&mut self) -> Result<(), Violation> {
        let scenario = Arc::clone(&self.scenario);
        if let Some(plan) = &scenario.self_management {
            self.form(plan)?;
        }
        self.wait_for("cluster starts", Self::recovered)?;
        self.clients.start(
            Arc::clone(&self.scenario),
            &self.cluster.network,
            self.seeds.next_u64(),
        );
        self.wait_for("workloads start", Self::clients_idle)?;
        if scenario.self_management.is_some() {
            self.await_voters()?;
        }
        self.expire_tombstones_early()?;
        self.limit_volumes(scenario.volume_free_bytes);
        self.apply_steps(&scenario.steps, scenario.duration)?;
        self.recover()?;
        self.cluster.machines.iter().for_each(Machine::hash_files);
        if self.scenario.restores {
            self.restore()?;
        }
        Ok(())
    }

    fn apply_steps(&mut self, steps: &[Step], duration: Duration) -> Result<(), Violation> {
        let start = trace::now();
        for step in steps {
            self.run_until(start + step.at)?;
            self.check_all()?;
            let remaining = duration - step.at;
            match step.action.clone() {
                Action::Admin(operation) => {
                    if self.faults.admit(&mut self.cluster, &operation) {
                        self.clients.execute(operation);
                    }
                }
                Action::Membership(change) => {
                    self.faults.change_membership(&mut self.cluster, &mut self.clients, change);
                }
                Action::Node { target, fault, duration } => {
                    let duration = duration.min(remaining);
                    self.faults.inject(
                        &mut self.cluster,
                        &mut self.clients,
                        target,
                        fault,
                        duration,
                    );
                }
                Action::Machine { node, fault, duration } => {
                    let epochs = settled_epochs(&self.cluster);
                    self.run_until(trace::now() + SETTLING_TIME)?;
                    if epochs.is_some() && epochs == settled_epochs(&self.cluster) {
                        let Self { faults, cluster, clients, .. } = self;
                        faults.inject_into_machine(cluster, clients, node, fault, duration);
                    }
                }
                Action::PauseWrites { duration } => self.clients.workloads().pause_writes(duration),
                Action::Bucket { fault, duration } => {
                    trace::event(format_args!("bucket: {fault:?} for {duration:?}"));
                    self.cluster.bucket.inject(fault, duration.min(remaining));
                }
            }
        }
        self.run_until(start + duration)?;
        self.check_all()
    }

    fn recover(&mut self) -> Result<(), Violation> {
        let scenario = Arc::clone(&self.scenario);
        trace::event("the faults end");
        for machine in &self.cluster.machines {
            machine.set_clock_offset(0);
        }
        self.wait_for("nodes restart", Self::nodes_healthy)?;
        if let Some(node) = self.faults.lost_voter()
            && scenario.self_management.is_none()
        {
            self.clients.execute(AdminOperation::AddVoter { node });
        }
        self.clients.run(|workloads| async move { workloads.remove_throttle().await });
        if scenario.permits_loss {
            for election in unclean_elections(&self.cluster) {
                self.clients.execute(election);
            }
        }
        if scenario.volume_free_bytes.is_some() {
            self.free_volumes()?;
        }
        self.wait_for("operations complete", Self::clients_idle)?;
        if let Some(plan) = &scenario.self_management {
            self.settle_members(plan)?;
        }
        self.wait_for("replicas recover", Self::replicated)?;
        self.await_compaction_under_load()?;
        self.clients.run(|workloads| async move { workloads.stop().await });
        self.wait_for("clients stop", Self::clients_idle)?;
        // The final writes would repair a replica that is stuck only while its partition is idle.
        self.wait_for("idle cluster recovers", Self::recovered)?;
        if let Some(plan) = scenario.scale {
            self.exercise_scale(plan)?;
        }
        if scenario.damages_files {
            self.damage_files()?;
        }
        self.has_recovered = true;
        for topic in self.invariants.topics_with_epoch_bumps() {
            self.clients.history.check_epoch_bump(topic)?;
        }
        self.compact_fully()?;
        if let Some(plan) = scenario.scale {
            self.take_long_outage(plan.outage)?;
        }
        self.clients.check(|workloads| async move { workloads.finish().await });
        self.wait_for("clients finish", Self::clients_idle)?;
        self.wait_for("cluster recovers", Self::recovered)?;
        if let Some(plan) = &scenario.self_management {
            self.come_to_rest(plan)?;
        }
        self.check_all()
    }

    fn restore(&mut self) -> Result<(), Violation> {
        self.run_until(trace::now() + SNAPSHOT_WAIT)?;
        trace::event("all nodes are destroyed, and one node is restored from the bucket");
        self.invariants = Invariants::new(&self.cluster.restore(&self.scenario, &self.seeds));
        // A topic that is no longer tiered may have no backup.
        self.expiry = ExpiryBound::default();
        self.retention = Retention::default();
        self.wait_for("restored cluster starts", Self::recovered)?;
        self.clients.check(|workloads| async move { workloads.verify_restored().await });
        self.wait_for("restored cluster serves clients", Self::clients_idle)?;
        coverage::hit("restore");
        self.check_all()
    }

    /// Runs until `condition` holds. Its error describes what is still missing.
    fn wait_for(
        &mut self,
        property: &'static str,
        condition: impl Fn(&Self) -> Result<(), String>,
    ) -> Result<(), Violation> {
        let deadline = trace::now() + RECOVERY_TIMEOUT;
        while let Err(missing) = condition(self) {
            if trace::now() >= deadline {
                self.clients.check_history()?;
                return Err(Violation::new(
                    property,
                    format!("after {RECOVERY_TIMEOUT:?}, {missing}"),
                ));
            }
            self.run_until(trace::now() + TICK * CHECK_TICKS as u32)?;
        }
        Ok(())
    }

    fn run_until(&mut self, time: Duration) -> Result<(), Violation> {
        while trace::now() < time {
            self.cluster.tick()?;
            self.retention.sample(&self.cluster.running())?;
            if self.has_recovered {
                self.clients.history.limit_expiry(&self.retention.highest_starts);
            }
            let brokers = self.cluster.present().filter(|node| node.is_broker);
            self.clients.tick(brokers.map(|node| node.id).collect())?;
            trace::advance(TICK);
            if TICKS.fetch_add(1, Ordering::Relaxed).is_multiple_of(CHECK_TICKS) {
                self.check_nodes()?;
                self.probe_cut_off_leaders();
            }
        }
        Ok(())
    }

    fn check_nodes(&mut self) -> Result<(), Violation> {
        let mut nodes = self.cluster.running();
        nodes.retain(|node| {
            !Exemption::DamagedBroker.applies_if(self.damaged_node == Some(node.id))
        });
        if let Some(history) = &mut self.self_management {
            history.check(&nodes)?;
        }
        self.invariants.check(&nodes)?;
        if !self.has_recovered {
            for (partition, offset) in self.invariants.log_starts() {
                self.clients.history.observe_log_start(partition, offset);
            }
            for (partition, offset) in self.invariants.leader_starts() {
                self.clients.history.check_leader_start(&partition, offset)?;
            }
        }
        self.cluster.image().map_or(Ok(()), |image| self.expiry.check(&image, &nodes))
    }

    fn check_all(&mut self) -> Result<(), Violation> {
        if coverage::count(coverage::INCONSISTENT_COORDINATOR) > 0
            && !Exemption::CompactionBeforeLoss.applies_if(self.scenario.permits_loss)
        {
            return Err(Violation::new(
                "coordinator consistency",
                coverage::INCONSISTENT_COORDINATOR,
            ));
        }
        self.invariants.check_consistency(&self.cluster.running())
    }

    fn nodes_healthy(&self) -> Result<(), String> {
        self.cluster.healthy()
    }

    fn replicated(&self) -> Result<(), String> {
        self.invariants.replicated(&self.cluster.running())
    }

    fn recovered(&self) -> Result<(), String> {
        self.nodes_healthy()?;
        self.invariants.recovered(&self.cluster.running())
    }

    fn clients_idle(&self) -> Result<(), String> {
        if self.clients.is_idle() { Ok(()) } else { Err("a client is still waiting".to_owned()) }
    }
}

/// An operator has to act if an internal topic's last in-sync replica lost its disk
/// (`docs/cluster.md`).
pub(crate) fn unclean_elections(cluster: &Cluster) -> Vec<AdminOperation> {
    let mut elections = Vec::new();
    let image = cluster.image().expect("all nodes are running");
    for topic in image.topics.iter().filter(|topic| topic.name.starts_with("__")) {
        for (&partition, state) in &topic.partitions {
            let is_lost = !state.has_leader() && state.directories.contains(&directory::LOST);
            if Exemption::ManualElectionAfterLoss.applies_if(is_lost) {
                let topic = topic.name.to_string();
                elections.push(AdminOperation::ElectUncleanLeader { topic, partition });
            }
        }
    }
    elections
}
