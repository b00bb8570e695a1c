//! Chooses the steps. They come in bursts that mostly concern one partition and one node, because
//! most bugs need several related events in quick succession.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::{Choices, Focus, index_below, sample};
use crate::scenario::{
    Action, AdminOperation, BucketFault, CrashPoint, DiskEvent, MembershipChange, NodeFault,
    PartitionKind, Scenario, Step, Target,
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

const QUOTAS: &[(&str, &[f64])] =
    &[("producer_byte_rate", &[300.0, 2000.0]), ("consumer_byte_rate", &[2000.0, 8000.0])];

/// The time after which a silent broker has certainly been fenced, with a short session timeout.
const FENCING_DELAY: Duration = Duration::from_millis(2500);

/// A family of related steps that a seed enables or omits as a whole.
#[derive(Clone, Copy)]
enum Kind {
    Stop,
    RollingRestart,
    Kill,
    /// Kills all nodes at once.
    Blackout,
    PowerLoss,
    /// Changes the leader of a partition several times in quick succession.
    Failovers,
    /// Restarts a node, and disturbs the active controller while that node starts.
    DisturbedStartup,
    LoseIndexes,
    LoseDisk,
    Unregister,
    BadDisk,
    Freeze,
    StepClock,
    Network,
    /// Cuts a leader off from the other nodes for longer than its session.
    Isolate,
    SwapAddresses,
    Bucket,
    PauseWrites,
    RecreateTopic,
    AddPartition,
    DeleteRecords,
    Reassign,
    MoveToDirectory,
    Elect,
    Configure,
    CleanupPolicy,
    InternalLimits,
    Quota,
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
    /// The enabled kinds that are operations.
    operations: Vec<Kind>,
    topic: usize,
    partition: i32,
    node: i32,
    /// Whether each topic is tiered and diskless, provided that the earlier steps succeed.
    tiered: Vec<bool>,
    diskless: Vec<bool>,
    now: Duration,
    steps: Vec<Step>,
}

pub(super) fn generate(rng: &SimRng, scenario: &Scenario, focus: Focus) -> Vec<Step> {
    let operations = enabled_operations(rng, scenario, focus);
    let kinds = [enabled_faults(rng, scenario, focus), operations.clone()].concat();
    let mut generator = Generator { operations, ..Generator::new(rng, scenario) };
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

pub(super) fn crash_point(rng: &SimRng) -> CrashPoint {
    use DiskEvent::{Checkpoint, Compaction, Replica, Segment};
    match rng.below(4) {
        0 => CrashPoint::Now,
        1 => CrashPoint::AfterOperations(rng.below(rng.pick(&[8, 60]))),
        _ => {
            let event = rng.pick(&[Segment, Segment, Segment, Replica, Compaction, Checkpoint]);
            CrashPoint::AfterEvent(event, rng.below(rng.pick(&[3, 12])))
        }
    }
}

fn enabled_faults(rng: &SimRng, scenario: &Scenario, focus: Focus) -> Vec<Kind> {
    use Kind::*;
    let cluster = &scenario.cluster;
    let mut faults = vec![Stop, Stop, Kill, Kill, PowerLoss, PowerLoss, BadDisk, Freeze, StepClock];
    faults.extend([Network, LoseIndexes, Blackout]);
    if cluster.nodes.len() > 1 {
        faults.extend([DisturbedStartup, SwapAddresses]);
    }
    if cluster.brokers().count() > 1 {
        faults.extend([RollingRestart, LoseDisk, Unregister, Network, Network, Failovers, Isolate]);
    }
    if cluster.has_bucket {
        faults.extend([Bucket, Bucket, Bucket]);
    }
    let counts: &[_] = if focus == Focus::None { &[1, 2, 3, 4, 8] } else { &[0, 1, 2] };
    let mut kinds = sample(rng, faults, rng.pick(counts));
    match focus {
        Focus::Failovers => {
            kinds.extend([Failovers, rng.pick(&[Failovers, Isolate, SwapAddresses])])
        }
        Focus::Crashes => {
            kinds.extend([PowerLoss, rng.pick(&[PowerLoss, Blackout, DisturbedStartup])])
        }
        Focus::Limits => kinds.push(rng.pick(&[Stop, Kill])),
        Focus::Compaction if scenario.permits_loss => kinds.push(Failovers),
        Focus::Compaction => kinds.push(PowerLoss),
        Focus::None if scenario.permits_loss => {
            kinds.extend([LoseDisk, rng.pick(&[LoseDisk, PowerLoss])]);
        }
        Focus::None | Focus::Machines => {}
    }
    if scenario.self_management.is_some() {
        let changes = vec![Die, Die, Decommission, Decommission, LoseDisk, LongOutage];
        kinds.extend(sample(rng, changes, rng.pick(&[1, 2, 3])));
    }
    kinds
}

fn enabled_operations(rng: &SimRng, scenario: &Scenario, focus: Focus) -> Vec<Kind> {
    use Kind::*;
    let cluster = &scenario.cluster;
    let mut operations = vec![RecreateTopic, AddPartition, DeleteRecords, DeleteRecords, Configure];
    operations.extend([CleanupPolicy, Quota]);
    let is_self_managed = scenario.self_management.is_some();
    if cluster.brokers().count() > 1 {
        if is_self_managed {
            // Canceling a reassignment that has replaced another can raise the replication factor.
            let kind = rng.pick(&[MoveReplicas, MoveReplicas, CancelReassignment]);
            operations.extend([kind, kind, ThrottleBroker, Elect]);
        } else {
            operations.extend([Reassign, Reassign, Elect]);
        }
    }
    let can_move = cluster.brokers().any(|node| node.directories > 1);
    operations.extend(can_move.then_some(MoveToDirectory));
    if cluster.has_dynamic_quorum && !is_self_managed && cluster.controllers().count() > 1 {
        operations.push(Voters);
    }
    if cluster.has_bucket {
        operations.extend([Tiering, Diskless]);
    }
    let counts: &[_] = if focus == Focus::None { &[0, 2, 3, 4, 5, 7] } else { &[0, 1, 2] };
    let mut kinds = sample(rng, operations, rng.pick(counts));
    match focus {
        Focus::Failovers => {
            kinds.extend(can_move.then_some(MoveToDirectory));
            kinds.extend((cluster.has_bucket && rng.one_in(2)).then_some(Diskless));
        }
        Focus::Crashes => kinds.push(rng.pick(&[RecreateTopic, DeleteRecords, CleanupPolicy])),
        Focus::Limits => kinds.extend([InternalLimits, Quota]),
        Focus::Compaction | Focus::Machines => {}
        Focus::None => kinds.extend(rng.one_in(8).then_some(PauseWrites)),
    }
    kinds
}

impl<'a> Generator<'a> {
    fn new(rng: &'a SimRng, scenario: &'a Scenario) -> Self {
        let enabled = |key| scenario.topics.iter().map(|topic| topic.enables(key)).collect();
        let mut generator = Self {
            rng,
            scenario,
            operations: Vec::new(),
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
        let rng = self.rng;
        let directory = rng.pick(&[0, 0, 1, 1, 2]);
        match kind {
            Kind::Stop => self.fault(NodeFault::Stop),
            Kind::RollingRestart => self.rolling_restart(),
            Kind::Kill => self.fault(NodeFault::Kill(crash_point(rng))),
            Kind::Blackout => {
                let duration = self.duration_up_to(&[200, 1500]);
                self.inject(Target::All, NodeFault::Kill(crash_point(rng)), duration);
            }
            Kind::PowerLoss => self.fault(NodeFault::PowerLoss(crash_point(rng))),
            Kind::Failovers => self.failovers(),
            Kind::DisturbedStartup => self.disturbed_startup(),
            Kind::LoseIndexes => self.fault(NodeFault::LoseIndexes),
            Kind::LoseDisk => {
                self.fault(NodeFault::LoseDisk { directory: rng.one_in(3).then_some(directory) })
            }
            Kind::Unregister => self.fault(NodeFault::Unregister { loses_disk: !rng.one_in(3) }),
            Kind::BadDisk => self.fault(rng.pick(&[
                NodeFault::FillDisk { directory },
                NodeFault::FailDisk { directory, fails_syncs: rng.one_in(3) },
                NodeFault::FailMetadataDisk,
                NodeFault::SlowDisk,
            ])),
            Kind::Freeze => self.fault(NodeFault::Freeze),
            Kind::StepClock => {
                self.fault(NodeFault::StepClock { offset_ms: rng.between(-15_000, 15_000) })
            }
            Kind::Network => self.network_fault(),
            Kind::Isolate => {
                let duration = FENCING_DELAY * 2 + self.duration_up_to(&[2000, 8000]);
                self.inject(
                    self.leader(),
                    NodeFault::Partition(PartitionKind::FromNodes),
                    duration,
                );
            }
            Kind::SwapAddresses => self.fault(NodeFault::SwapAddresses { with: self.any_node() }),
            Kind::Bucket => self.bucket_fault(),
            Kind::LongOutage => {
                let duration = self.duration_up_to(&[15_000]);
                self.inject(Target::Node(self.node), NodeFault::Kill(crash_point(rng)), duration);
            }
            Kind::Die => {
                let change =
                    MembershipChange::Die { target: self.target(), loses_power: rng.one_in(2) };
                self.push(Action::Membership(change));
            }
            Kind::Decommission => self.decommission(),
            Kind::PauseWrites => self.pause_writes(),
            operation => self.add_operation(operation, directory),
        }
    }

    fn add_operation(&mut self, kind: Kind, directory: usize) {
        let Self { rng, topic, partition, .. } = *self;
        match kind {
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
            Kind::CleanupPolicy => {
                let policy = rng.pick(&["delete", "compact", "compact,delete"]);
                self.admin(AdminOperation::SetCleanupPolicy { topic, policy });
            }
            Kind::InternalLimits => self.admin(AdminOperation::LimitInternalBatches),
            Kind::Quota => {
                let workload = index_below(rng, self.scenario.workloads.len());
                let (key, rates) = rng.pick(QUOTAS);
                self.admin(AdminOperation::SetQuota { workload, key, rate: rng.pick(rates) });
            }
            Kind::Tiering => {
                self.tiered[topic] = !self.tiered[topic];
                self.admin(AdminOperation::SetTiering { topic, is_enabled: self.tiered[topic] });
            }
            Kind::Diskless => {
                self.diskless[topic] = !self.diskless[topic];
                self.admin(AdminOperation::SetDiskless { topic, is_enabled: self.diskless[topic] });
            }
            Kind::Voters => self.change_voters(),
            Kind::MoveReplicas => {
                self.reassign_to(self.scenario.topics[topic].replication_factor as usize)
            }
            Kind::CancelReassignment => {
                self.admin(AdminOperation::CancelReassignment { topic, partition })
            }
            Kind::ThrottleBroker => self.admin(AdminOperation::ThrottleBroker { node: self.node }),
            _ => unreachable!("faults are not operations"),
        }
    }

    /// Takes each leader away before its predecessor has fetched from it: either the predecessor is
    /// still down, or the brokers cannot reach each other. An operation may follow each change.
    fn failovers(&mut self) {
        let rng = self.rng;
        let kill = NodeFault::Kill(CrashPoint::Now);
        let turns = rng.between(1, 6) as u32;
        let period = Duration::from_millis(600) + self.duration_up_to(&[600, 1500]);
        let is_split = rng.one_in(2);
        if is_split {
            let split = NodeFault::Partition(PartitionKind::FromBrokers);
            self.inject(self.leader(), split, period * (turns + 1));
            self.now += period / 2;
        }
        for turns_left in (0..turns).rev() {
            if turns_left == 0 && rng.one_in(3) {
                self.pause_writes();
                self.now += self.duration_up_to(&[100]);
            }
            let fault = if rng.one_in(if turns_left == 0 { 2 } else { 8 }) {
                kill
            } else {
                NodeFault::Stop
            };
            let overlap = if is_split { Duration::ZERO } else { period };
            self.inject(self.leader(), fault, overlap + self.duration_up_to(&[200]));
            self.now += period * 3 / 4;
            if !self.operations.is_empty() && rng.one_in(2) {
                self.add(rng.pick(&self.operations));
            }
            self.now += period / 4;
        }
    }

    fn disturbed_startup(&mut self) {
        let downtime = self.duration_up_to(&[300, 1500]);
        let restart = self.rng.pick(&[NodeFault::Stop, NodeFault::Kill(CrashPoint::Now)]);
        self.inject(Target::Node(self.any_node()), restart, downtime);
        self.now += downtime + self.duration_up_to(&[30, 200]);
        let fault = self.rng.pick(&[
            NodeFault::FailMetadataDisk,
            NodeFault::FailMetadataDisk,
            NodeFault::Kill(CrashPoint::AfterOperations(1)),
            NodeFault::Partition(PartitionKind::Outbound),
            NodeFault::SlowDisk,
        ]);
        self.inject(Target::ActiveController, fault, self.duration_up_to(&[1000, 4000]));
    }

    fn pause_writes(&mut self) {
        let duration = self.duration_up_to(&[3000, 600_000]);
        self.push(Action::PauseWrites { duration });
    }

    fn rolling_restart(&mut self) {
        for node in &self.scenario.cluster.nodes {
            let duration = self.duration_up_to(&[300]);
            self.inject(Target::Node(node.id), NodeFault::Stop, duration);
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
            PartitionKind::FromBrokers,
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

    fn leader(&self) -> Target {
        Target::Leader { topic: self.topic, partition: self.partition }
    }

    fn target(&self) -> Target {
        let Self { topic, partition, .. } = *self;
        match self.rng.below(12) {
            _ if self.scenario.permits_loss && self.rng.one_in(3) => Target::All,
            0..3 => self.leader(),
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
            NodeFault::Stop
            | NodeFault::LoseIndexes
            | NodeFault::Kill(_)
            | NodeFault::PowerLoss(_) => [200, 1500, 4000],
            _ => [1000, 4000, 6000],
        };
        self.inject(target, fault, self.duration_up_to(&limits_ms));
    }

    fn inject(&mut self, target: Target, fault: NodeFault, duration: Duration) {
        self.push(Action::Node { target, fault, duration });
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
