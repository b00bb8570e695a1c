//! Derives a scenario that runs one directed sequence of faults.
//!
//! Each sequence needs particular settings and several steps in a particular order, which
//! independent random choices produce only once in hundreds of seeds. The seed still chooses the
//! timing and the other settings.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::{Choices, choose_settings, cluster, draw_until, limits};
use crate::scenario::{
    Action, AdminOperation, CrashPoint, DELIVERY_TIMEOUT_MAX_MS, DiskEvent, NodeFault, NodeSpec,
    PartitionKind, ProducerMode, SELF_MANAGED_SEED_STRIDE, Scenario, Step, Target, TopicSpec,
    WorkloadSpec,
};

/// The multiples of this number run a sequence, unless they are self-managed clusters.
pub(super) const SEED_STRIDE: u64 = 11;

const SEQUENCES: &[fn(&SimRng) -> Script<'_>] = &[
    crash_after_recreation,
    lose_data_repeatedly,
    expire_written_batches,
    diverge_before_idling,
    lose_remote_log_metadata,
    compact_during_retention,
    crash_after_deletion,
];

/// The only controller, which has no broker, is node 1.
const FIRST_BROKER: i32 = 2;

const LEADER: Target = Target::Leader { topic: 0, partition: 0 };
const KILL: NodeFault = NodeFault::Kill(CrashPoint::Now);
const CUT_FROM_BROKERS: NodeFault = NodeFault::Partition(PartitionKind::FromBrokers);

pub(super) fn generate(seed: u64) -> Scenario {
    let multiple = seed / SEED_STRIDE;
    let ordinal = multiple - multiple / SELF_MANAGED_SEED_STRIDE - 1;
    let rng = SimRng::new(seed);
    let script = SEQUENCES[(ordinal % SEQUENCES.len() as u64) as usize](&rng);
    Scenario { seed, ..script.scenario }
}

/// Deletes records on two brokers whose periodic checkpoints are rare.
fn delete_records(rng: &SimRng) -> Script<'_> {
    let mut script = Script::new(rng, 2, 1);
    script.configure(&[("log.flush.start.offset.checkpoint.interval.ms", &["60000"])]);
    script.add_topic(1, &[("internal.segment.bytes", &["8192", "1000000"])]);
    script.add_producers(1, ProducerMode::Idempotent);
    let delete = AdminOperation::DeleteRecords { topic: 0, partition: 0, percent: 90 };
    script.wait(1500, 2500).admin(delete);
    script
}

/// The follower takes over after a deletion and crashes, and is the only replica that can be elected.
fn crash_after_deletion(rng: &SimRng) -> Script<'_> {
    let mut script = delete_records(rng);
    script.scenario.cluster.durability = Some("os");
    script.wait(700, 1200).inject(LEADER, NodeFault::Stop, 4000);
    script.wait(1200, 1800).inject(LEADER, KILL, 200);
    script.wait(2000, 3000);
    script
}

/// All nodes crash soon after a topic with deleted records is recreated.
fn crash_after_recreation(rng: &SimRng) -> Script<'_> {
    let mut script = delete_records(rng);
    script.wait(700, 1200).admin(AdminOperation::RecreateTopic { topic: 0 });
    script.wait(1000, 2500).inject(Target::All, KILL, 200);
    script.wait(1000, 2000);
    script
}

/// One broker returns with an empty disk while it is an eligible leader replica. It then loses power
/// again and again while it has closed segments that are not synced.
fn lose_data_repeatedly(rng: &SimRng) -> Script<'_> {
    let mut script = Script::new(rng, 3, 2);
    script.scenario.cluster.durability = Some("os");
    script.configure(&[("replica.fetch.max.bytes", &["1000000"])]);
    script.add_topic(
        4,
        &[
            ("cleanup.policy", &["compact"]),
            ("internal.segment.bytes", &["2048"]),
            ("segment.ms", &["100"]),
        ],
    );
    script.add_producers(2, ProducerMode::Idempotent);
    let [victim, second, third] = [0, 1, 2].map(|index| Target::Node(FIRST_BROKER + index));
    script.wait(1000, 2000).inject(second, NodeFault::Stop, 6000);
    script.wait(800, 1200).inject(victim, NodeFault::Unregister { loses_disk: true }, 2500);
    script.wait(1500, 2000).inject(third, NodeFault::Stop, 3500);
    script.wait(4000, 5000);
    for _ in 0..6 {
        script.wait(2500, 3000).inject(victim, NodeFault::SlowDisk, 1500);
        let point = CrashPoint::AfterEvent(DiskEvent::Segment, rng.below(60));
        script.wait(600, 1000).inject(victim, NodeFault::PowerLoss(point), 100);
    }
    script.wait(1000, 2000);
    script
}

/// The leader appends batches but cannot commit them, until their producers give up on the first
/// ones. Connection resets make the producers retry the others.
fn expire_written_batches(rng: &SimRng) -> Script<'_> {
    let mut script = Script::new(rng, 2, 1);
    script.scenario.write_pause_max_ms = 600;
    script.scenario.delivery_timeout_max_ms = 3200;
    script.configure(&[("replica.lag.time.max.ms", &["10000"])]);
    script.add_topic(1, &[("internal.segment.bytes", &["8192", "1000000"])]);
    script.add_producers(6, ProducerMode::Idempotent);
    for _ in 0..3 {
        script.wait(2000, 2500).inject(LEADER, CUT_FROM_BROKERS, 4500);
        script.wait(2700, 2900);
        for _ in 0..6 {
            script.wait(200, 350).inject(LEADER, NodeFault::ResetConnections, 0);
        }
    }
    script.wait(500, 1000);
    script
}

/// A leader crashes with records that its follower lacks, and returns when nobody writes anymore.
fn diverge_before_idling(rng: &SimRng) -> Script<'_> {
    let mut script = Script::new(rng, 2, 1);
    script.configure(&[
        ("leader.imbalance.check.interval.seconds", &["300"]),
        ("replica.high.watermark.checkpoint.interval.ms", &["5000"]),
    ]);
    script.add_topic(8, &[("internal.segment.bytes", &["8192", "1000000"])]);
    script.add_producers(2, ProducerMode::LeaderOnly);
    let victim = Target::Node(FIRST_BROKER);
    script.wait(2000, 3000).inject(victim, CUT_FROM_BROKERS, 4000);
    script.wait(400, 700).push(Action::PauseWrites { duration: Duration::from_mins(10) });
    script.wait(200, 300).inject(victim, KILL, 3500);
    script.wait(4000, 5000);
    script
}

/// All brokers lose their disks, and with them `__remote_log_metadata`, while a diskless topic has
/// records only in remote segments.
fn lose_remote_log_metadata(rng: &SimRng) -> Script<'_> {
    let mut script =
        draw_until(|| Script::new(rng, 2, 1), |drawn| drawn.scenario.cluster.has_bucket);
    script.scenario.permits_loss = true;
    script.configure(&[("ottla.remote.snapshot.interval.ms", &["1000"])]);
    script.add_topic(
        1,
        &[
            ("internal.segment.bytes", &["2048"]),
            ("local.retention.bytes", &["1", "4096"]),
            ("ottla.diskless.enable", &["true"]),
            ("remote.storage.enable", &["true"]),
        ],
    );
    script.add_producers(1, ProducerMode::Idempotent);
    script.wait(5000, 7000).inject(Target::All, NodeFault::LoseDisk { directory: None }, 1000);
    script.wait(3000, 6000);
    script
}

/// Producers never leave a log alone for as long as its compaction takes.
fn compact_during_retention(rng: &SimRng) -> Script<'_> {
    let mut script = Script::new(rng, 1, 1);
    script.scenario.write_pause_max_ms = 600;
    limits::add_compacted_bulk_topic(rng, &mut script.scenario);
    script.add_producers(2, ProducerMode::Idempotent);
    script.wait(3000, 5000);
    script
}

/// A scenario whose duration grows with its steps.
struct Script<'a> {
    rng: &'a SimRng,
    scenario: Scenario,
}

impl<'a> Script<'a> {
    /// Starts with a cluster in which every partition has a replica on every broker.
    fn new(rng: &'a SimRng, brokers: i16, min_insync_replicas: i16) -> Self {
        let node = |id| NodeSpec {
            id,
            is_broker: id >= FIRST_BROKER,
            is_controller: id < FIRST_BROKER,
            is_initial_voter: id < FIRST_BROKER,
            directories: 1,
            has_metadata_directory: true,
            rack: None,
        };
        let nodes = (1..FIRST_BROKER + i32::from(brokers)).map(node).collect();
        let mut cluster = cluster::with_nodes(rng, nodes, rng.one_in(2));
        cluster.internal_replication_factor = brokers;
        cluster.internal_min_insync_replicas = min_insync_replicas;
        let scenario = Scenario {
            seed: 0,
            cluster,
            topics: Vec::new(),
            workloads: Vec::new(),
            steps: Vec::new(),
            duration: Duration::ZERO,
            restores: false,
            permits_loss: false,
            throttle_rate: None,
            write_pause_max_ms: 200,
            delivery_timeout_max_ms: DELIVERY_TIMEOUT_MAX_MS,
            volume_free_bytes: None,
            damages_files: false,
            scale: None,
            self_management: None,
        };
        let mut script = Self { rng, scenario };
        script.configure(&[("broker.session.timeout.ms", &["2000"])]);
        // This cancels the applications' random idle period.
        script.push(Action::PauseWrites { duration: Duration::ZERO });
        script
    }

    /// Replaces server settings.
    fn configure(&mut self, choices: Choices) {
        let settings = &mut self.scenario.cluster.settings;
        settings.retain(|(key, _)| choices.iter().all(|(chosen, _)| chosen != key));
        settings.extend(choose_settings(self.rng, choices));
    }

    fn add_topic(&mut self, partitions: i32, choices: Choices) {
        let cluster = &self.scenario.cluster;
        let configs = choose_settings(self.rng, choices);
        self.scenario.topics.push(TopicSpec {
            name: "topic0".to_owned(),
            partitions,
            replication_factor: cluster.internal_replication_factor,
            min_insync_replicas: cluster.internal_min_insync_replicas,
            is_compacted: configs.iter().any(|(_, value)| value == "compact"),
            has_retention: false,
            configs,
        });
    }

    fn add_producers(&mut self, count: usize, mode: ProducerMode) {
        let producer = WorkloadSpec::Producer { topic: 0, mode };
        self.scenario.workloads.extend(std::iter::repeat_n(producer, count));
    }

    fn wait(&mut self, min_ms: i64, max_ms: i64) -> &mut Self {
        self.scenario.duration += Duration::from_millis(self.rng.between(min_ms, max_ms) as u64);
        self
    }

    fn inject(&mut self, target: Target, fault: NodeFault, duration_ms: u64) {
        self.push(Action::Node { target, fault, duration: Duration::from_millis(duration_ms) });
    }

    fn admin(&mut self, operation: AdminOperation) {
        self.push(Action::Admin(operation));
    }

    fn push(&mut self, action: Action) {
        self.scenario.steps.push(Step { at: self.scenario.duration, action });
    }
}
