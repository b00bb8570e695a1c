//! The plan of a run: the cluster, its topics, the workloads and a schedule of steps.
//!
//! A scenario is plain data. Every subsequence of its steps is also a valid scenario, because a
//! step that is impossible or unsafe when its time comes is skipped. Shrinking relies on this.

mod display;
mod generate;
mod mirrors;
mod scale;
mod self_management;
mod step;

use std::collections::BTreeSet;
use std::time::Duration;

pub use mirrors::{MigrationPlan, MirrorScenario, MirrorStep, SECOND_CLUSTER_BASE, Switch};
pub use scale::{LongOutage, QUIET_TOPIC, SEGMENTED_TOPIC, ScalePlan, SegmentRemoval};
pub use self_management::{
    BalancerMode, Growth, MembershipChange, OPERATOR_RATE, SELF_MANAGED_SEED_STRIDE, SelfManagement,
};
pub use step::{
    Action, AdminOperation, BucketFault, CrashPoint, DiskEvent, MachineFault, NodeFault,
    PartitionKind, Step, Target,
};

/// The port of every broker's `PLAINTEXT` listener.
pub const BROKER_PORT: u16 = 9092;

/// The port of every controller's `CONTROLLER` listener.
pub const CONTROLLER_PORT: u16 = 9093;

/// The number of network addresses that clients use. Partitions affect each address separately.
pub const CLIENT_ADDRESSES: usize = 2;

/// The name of the topic with large records, which fills volumes and exceeds limits. If a scenario
/// has this topic, it is the last one, and no step refers to it.
pub const BULK_TOPIC: &str = "bulk";

/// The usual value of [`Scenario::delivery_timeout_max_ms`], which outlasts most faults.
pub const DELIVERY_TIMEOUT_MAX_MS: u64 = 15_000;

/// Everything that a seed decides before the run starts.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub seed: u64,
    pub cluster: ClusterSpec,
    pub topics: Vec<TopicSpec>,
    pub workloads: Vec<WorkloadSpec>,
    /// Ordered by time.
    pub steps: Vec<Step>,
    /// The time from the start of the workloads until all faults are healed.
    pub duration: Duration,
    /// Whether the run ends by destroying all nodes and restoring the cluster from the bucket.
    pub restores: bool,
    /// Whether unclean elections are enabled and faults may exceed what replication tolerates.
    pub permits_loss: bool,
    /// The bytes per second at which replicas catch up and move until the faults are healed.
    pub throttle_rate: Option<i64>,
    /// The longest time between two bursts of an application's writes.
    pub write_pause_max_ms: u64,
    /// The longest `delivery.timeout.ms` that a producer chooses.
    pub delivery_timeout_max_ms: u64,
    /// The space that is left in each log directory when the workloads start. [`BULK_TOPIC`] uses
    /// it up, and an operator frees it after the faults.
    pub volume_free_bytes: Option<u64>,
    /// Whether one broker runs with flipped bits in its segments after the faults, until an operator
    /// restores those files.
    pub damages_files: bool,
    pub scale: Option<ScalePlan>,
    /// `None` if the nodes are formatted in advance and the balancer is off.
    pub self_management: Option<SelfManagement>,
}

impl Scenario {
    /// Returns true if nothing sets the replication factors and the minimum ISRs.
    pub fn has_default_replication(&self) -> bool {
        self.self_management.as_ref().is_some_and(|plan| plan.growth.is_some())
    }

    /// Returns true if any step is a matching operation.
    pub fn has_operation(&self, matches: impl Fn(&AdminOperation) -> bool) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(&step.action, Action::Admin(operation) if matches(operation)))
    }

    /// Returns the topics in which retention or disabling tiering may delete records.
    pub fn expiring_topics(&self) -> BTreeSet<String> {
        let with_retention = self.topics.iter().filter(|topic| topic.has_retention);
        let untiered = self.steps.iter().filter_map(|step| match step.action {
            Action::Admin(AdminOperation::SetTiering { topic, is_enabled: false }) => {
                Some(&self.topics[topic])
            }
            _ => None,
        });
        with_retention.chain(untiered).map(|topic| topic.name.clone()).collect()
    }

    /// Returns the topics that get a DeleteRecords request.
    pub fn trimmed_topics(&self) -> BTreeSet<String> {
        self.topics_trimmed_by(self.steps.iter().map(|step| &step.action))
    }

    fn topics_trimmed_by<'a>(&self, actions: impl Iterator<Item = &'a Action>) -> BTreeSet<String> {
        let names = actions.filter_map(|action| match *action {
            Action::Admin(AdminOperation::DeleteRecords { topic, .. }) => {
                Some(self.topics[topic].name.clone())
            }
            _ => None,
        });
        names.collect()
    }

    /// Returns the topics that are compacted at any time.
    pub fn compacted_topics(&self) -> BTreeSet<String> {
        let compacted = self.topics.iter().enumerate().filter(|&(index, spec)| {
            spec.is_compacted
                || self.has_operation(|operation| {
                    matches!(*operation, AdminOperation::SetCleanupPolicy { topic, policy }
                        if topic == index && policy != "delete")
                })
        });
        compacted.map(|(_, spec)| spec.name.clone()).collect()
    }

    /// Returns the index of [`BULK_TOPIC`].
    pub fn bulk_topic(&self) -> Option<usize> {
        self.topics.iter().position(|topic| topic.name == BULK_TOPIC)
    }

    /// Returns the topics that must keep their records even if every broker loses its disks.
    pub fn always_diskless_topics(&self) -> impl Iterator<Item = &TopicSpec> {
        self.topics.iter().enumerate().filter_map(|(index, spec)| {
            let is_converted = self.has_operation(|operation| {
                matches!(*operation, AdminOperation::SetDiskless { topic, .. } if topic == index)
            });
            (spec.enables("ottla.diskless.enable") && !is_converted).then_some(spec)
        })
    }
}

/// The nodes and the settings that they share.
#[derive(Clone, Debug)]
pub struct ClusterSpec {
    /// Node IDs are consecutive and start at 1, or after [`SECOND_CLUSTER_BASE`].
    pub nodes: Vec<NodeSpec>,
    /// Whether voters can be added and removed (KIP-853).
    pub has_dynamic_quorum: bool,
    /// `ottla.durability`, unless the nodes use the default.
    pub durability: Option<&'static str>,
    /// The number of machines that the nodes are spread over.
    pub machines: i32,
    pub has_bucket: bool,
    pub internal_replication_factor: i16,
    pub internal_min_insync_replicas: i16,
    /// Other server settings that vary between seeds.
    pub settings: Vec<(&'static str, String)>,
}

impl ClusterSpec {
    pub fn machine_of(&self, node: i32) -> i32 {
        node % self.machines
    }

    /// Returns true if no ISR keeps acknowledged records only in the page cache.
    pub fn always_syncs(&self) -> bool {
        self.durability.map_or(self.machines == 1, |durability| durability == "fsync")
    }

    pub fn brokers(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().filter(|node| node.is_broker)
    }

    pub fn controllers(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().filter(|node| node.is_controller)
    }

    pub fn initial_voters(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().filter(|node| node.is_initial_voter)
    }

    /// Returns the value of one of the settings that vary between seeds.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|(key, _)| *key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        let address = |node: &NodeSpec| format!("{}:{BROKER_PORT}", host_name(node.id));
        self.brokers().map(address).collect::<Vec<_>>().join(",")
    }
}

#[derive(Clone, Debug)]
pub struct NodeSpec {
    pub id: i32,
    pub is_broker: bool,
    pub is_controller: bool,
    /// False for a controller that starts as an observer of a dynamic quorum.
    pub is_initial_voter: bool,
    /// The number of log directories. See [`log_directory`].
    pub directories: usize,
    /// Whether the metadata log is outside the log directories.
    pub has_metadata_directory: bool,
    pub rack: Option<&'static str>,
}

impl NodeSpec {
    pub fn log_directories(&self) -> Vec<String> {
        (0..self.directories).map(log_directory).collect()
    }

    pub fn metadata_directory(&self) -> String {
        if self.has_metadata_directory { "/metadata".to_owned() } else { log_directory(0) }
    }

    /// Returns the metadata directory, followed by the other directories.
    pub fn all_directories(&self) -> Vec<String> {
        let mut directories = vec![self.metadata_directory()];
        directories.extend(self.log_directories());
        directories.dedup();
        directories
    }
}

/// Returns the host name of a node.
pub fn host_name(node: i32) -> String {
    format!("node{node}")
}

/// Returns the path of a log directory, which is the same on every node.
pub fn log_directory(index: usize) -> String {
    format!("/data{index}")
}

/// A topic as it is created, and as it is recreated.
#[derive(Clone, Debug)]
pub struct TopicSpec {
    pub name: String,
    pub partitions: i32,
    pub replication_factor: i16,
    pub min_insync_replicas: i16,
    /// See also [`Scenario::compacted_topics`].
    pub is_compacted: bool,
    /// Whether retention may advance the log start offset. Constant during the run.
    pub has_retention: bool,
    /// All topic settings, including those that the fields above imply.
    pub configs: Vec<(&'static str, String)>,
}

impl TopicSpec {
    /// Returns the minimum number of replicas that have each acknowledged record.
    pub fn guaranteed_copies(&self) -> i16 {
        self.min_insync_replicas.min(self.replication_factor)
    }

    /// Returns true if the topic is created with this setting enabled.
    pub fn enables(&self, setting: &str) -> bool {
        self.setting(setting) == Some("true")
    }

    /// Returns the value with which the topic is created.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.configs.iter().find(|(key, _)| *key == name).map(|(_, value)| value.as_str())
    }
}

/// A client, or a group of clients. Topics are indexes into [`Scenario::topics`].
#[derive(Clone, Debug)]
pub enum WorkloadSpec {
    Producer {
        topic: usize,
        mode: ProducerMode,
    },
    /// Many producers that begin a transaction at the same time, and then die.
    FailingJob {
        topic: usize,
    },
    /// Commits, aborts and abandons transactions that span the topics.
    Transactions {
        topics: Vec<usize>,
    },
    /// Reads all partitions without a group.
    Consumer {
        topic: usize,
        reads_committed: bool,
    },
    /// Members that join, leave and commit offsets.
    Group {
        topic: usize,
        protocol: GroupProtocol,
        members: usize,
    },
    ShareGroup {
        topic: usize,
        members: usize,
    },
    /// Copies records to another topic and commits its offsets in the same transaction.
    Copier {
        from: usize,
        to: usize,
        protocol: GroupProtocol,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerMode {
    Idempotent,
    /// `acks=all` without idempotence.
    Plain,
    /// `acks=1`. The records may be lost, and they let the logs of successive leaders diverge.
    LeaderOnly,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    Classic,
    Consumer,
}
