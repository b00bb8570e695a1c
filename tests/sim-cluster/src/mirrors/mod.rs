//! A run with two clusters, in which an operator moves each topic to the second cluster and
//! possibly back.
//!
//! - `side`: one cluster with its faults and invariants
//! - `operator`: the access to both clusters that the migrations share
//! - `migration`: the stages of one topic's move
//! - `verification`: the checks after its last stage
//! - `logs`, `records`: the properties of the replicas' logs, and of what clients observe

mod logs;
mod migration;
mod operator;
mod records;
mod side;
mod verification;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_sim_support::SimRng;
use ottla_world::Random as _;
use ottla_world::memory::SeededRandom;
use tokio::sync::{mpsc, watch};

use self::operator::{Inspection, Operator};
use self::side::Side;
use crate::clients::Clients;
use crate::cluster::{Cluster, Machine};
use crate::scenario::{Action, AdminOperation, MirrorScenario, MirrorStep};
use crate::simulation::{CHECK_TICKS, RECOVERY_TIMEOUT, TICKS, unclean_elections};
use crate::workloads::{ClientEnvironment, Site};
use crate::world::TICK;
use crate::{Violation, trace};

pub(crate) struct MirrorSimulation {
    sides: [Side; 2],
    clients: Clients,
    operator: Arc<Operator>,
    inspections: mpsc::UnboundedReceiver<Inspection>,
    rng: SimRng,
}

impl MirrorSimulation {
    pub fn new(scenario: MirrorScenario) -> Self {
        let scenarios = scenario.sides.clone().map(Arc::new);
        let seeds = SeededRandom::new(!scenarios[0].seed);
        let first = Cluster::new(&scenarios[0], &seeds);
        let second = first.neighbor(&scenarios[1], &seeds);
        let clients = Clients::new(&scenarios[0]);
        let environment = clients.environment(&first.network, seeds.next_u64());
        let sides = [
            Side::new(&scenarios[0], scenario.trimmed_topics(), first, seeds.next_u64()),
            Side::new(&scenarios[1], scenario.trimmed_topics(), second, seeds.next_u64()),
        ];
        let sites = scenarios.map(|side| {
            let (_, brokers) = watch::channel(side.cluster.brokers().map(|node| node.id).collect());
            Site::new(side, ClientEnvironment { brokers, ..environment.clone() }, &clients.history)
        });
        let (sender, inspections) = mpsc::unbounded_channel();
        let operator = Arc::new(Operator::new(scenario, sites, sender));
        Self { sides, clients, operator, inspections, rng: SimRng::new(seeds.next_u64()) }
    }

    pub fn run(&mut self) -> Result<(), Violation> {
        let operator = Arc::clone(&self.operator);
        self.wait_for("cluster starts", Side::recovered)?;
        for topic in 0..operator.scenario.migrations.len() {
            self.clients.spawn(migration::run(Arc::clone(&operator), topic));
        }
        let start = trace::now();
        let duration = operator.scenario.sides[0].duration;
        for (at, step) in &operator.scenario.steps {
            self.run_until(start + *at)?;
            self.apply(step.clone(), duration - *at)?;
        }
        self.run_until(start + duration)?;
        self.heal()?;
        // Each stage of a migration has its own timeout, which names the property.
        let deadline = trace::now() + RECOVERY_TIMEOUT * 3;
        while !self.clients.is_idle() {
            if trace::now() >= deadline {
                return Err(Violation::new("clients finish", "a client is still waiting"));
            }
            self.run_until(trace::now() + TICK)?;
        }
        self.wait_for("cluster recovers", Side::recovered)?;
        self.machines().for_each(Machine::hash_files);
        self.sides.iter_mut().try_for_each(Side::check_consistency)
    }

    fn apply(&mut self, step: MirrorStep, remaining: Duration) -> Result<(), Violation> {
        match step {
            MirrorStep::Local { side, action: Action::Node { target, fault, duration } } => {
                self.sides[side].check_consistency()?;
                let Side { cluster, faults, .. } = &mut self.sides[side];
                faults.inject(cluster, &mut self.clients, target, fault, duration.min(remaining));
            }
            MirrorStep::Local { side, action: Action::Admin(operation) } => {
                self.execute(side, operation);
            }
            MirrorStep::Local { action, .. } => unreachable!("{action:?} is not generated"),
            MirrorStep::Separate { one_in, duration } => {
                self.separate(one_in, duration.min(remaining));
            }
            MirrorStep::Operate { side, topic, operation } => {
                let operator = Arc::clone(&self.operator);
                self.clients.spawn(async move {
                    let result = operator.apply(side, topic, operation).await;
                    let result = result.map_err(|error| error.to_string());
                    trace::event(format_args!("{step:?}: {result:?}"));
                    Ok(())
                });
            }
            MirrorStep::Advance { topic } => self.operator.advance(topic),
        }
        Ok(())
    }

    fn execute(&mut self, side: usize, operation: AdminOperation) {
        let operator = Arc::clone(&self.operator);
        self.clients.spawn(async move {
            operator.sites[side].operator.execute(operation).await;
            Ok(())
        });
    }

    fn separate(&self, one_in: u64, duration: Duration) {
        trace::event(format_args!("the clusters are separated for {duration:?}"));
        let [first, second] = &self.sides;
        for left in first.cluster.machines.iter().map(Machine::host) {
            for right in second.cluster.machines.iter().map(Machine::host) {
                for (from, to) in [(left, right), (right, left)] {
                    if self.rng.one_in(one_in) {
                        first.cluster.network.cut(from, to, duration);
                    }
                }
            }
        }
    }

    fn heal(&mut self) -> Result<(), Violation> {
        trace::event("the faults end");
        self.machines().for_each(|machine| machine.set_clock_offset(0));
        self.wait_for("nodes restart", |side| side.cluster.healthy())?;
        if self.operator.scenario.sides[0].permits_loss {
            for election in unclean_elections(&self.sides[0].cluster) {
                self.execute(0, election);
            }
        }
        self.operator.end_faults();
        Ok(())
    }

    /// Runs until `condition` holds on both sides. Its error describes what is still missing.
    fn wait_for(
        &mut self,
        property: &'static str,
        condition: impl Fn(&Side) -> Result<(), String>,
    ) -> Result<(), Violation> {
        let deadline = trace::now() + RECOVERY_TIMEOUT;
        while let Err(missing) = self.sides.iter().try_for_each(&condition) {
            if trace::now() >= deadline {
                return Err(Violation::new(property, missing));
            }
            self.run_until(trace::now() + TICK * CHECK_TICKS as u32)?;
        }
        Ok(())
    }

    fn run_until(&mut self, time: Duration) -> Result<(), Violation> {
        while trace::now() < time {
            self.sides.iter_mut().try_for_each(|side| side.cluster.tick())?;
            self.clients.tick(Vec::new())?;
            trace::advance(TICK);
            self.sides.iter_mut().for_each(Side::observe_mirrors);
            if TICKS.fetch_add(1, Ordering::Relaxed).is_multiple_of(CHECK_TICKS) {
                self.sides.iter_mut().try_for_each(Side::check)?;
            }
            while let Ok(inspection) = self.inspections.try_recv() {
                inspection(&self.sides);
            }
        }
        Ok(())
    }

    fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.sides.iter().flat_map(|side| &side.cluster.machines)
    }
}
