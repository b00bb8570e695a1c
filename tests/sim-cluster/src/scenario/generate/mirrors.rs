//! Derives a scenario with two clusters from a seed. Each cluster gets the steps of an ordinary seed.

use std::time::Duration;

use ottla_mirror::command::Action as MirrorOperation;
use ottla_sim_support::SimRng;

use super::{Choices, Focus, choose_settings, cluster, draw_until, index_below, schedule, topics};
use crate::scenario::{
    Action, AdminOperation, ClusterSpec, DELIVERY_TIMEOUT_MAX_MS, GroupProtocol, MigrationPlan,
    MirrorScenario, MirrorStep, NodeFault, ProducerMode, SECOND_CLUSTER_BASE, Scenario, Switch,
    Target, WorkloadSpec,
};

const BROKER_SETTINGS: Choices = &[
    ("mirror.metadata.refresh.interval.ms", &["700", "2000"]),
    ("mirror.num.replica.fetchers", &["1", "1", "2"]),
];

const MIRROR_SETTINGS: Choices = &[
    ("default.api.timeout.ms", &["5000"]),
    ("fetch.max.bytes", &["300", "2000", "1000000"]),
    ("fetch.response.max.bytes", &["1000", "1000000"]),
    ("request.timeout.ms", &["2000"]),
];

impl MirrorScenario {
    pub fn generate(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        let permits_loss = seed.is_multiple_of(4);
        let any_focus = || rng.pick(&[Focus::None, Focus::None, Focus::Failovers, Focus::Crashes]);
        let focuses = [if permits_loss { Focus::Failovers } else { any_focus() }, any_focus()];
        let mut first = first_side(&rng, seed, focuses[0], permits_loss);
        let migrations =
            (0..first.topics.len()).map(|topic| add_migration(&rng, &mut first, topic)).collect();
        let second = second_side(&rng, &first, focuses[1]);
        let mut scenario = Self {
            sides: [first, second],
            settings: choose_settings(&rng, MIRROR_SETTINGS),
            migrations,
            steps: Vec::new(),
        };
        for (side, focus) in focuses.into_iter().enumerate() {
            scenario.add_local_steps(&rng, side, focus);
        }
        for topic in 0..scenario.migrations.len() {
            scenario.add_stages(&rng, topic);
        }
        for _ in 0..rng.below(4) {
            scenario.add_interruption(&rng);
        }
        scenario.steps.retain(|(at, _)| *at < scenario.sides[0].duration);
        scenario.steps.sort_by_key(|(at, _)| *at);
        scenario
    }

    fn add_local_steps(&mut self, rng: &SimRng, side: usize, focus: Focus) {
        // Under constant faults on both sides, most migrations would only begin after the faults.
        let delay = millis(rng, rng.pick(&[2000, 4000, 10_000]));
        for step in schedule::generate(rng, &self.sides[side], focus) {
            if is_supported(&step.action) {
                self.steps.push((step.at + delay, MirrorStep::Local { side, action: step.action }));
            }
        }
    }

    fn add_stages(&mut self, rng: &SimRng, topic: usize) {
        let mut at = if topic == 0 { Duration::ZERO } else { millis(rng, 3000) };
        self.steps.push((at, MirrorStep::Advance { topic }));
        let legs = self.migrations[topic].switches.len();
        for leg in 0..legs {
            // Only a switch after the faults shows whether the mirror has detected a divergence.
            let usual_ms = if self.sides[leg].permits_loss { 100_000 } else { 8000 };
            for limit_ms in [2000, rng.pick(&[2000, usual_ms, usual_ms, 50_000])] {
                at += millis(rng, limit_ms);
                self.steps.push((at, MirrorStep::Advance { topic }));
                if rng.one_in(4) {
                    let point = schedule::crash_point(rng);
                    let leader = Target::Leader { topic, partition: 0 };
                    let action = Action::Node {
                        target: rng.pick(&[leader, leader, Target::ActiveController]),
                        fault: rng.pick(&[NodeFault::Kill(point), NodeFault::PowerLoss(point)]),
                        duration: millis(rng, 1000),
                    };
                    let step = MirrorStep::Local { side: 1 - leg, action };
                    self.steps.push((at + millis(rng, 300), step));
                }
            }
        }
    }

    /// Keeps a mirror from copying for a while, during which the source may delete records.
    fn add_interruption(&mut self, rng: &SimRng) {
        let at = self.sides[0].duration * rng.below(100) as u32 / 100;
        let duration = millis(rng, 4000);
        let topic = index_below(rng, self.migrations.len());
        let side = rng.pick(&[0, 1, 1, 1]);
        if rng.one_in(2) {
            self.steps.push((at, MirrorStep::Separate { one_in: rng.pick(&[1, 2]), duration }));
        } else {
            let operate = |operation| MirrorStep::Operate { side, topic, operation };
            self.steps.push((at, operate(MirrorOperation::Pause)));
            self.steps.push((at + duration, operate(MirrorOperation::Resume)));
        }
        if rng.one_in(3) {
            let percent = rng.pick(&[90, 100]);
            let action =
                Action::Admin(AdminOperation::DeleteRecords { topic, partition: 0, percent });
            self.steps.push((at + duration * 3 / 4, MirrorStep::Local { side: 1 - side, action }));
        }
    }
}

fn first_side(rng: &SimRng, seed: u64, focus: Focus, permits_loss: bool) -> Scenario {
    // Only a leader that commits alone has records that an unclean election removes.
    let cluster = draw_until(
        || small_cluster(rng, focus),
        |drawn| !permits_loss || drawn.internal_min_insync_replicas == 1,
    );
    let topics = draw_until(
        || topics::generate(rng, &cluster, false),
        |drawn| drawn.len() <= 2 && focus.suits_topics(drawn),
    );
    Scenario {
        seed,
        cluster,
        topics,
        workloads: Vec::new(),
        steps: Vec::new(),
        duration: Duration::from_secs(rng.pick(&[8, 10, 14])),
        restores: false,
        permits_loss,
        throttle_rate: None,
        write_pause_max_ms: 400,
        delivery_timeout_max_ms: DELIVERY_TIMEOUT_MAX_MS,
        volume_free_bytes: None,
        damages_files: false,
        scale: None,
        self_management: None,
    }
}

fn second_side(rng: &SimRng, first: &Scenario, focus: Focus) -> Scenario {
    let mut cluster = small_cluster(rng, focus);
    for node in &mut cluster.nodes {
        node.id += SECOND_CLUSTER_BASE;
    }
    let mut topics = first.topics.clone();
    for topic in &mut topics {
        topic.replication_factor = cluster.internal_replication_factor;
        topic.min_insync_replicas = cluster.internal_min_insync_replicas;
    }
    Scenario { seed: rng.below(u64::MAX), cluster, topics, permits_loss: false, ..first.clone() }
}

fn small_cluster(rng: &SimRng, focus: Focus) -> ClusterSpec {
    let nodes_max = if focus == Focus::None { rng.pick(&[1, 2, 4]) } else { rng.pick(&[3, 3, 4]) };
    let mut cluster = draw_until(
        || cluster::generate(rng),
        |drawn| {
            drawn.nodes.len() <= nodes_max
                && !drawn.has_bucket
                && !drawn.has_dynamic_quorum
                && focus.suits_cluster(drawn)
        },
    );
    let replicas = cluster.internal_replication_factor.to_string();
    cluster.settings.push(("default.replication.factor", replicas));
    cluster.settings.extend(choose_settings(rng, BROKER_SETTINGS));
    cluster
}

/// Adds the workloads of a topic to `scenario`, and returns the topic's plan.
fn add_migration(rng: &SimRng, scenario: &mut Scenario, topic: usize) -> MigrationPlan {
    let group = || WorkloadSpec::Group {
        topic,
        protocol: rng.pick(&[GroupProtocol::Classic, GroupProtocol::Consumer]),
        members: 1,
    };
    let workloads = &mut scenario.workloads;
    let early_group = workloads.len();
    workloads.push(group());
    // As in Kafka, a transaction stays open forever if its marker or its state is lost.
    let has_transactions = !scenario.permits_loss && !rng.one_in(3);
    if has_transactions {
        workloads.push(WorkloadSpec::Transactions { topics: vec![topic] });
    }
    if !has_transactions || rng.one_in(2) {
        workloads.push(WorkloadSpec::Producer { topic, mode: ProducerMode::Idempotent });
    }
    if scenario.permits_loss || rng.one_in(5) {
        workloads.push(WorkloadSpec::Producer { topic, mode: ProducerMode::LeaderOnly });
    }
    workloads.extend(rng.one_in(5).then(group));
    let switches = [Switch::Stop, Switch::Stop, Switch::Promote, Switch::PromoteUnderLoad];
    MigrationPlan {
        applications: early_group + 1..workloads.len(),
        early_group,
        follows_unclean_elections: rng.one_in(2),
        switches: (0..rng.pick(&[1, 2])).map(|_| rng.pick(&switches)).collect(),
    }
}

/// Returns false for the steps that need the checks or the repairs of a run with one cluster.
fn is_supported(action: &Action) -> bool {
    match action {
        Action::Node { fault, .. } => !matches!(fault, NodeFault::Unregister { .. }),
        Action::Admin(operation) => !matches!(
            operation,
            AdminOperation::RecreateTopic { .. }
                | AdminOperation::SetCleanupPolicy { .. }
                | AdminOperation::SetQuota { .. }
        ),
        Action::Machine { .. }
        | Action::Bucket { .. }
        | Action::Membership(_)
        | Action::PauseWrites { .. } => false,
    }
}

fn millis(rng: &SimRng, limit_ms: u64) -> Duration {
    Duration::from_millis(rng.below(limit_ms))
}
