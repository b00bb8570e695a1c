//! Chooses the steps. They come in bursts that mostly concern one partition and one node, because
//! most bugs need several related events in quick succession.

use std::time::Duration;

use ottla_sim::SimRng;

use super::{Choices, index_below, sample};
use crate::scenario::{
    Action, AdminOperation, BucketFault, MembershipChange, NodeFault, PartitionKind, Scenario,
    Step, Target,
};

const TOPIC_CHANGES: Choices = &[
    ("internal.segment.bytes", &["2048", "8192"]),
    ("segment.ms", &["500", "3600000"]),
    ("flush.messages", &["1", "10"]),
    ("compression.type", &["producer", "snappy", "uncompressed"]),
    ("ottla.durability", &["fsync"]),
];

const BROKER_CHANGES: Choices = &[
    ("num.replica.fetchers", &["1", "2"]),
    ("log.cleaner.threads", &["1", "2"]),
    ("log.index.interval.bytes", &["100", "4096"]),
];

/// A family of related steps that a seed enables or omits as a whole.
#[derive(Clone, Copy)]
enum Kind {
    Stop,
    RollingRestart,
    Kill,
    PowerLoss,
    LoseDisk,
    Unregister,
    BadDisk,
    Freeze,
    StepClock,
    Network,
    Bucket,
    RecreateTopic,
    AddPartition,
    DeleteRecords,
    Reassign,
    MoveToDirectory,
    Elect,
    Configure,
    Tiering,
    Diskless,
    Voters,
    /// Like `Kill`, but often for longer than `ottla.balancer.heal.after.ms`.
    LongOutage,
    Die,
    Decommission,
    /// Like `Reassign`, but keeps the replication factor.
    MoveReplicas,
    CancelReassignment,
    ThrottleBroker,
}

struct Generator<'a> {
    rng: &'a SimRng,
    scenario: &'a Scenario,
    topic: usize,
    partition: i32,
    node: i32,
    /// Whether each topic is tiered and diskless, provided that the earlier steps succeed.
    tiered: Vec<bool>,
    diskless: Vec<bool>,
    now: Duration,
    steps: Vec<Step>,
}

pub(super) fn generate(rng: &SimRng, scenario: &Scenario) -> Vec<Step> {
    let kinds = enabled_kinds(rng, scenario);
    let mut generator = Generator::new(rng, scenario);
    while generator.now < scenario.duration {
        generator.now += generator.duration_up_to(&[1000, 3000]);
        for kind in sample(rng, kinds.repeat(2), rng.between(1, 9) as usize) {
            generator.add(kind);
            generator.now += generator.duration_up_to(&[30, 300, 1000]);
        }
        if rng.one_in(3) {
            generator.refocus();
        }
    }
    generator.steps.retain(|step| step.at < scenario.duration);
    generator.steps
}

/// Returns the steps in which all nodes start and form a cluster, and their duration.
pub(super) fn formation(rng: &SimRng, scenario: &Scenario) -> (Vec<Step>, Duration) {
    use Kind::*;
    let mut generator = Generator::new(rng, scenario);
    let faults =
        [Stop, Kill, Kill, PowerLoss, PowerLoss, LoseDisk, LoseDisk, BadDisk, Freeze, Network];
    let nodes = &scenario.cluster.nodes;
    let mut seeds_left = scenario.cluster.initial_voters().count();
    for node in sample(rng, nodes.iter().collect(), nodes.len()) {
        generator.push(Action::Membership(MembershipChange::Join { node: node.id }));
        seeds_left -= usize::from(node.is_initial_voter);
        // The cluster forms within moments after the last seed has started.
        let is_last_seed = node.is_initial_voter && seeds_left == 0;
        let count = if is_last_seed { rng.pick(&[0, 2, 4, 8]) } else { rng.pick(&[0, 0, 1]) };
        for _ in 0..count {
            generator.now += generator.duration_up_to(&[30, 150, 500]);
            generator.add(rng.pick(&faults));
        }
        generator.now += generator.duration_up_to(&[1, 100, 500]);
    }
    let duration = generator.now + generator.duration_up_to(&[500, 2000]);
    (generator.steps, duration)
}

/// Lets most of the nodes after the first `first_count` join during the steps. The others join after
/// the faults have ended.
pub(super) fn add_joins(rng: &SimRng, scenario: &mut Scenario, first_count: usize) {
    for node in &scenario.cluster.nodes[first_count..] {
        if !rng.one_in(4) {
            let at = scenario.duration * rng.below(70) as u32 / 100;
            let action = Action::Membership(MembershipChange::Join { node: node.id });
            scenario.steps.push(Step { at, action });
        }
    }
    scenario.steps.sort_by_key(|step| step.at);
}

fn enabled_kinds(rng: &SimRng, scenario: &Scenario) -> Vec<Kind> {
    use Kind::*;
    let cluster = &scenario.cluster;
    let mut faults =
        vec![Stop, Stop, Kill, Kill, PowerLoss, PowerLoss, BadDisk, Freeze, StepClock, Network];
    let mut operations = vec![RecreateTopic, AddPartition, DeleteRecords, DeleteRecords, Configure];
    let is_self_managed = scenario.self_management.is_some();
    if cluster.brokers().count() > 1 {
        faults.extend([RollingRestart, LoseDisk, Unregister, Network, Network]);
        if is_self_managed {
            // Canceling a reassignment that has replaced another can raise the replication factor.
            let kind = rng.pick(&[MoveReplicas, MoveReplicas, CancelReassignment]);
            operations.extend([kind, kind, ThrottleBroker, Elect]);
        } else {
            operations.extend([Reassign, Reassign, Elect]);
        }
    }
    if cluster.brokers().any(|node| node.directories > 1) {
        operations.push(MoveToDirectory);
    }
    if cluster.has_dynamic_quorum && !is_self_managed && cluster.controllers().count() > 1 {
        operations.push(Voters);
    }
    if cluster.has_bucket {
        faults.extend([Bucket, Bucket, Bucket]);
        operations.extend([Tiering, Diskless]);
    }
    let mut kinds = sample(rng, faults, rng.pick(&[1, 2, 3, 4, 8]));
    kinds.extend(sample(rng, operations, rng.pick(&[0, 2, 3, 4, 5, 7])));
    if scenario.permits_loss {
        kinds.extend([LoseDisk, rng.pick(&[LoseDisk, PowerLoss])]);
    }
    if is_self_managed {
        let changes = vec![Die, Die, Decommission, Decommission, LoseDisk, LongOutage];
        kinds.extend(sample(rng, changes, rng.pick(&[1, 2, 3])));
    }
    kinds
}

impl<'a> Generator<'a> {
    fn new(rng: &'a SimRng, scenario: &'a Scenario) -> Self {
        let enabled = |key| scenario.topics.iter().map(|topic| topic.enables(key)).collect();
        let mut generator = Self {
            rng,
            scenario,
            topic: 0,
            partition: 0,
            node: 1,
            tiered: enabled("remote.storage.enable"),
            diskless: enabled("ottla.diskless.enable"),
            now: Duration::ZERO,
            steps: Vec::new(),
        };
        generator.refocus();
        generator
    }

    fn refocus(&mut self) {
        self.topic = index_below(self.rng, self.scenario.topics.len());
        self.partition = self.rng.below(self.scenario.topics[self.topic].partitions as u64) as i32;
        self.node = self.any_node();
    }

    fn add(&mut self, kind: Kind) {
        let Self { rng, topic, partition, .. } = *self;
        let after_operations = rng.one_in(2).then(|| rng.below(rng.pick(&[8, 60])));
        let directory = rng.pick(&[0, 0, 1, 1, 2]);
        match kind {
            Kind::Stop => self.fault(NodeFault::Stop),
            Kind::RollingRestart => self.rolling_restart(),
            Kind::Kill => self.fault(NodeFault::Kill { after_operations }),
            Kind::PowerLoss => self.fault(NodeFault::PowerLoss { after_operations }),
            Kind::LoseDisk => {
                self.fault(NodeFault::LoseDisk { directory: rng.one_in(3).then_some(directory) })
            }
            Kind::Unregister => self.fault(NodeFault::Unregister { loses_disk: !rng.one_in(3) }),
            Kind::BadDisk => self.fault(rng.pick(&[
                NodeFault::FillDisk { directory },
                NodeFault::FailDisk { directory, fails_syncs: rng.one_in(3) },
                NodeFault::SlowDisk,
            ])),
            Kind::Freeze => self.fault(NodeFault::Freeze),
            Kind::StepClock => {
                self.fault(NodeFault::StepClock { offset_ms: rng.between(-15_000, 15_000) })
            }
            Kind::Network => self.network_fault(),
            Kind::Bucket => self.bucket_fault(),
            Kind::RecreateTopic => self.admin(AdminOperation::RecreateTopic { topic }),
            Kind::AddPartition => self.admin(AdminOperation::AddPartition { topic }),
            Kind::DeleteRecords => {
                let percent = rng.pick(&[10, 50, 90, 100]);
                self.admin(AdminOperation::DeleteRecords { topic, partition, percent });
            }
            Kind::Reassign => self.reassign(),
            Kind::MoveToDirectory => {
                self.admin(AdminOperation::MoveToDirectory { topic, partition, directory })
            }
            Kind::Elect => self.admin(AdminOperation::ElectPreferredLeaders),
            Kind::Configure => self.configure(),
            Kind::Tiering => {
                self.tiered[topic] = !self.tiered[topic];
                self.admin(AdminOperation::SetTiering { topic, is_enabled: self.tiered[topic] });
            }
            Kind::Diskless => {
                self.diskless[topic] = !self.diskless[topic];
                self.admin(AdminOperation::SetDiskless { topic, is_enabled: self.diskless[topic] });
            }
            Kind::Voters => self.change_voters(),
            Kind::LongOutage => self.push(Action::Node {
                target: Target::Node(self.node),
                fault: NodeFault::Kill { after_operations },
                duration: self.duration_up_to(&[15_000]),
            }),
            Kind::Die => {
                let change =
                    MembershipChange::Die { target: self.target(), loses_power: rng.one_in(2) };
                self.push(Action::Membership(change));
            }
            Kind::Decommission => self.decommission(),
            Kind::MoveReplicas => {
                self.reassign_to(self.scenario.topics[topic].replication_factor as usize)
            }
            Kind::CancelReassignment => {
                self.admin(AdminOperation::CancelReassignment { topic, partition })
            }
            Kind::ThrottleBroker => self.admin(AdminOperation::ThrottleBroker { node: self.node }),
        }
    }

    fn rolling_restart(&mut self) {
        for node in &self.scenario.cluster.nodes {
            let duration = self.duration_up_to(&[300]);
            self.push(Action::Node {
                target: Target::Node(node.id),
                fault: NodeFault::Stop,
                duration,
            });
            self.now += duration + self.duration_up_to(&[2000]);
        }
    }

    fn network_fault(&mut self) {
        let partition = NodeFault::Partition(self.rng.pick(&[
            PartitionKind::Inbound,
            PartitionKind::Outbound,
            PartitionKind::FromNodes,
            PartitionKind::FromNodes,
            PartitionKind::FromNode(self.any_node()),
            PartitionKind::FromControllers,
            PartitionKind::FromClients,
            PartitionKind::Random,
        ]));
        self.fault(if self.rng.one_in(5) { NodeFault::ResetConnections } else { partition });
    }

    fn bucket_fault(&mut self) {
        if self.rng.one_in(4) {
            return self.fault(NodeFault::Partition(PartitionKind::FromBucket));
        }
        let fault =
            self.rng.pick(&[BucketFault::Slow, BucketFault::Unreliable, BucketFault::Outage]);
        self.push(Action::Bucket { fault, duration: self.duration_up_to(&[2000, 6000]) });
    }

    fn reassign(&mut self) {
        let Self { rng, scenario, topic, partition, .. } = *self;
        if rng.one_in(5) {
            return self.admin(AdminOperation::CancelReassignment { topic, partition });
        }
        let count = rng.between(scenario.topics[topic].guaranteed_copies().into(), 4);
        self.reassign_to(count as usize);
    }

    fn reassign_to(&mut self, count: usize) {
        let Self { rng, scenario, topic, partition, .. } = *self;
        let brokers = scenario.cluster.brokers().map(|node| node.id).collect();
        let replicas = sample(rng, brokers, count);
        self.admin(AdminOperation::Reassign { topic, partition, replicas });
    }

    fn decommission(&mut self) {
        let target = if self.rng.one_in(5) { Target::ActiveController } else { self.target() };
        let cancel_after = self.rng.one_in(3).then(|| self.duration_up_to(&[300, 3000]));
        self.push(Action::Membership(MembershipChange::Decommission { target, cancel_after }));
    }

    fn configure(&mut self) {
        let Self { rng, topic, .. } = *self;
        if rng.one_in(3) {
            let (key, values) = rng.pick(BROKER_CHANGES);
            self.admin(AdminOperation::SetBrokerConfig { key, value: rng.pick(values) });
        } else {
            let (key, values) = rng.pick(TOPIC_CHANGES);
            self.admin(AdminOperation::SetTopicConfig { topic, key, value: rng.pick(values) });
        }
    }

    fn change_voters(&mut self) {
        let controllers: Vec<_> = self.scenario.cluster.controllers().collect();
        let node = self.rng.pick(&controllers).id;
        if self.rng.one_in(2) {
            self.admin(AdminOperation::RemoveVoter { node });
        } else {
            self.admin(AdminOperation::AddVoter { node });
        }
    }

    fn target(&self) -> Target {
        let Self { topic, partition, .. } = *self;
        match self.rng.below(12) {
            _ if self.scenario.permits_loss && self.rng.one_in(3) => Target::All,
            0..3 => Target::Leader { topic, partition },
            3 => Target::Followers { topic, partition },
            4 => Target::ActiveController,
            5..7 => Target::Previous,
            7..9 => Target::Node(self.node),
            9 => Target::All,
            _ => Target::Node(self.any_node()),
        }
    }

    fn fault(&mut self, fault: NodeFault) {
        let target = self.target();
        let limits_ms = match fault {
            NodeFault::Stop | NodeFault::Kill { .. } | NodeFault::PowerLoss { .. } => {
                [200, 1500, 4000]
            }
            _ => [1000, 4000, 6000],
        };
        self.push(Action::Node { target, fault, duration: self.duration_up_to(&limits_ms) });
    }

    fn admin(&mut self, operation: AdminOperation) {
        self.push(Action::Admin(operation));
    }

    fn push(&mut self, action: Action) {
        self.steps.push(Step { at: self.now, action });
    }

    fn any_node(&self) -> i32 {
        let nodes = &self.scenario.cluster.nodes;
        nodes[index_below(self.rng, nodes.len())].id
    }

    fn duration_up_to(&self, limits_ms: &[u64]) -> Duration {
        Duration::from_millis(self.rng.below(self.rng.pick(limits_ms)))
    }
}
