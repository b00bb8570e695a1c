//! The stages in which an operator moves one topic and its applications between the clusters.
//!
//! Each move is a *leg*: create a mirror, let it copy, and switch. Leg 0 copies from side 0 to side 1,
//! and leg 1 is the way back. A stage is repeated until it succeeds.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_mirror::command::Action;
use ottla_wire::{TopicPartition, Uuid};
use tokio::time::sleep;

use super::logs::Log;
use super::operator::Operator;
use super::records::{Observations, TopicScan};
use super::side::Side;
use crate::exemptions::Exemption;
use crate::history::GroupId;
use crate::invariants::require;
use crate::scenario::{MigrationPlan, Switch, TopicSpec};
use crate::workloads::{Offsets, Workloads};
use crate::{Violation, coverage, trace};

const FOLLOW_UNCLEAN_ELECTIONS: &str = "mirror.unclean.leader.election.enable";

/// How long applications run if no step decides it.
const SHORT_RUN: Duration = Duration::from_millis(700);

pub(super) struct Migration<'a> {
    pub operator: &'a Operator,
    pub plan: &'a MigrationPlan,
    pub spec: &'a TopicSpec,
    topic: usize,
    /// The applications on the source of each leg, and on the destination of the last leg.
    pub generations: Vec<Workloads>,
    /// For each completed leg, what its destination has to have.
    pub promotions: Vec<Option<Promotion>>,
    /// The records that the early group has read and committed on the second cluster.
    pub early: Observations,
    /// Whether the operator has allowed a mirror to remove records.
    pub may_truncate: bool,
}

/// The state of the source when a promotion began.
pub(super) struct Promotion {
    pub observed: Observations,
    /// The offsets of [`Migration::moving_group`].
    pub offsets: Offsets,
}

pub(super) async fn run(operator: Arc<Operator>, topic: usize) -> Result<(), Violation> {
    let plan = &operator.scenario.migrations[topic];
    operator.await_stage(topic, 0).await;
    let topic_id = operator.sites[0].create_topic(topic).await;
    let mut migration = Migration {
        operator: &operator,
        plan,
        spec: &operator.scenario.sides[0].topics[topic],
        topic,
        generations: vec![operator.sites[0].start(plan.applications.clone())],
        promotions: Vec::new(),
        early: Observations::default(),
        may_truncate: false,
    };
    for leg in 0..plan.switches.len() {
        migration.run_leg(leg, topic_id).await?;
    }
    operator.await_healing().await;
    migration.stop_applications().await;
    migration.verify().await.map_err(|Violation { property, detail }| {
        Violation::new(property, format!("{}: {detail}", migration.spec.name))
    })
}

impl Migration<'_> {
    async fn run_leg(&mut self, leg: usize, topic_id: Uuid) -> Result<(), Violation> {
        let Self { operator, plan, topic, .. } = *self;
        let to = 1 - leg;
        operator.await_stage(topic, 2 * leg + 1).await;
        trace::event(format_args!("{}: creating the mirror on side {to}", self.spec.name));
        operator.retry("mirror starts", || self.start_mirror(leg)).await?;
        if plan.follows_unclean_elections && self.is_lossy(leg) {
            self.allow_truncation(to).await?;
        }
        let groups = plan.early_group..plan.early_group + 1;
        let early = (leg == 0).then(|| operator.sites[to].start(groups));
        tokio::select! {
            biased;
            () = operator.await_stage(topic, 2 * leg + 2) => {}
            result = self.probe_mirror(topic_id), if leg == 0 => result?,
        }
        if operator.is_healed() {
            self.stop_applications().await;
            self.converge(leg, early.as_ref()).await?;
        }
        // Two sets of applications in one cluster would fence each other.
        let previous = early.as_ref().unwrap_or(&self.generations[0]);
        let ((), promotion) = tokio::join!(previous.stop(), self.switch(leg));
        self.promotions.push(promotion?);
        if let Some(early) = &early {
            self.early = self.observe(early);
        }
        self.generations.push(operator.sites[to].start(plan.applications.clone()));
        sleep(SHORT_RUN).await;
        Ok(())
    }

    async fn start_mirror(&self, leg: usize) -> Result<()> {
        let to = 1 - leg;
        self.operator.create_mirror(to, self.topic).await?;
        let count = |side| self.inspect(side, Side::partition_count);
        // The former source may have added a partition after the stop.
        if count(leg).await.zip(count(to).await).is_some_and(|(source, own)| source < own) {
            self.operator.sites[leg].add_partition(self.topic).await;
        }
        let states = self.inspect(to, Side::states).await;
        // A source broker that has not learned of the stop makes the mirror wait for `--start`.
        if self.inspect(to, Side::awaits_start).await {
            self.operator.apply(to, self.topic, Action::Start).await?;
        }
        ensure!(!states.is_empty(), "{} is not mirrored", self.spec.name);
        Ok(())
    }

    async fn allow_truncation(&mut self, side: usize) -> Result<(), Violation> {
        self.may_truncate = true;
        let enable = || self.operator.sites[side].enable(&self.spec.name, FOLLOW_UNCLEAN_ELECTIONS);
        self.operator.retry("mirrored topic can be configured", enable).await
    }

    /// Tries to write to the mirror, and gives the early group lower offsets on the source, until the
    /// future is dropped.
    async fn probe_mirror(&self, topic_id: Uuid) -> Result<(), Violation> {
        let [source, destination] = &self.operator.sites;
        let partition = TopicPartition::new(self.spec.name.as_str(), 0);
        let brokers: Vec<_> = destination.scenario.cluster.brokers().map(|node| node.id).collect();
        loop {
            for &broker in &brokers {
                require!(
                    !destination.operator.is_write_acknowledged(broker, topic_id, &partition).await,
                    "no write before the stop",
                    "broker {broker} accepts a record for {partition}"
                );
                coverage::hit("write to a mirror attempted");
            }
            let _ = source.consume_next(GroupId(self.plan.early_group), &self.spec.name).await;
            sleep(SHORT_RUN * 2).await;
        }
    }

    /// Requires that the mirror of an idle topic becomes equal to its source.
    async fn converge(&mut self, leg: usize, early: Option<&Workloads>) -> Result<(), Violation> {
        let to = 1 - leg;
        while !self.operator.retry("mirror converges", || self.has_converged(leg)).await? {
            if let Some(early) = early {
                let observed = self.observe(early);
                self.scan(to).await?.check_contains("mirror keeps its records", &observed)?;
            }
            coverage::hit("diverged mirror recovered");
            self.allow_truncation(to).await?;
        }
        let mut result = self.scan(leg).await?.check_equal(&self.scan(to).await?);
        // If a leader deletes records during a scan and is then replaced, the log start offset can fall
        // below the first record that the scan has read. A real difference is still there afterward.
        if result.is_err() && self.spec.has_retention {
            result = self.scan(leg).await?.check_equal(&self.scan(to).await?);
        }
        let is_excused = result.is_err() && self.spec.is_compacted && self.is_lossy(0);
        coverage::hit(["mirror converges", "way back converges"][leg]);
        if Exemption::CompactionBeforeLoss.applies_if(is_excused) { Ok(()) } else { result }
    }

    /// Returns false if the mirror has failed as it should after an unclean election.
    async fn has_converged(&self, leg: usize) -> Result<bool> {
        let to = 1 - leg;
        let states = self.inspect(to, Side::states).await;
        if let Some(failure) = states.iter().find_map(|state| state.failure.as_ref()) {
            ensure!(self.may_diverge(), "the mirror has failed: {failure}");
            if !self.may_truncate {
                return Ok(false);
            }
            self.operator.apply(to, self.topic, Action::Recover).await?;
        }
        self.operator.apply(to, self.topic, Action::Resume).await?;
        let originals = self.settled_logs(leg).await?;
        let copies = self.settled_logs(to).await?;
        ensure!(originals.len() == copies.len(), "the mirror has {} partitions", copies.len());
        for (originals, copies) in originals.iter().zip(&copies) {
            let original = originals.iter().min_by_key(|log| log.start).expect("there is a leader");
            for copy in copies {
                // On the way back, a cluster keeps its own older records.
                ensure!(
                    copy.end == original.end && (copy.start >= original.start || leg > 0),
                    "{} has {:?} instead of {:?}",
                    copy.name,
                    copy.start..copy.end,
                    original.start..original.end
                );
                copy.check_equal(original, i64::MAX)?;
            }
        }
        Ok(true)
    }

    async fn switch(&self, leg: usize) -> Result<Option<Promotion>, Violation> {
        let Self { operator, topic, .. } = *self;
        let switch = self.plan.switches[leg];
        let applications = &self.generations[leg];
        trace::event(format_args!("{}: {switch:?} on side {}", self.spec.name, 1 - leg));
        if switch == Switch::Stop {
            operator
                .retry("stop completes", || operator.apply(1 - leg, topic, Action::Stop))
                .await?;
            return Ok(None);
        }
        if switch == Switch::Promote {
            applications.stop().await;
        }
        let consume = || operator.sites[leg].consume_next(self.moving_group(), &self.spec.name);
        let offsets = operator.retry("group makes progress", consume).await?;
        let observed = self.observe(applications);
        let stop_later = async {
            sleep(SHORT_RUN * 2).await;
            applications.stop().await;
        };
        let ((), is_promoted) =
            tokio::join!(stop_later, operator.retry("promotion completes", || self.promote(leg)));
        Ok(is_promoted?.then_some(Promotion { observed, offsets }))
    }

    /// Returns false if the topic was stopped without the guarantees of a promotion.
    async fn promote(&self, leg: usize) -> Result<bool> {
        let to = 1 - leg;
        let apply = |action| self.operator.apply(to, self.topic, action);
        let Err(error) = apply(Action::Promote).await else { return Ok(true) };
        trace::event(format_args!("{}: the promotion failed: {error}", self.spec.name));
        let states = self.inspect(to, Side::states).await;
        let has_diverged = self.may_diverge() && states.iter().any(|state| state.failure.is_some());
        let is_stopped = states.iter().any(|state| !state.phase.follows_source());
        if has_diverged || is_stopped {
            apply(Action::Stop).await?;
            return Ok(false);
        }
        apply(Action::Resume).await?;
        if states.iter().flat_map(|state| &state.notices).any(|notice| notice.is_loss()) {
            apply(Action::Recover).await?;
        }
        Err(error)
    }

    async fn stop_applications(&self) {
        for applications in &self.generations {
            applications.stop().await;
        }
    }

    /// Returns the group that stops before each promotion, and continues after it.
    pub fn moving_group(&self) -> GroupId {
        GroupId(self.operator.scenario.sides[0].workloads.len() + self.topic)
    }

    /// Returns whether an unclean election can make the two logs differ. On the way back, the first
    /// cluster may elect a replica with records that it had lost before the mirror copied them.
    fn may_diverge(&self) -> bool {
        self.is_lossy(0) || self.is_lossy(1)
    }

    pub fn is_lossy(&self, side: usize) -> bool {
        self.operator.scenario.sides[side].permits_loss
    }

    pub fn observe(&self, workloads: &Workloads) -> Observations {
        Observations::new(workloads.journal(), !self.is_lossy(0))
    }

    pub async fn scan(&self, side: usize) -> Result<TopicScan, Violation> {
        let scan = || self.operator.sites[side].scan(&self.spec.name, None);
        let partitions = self.operator.retry("consumer catches up", scan).await?;
        Ok(TopicScan { side, is_compacted: self.spec.is_compacted, partitions })
    }

    pub async fn settled_logs(&self, side: usize) -> Result<Vec<Vec<Log>>> {
        self.inspect(side, Side::settled_logs).await
    }

    pub async fn inspect<T: Send + 'static>(&self, side: usize, read: fn(&Side, &str) -> T) -> T {
        let name = self.spec.name.clone();
        self.operator.inspect(move |sides| read(&sides[side], &name)).await
    }
}
