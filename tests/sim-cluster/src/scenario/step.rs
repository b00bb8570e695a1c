//! The operations and faults that a scenario schedules.

use std::time::Duration;

use super::MembershipChange;

#[derive(Clone, Debug)]
pub struct Step {
    /// The time since the start of the workloads.
    pub at: Duration,
    pub action: Action,
}

#[derive(Clone, Debug)]
pub enum Action {
    Admin(AdminOperation),
    /// `duration` is how long the fault lasts, or how long the node stays down.
    Node {
        target: Target,
        fault: NodeFault,
        duration: Duration,
    },
    /// A fault of the machine that runs `node`.
    Machine {
        node: i32,
        fault: MachineFault,
        duration: Duration,
    },
    Bucket {
        fault: BucketFault,
        duration: Duration,
    },
    Membership(MembershipChange),
    /// The applications send no new records, which exposes bugs that the next append would hide.
    PauseWrites {
        duration: Duration,
    },
}

/// The nodes that a fault affects. Roles are resolved when the step runs.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    Node(i32),
    Leader {
        topic: usize,
        partition: i32,
    },
    Followers {
        topic: usize,
        partition: i32,
    },
    ActiveController,
    /// One of the nodes that the previous fault affected.
    Previous,
    All,
}

#[derive(Clone, Copy, Debug)]
pub enum NodeFault {
    /// Shuts the node down cleanly.
    Stop,
    /// Shuts the node down cleanly, and deletes its offset and time indexes.
    LoseIndexes,
    Kill(CrashPoint),
    /// Like a kill, but unsynced data may be lost, and peers are not notified.
    PowerLoss(CrashPoint),
    /// Kills the process and replaces one log directory, or all directories, with an empty disk.
    LoseDisk {
        directory: Option<usize>,
    },
    /// Kills the process and unregisters its broker.
    Unregister {
        loses_disk: bool,
    },
    FillDisk {
        directory: usize,
    },
    /// Fails reads, writes or syncs in a log directory. The node is restarted after the repair.
    FailDisk {
        directory: usize,
        /// A failed sync may lose the data that was not yet synced.
        fails_syncs: bool,
    },
    /// Fails writes in the metadata directory. The node is restarted after the repair.
    FailMetadataDisk,
    /// Delays the node's background workers.
    SlowDisk,
    Freeze,
    StepClock {
        offset_ms: i64,
    },
    Partition(PartitionKind),
    ResetConnections,
    /// Exchanges the addresses of two nodes, which resets their connections. For the duration of the
    /// fault, the other nodes still resolve both names to the former addresses.
    SwapAddresses {
        with: i32,
    },
}

#[derive(Clone, Copy, Debug)]
pub enum MachineFault {
    /// Shuts all of the machine's nodes down cleanly.
    Stop,
    /// All of the machine's nodes lose power at the same moment.
    PowerLoss,
    /// Like `PowerLoss`, but a broker on another machine is restarted before anyone has noticed.
    PowerLossAndRestart,
    /// Like [`NodeFault::LoseDisk`], for one of its nodes.
    ReplaceDisk { directory: Option<usize> },
}

/// The moment at which a process crashes.
#[derive(Clone, Copy, Debug)]
pub enum CrashPoint {
    Now,
    /// In the middle of a later disk operation.
    AfterOperations(u64),
    /// Like `AfterOperations`, but counted from an event that a random moment would rarely hit.
    AfterEvent(DiskEvent, u64),
}

/// A rare change to a node's files.
#[derive(Clone, Copy, Debug)]
pub enum DiskEvent {
    /// The directory of a replica of one of the scenario's topics is created, renamed or removed.
    Replica,
    /// A segment of one of the scenario's topics is created, renamed or removed.
    Segment,
    /// The result of a compaction replaces a segment.
    Compaction,
    Checkpoint,
}

/// The traffic of a node that a network partition holds back.
#[derive(Clone, Copy, Debug)]
pub enum PartitionKind {
    Inbound,
    Outbound,
    /// Clients and the bucket remain reachable.
    FromNodes,
    FromNode(i32),
    FromBrokers,
    FromControllers,
    FromClients,
    FromBucket,
    /// Each direction of each link is cut with a probability of one half.
    Random,
}

#[derive(Clone, Copy, Debug)]
pub enum BucketFault {
    Slow,
    /// Some requests and responses are lost, and some requests arrive late or twice.
    Unreliable,
    Outage,
}

/// A request from an administrator, which the cluster may reject.
///
/// Topics are indexes into [`Scenario::topics`](super::Scenario::topics).
#[derive(Clone, Debug)]
pub enum AdminOperation {
    /// Deletes the topic and creates it again with the same name.
    RecreateTopic {
        topic: usize,
    },
    /// Adds one partition.
    AddPartition {
        topic: usize,
    },
    /// Deletes this percentage of the records below the high watermark.
    DeleteRecords {
        topic: usize,
        partition: i32,
        percent: i64,
    },
    Reassign {
        topic: usize,
        partition: i32,
        replicas: Vec<i32>,
    },
    CancelReassignment {
        topic: usize,
        partition: i32,
    },
    /// Moves the partition to this log directory on every replica that has the directory.
    MoveToDirectory {
        topic: usize,
        partition: i32,
        directory: usize,
    },
    ElectPreferredLeaders,
    /// Repeats an unclean election until the partition has a leader.
    ElectUncleanLeader {
        topic: String,
        partition: i32,
    },
    /// Changes a setting that does not permit the loss of any record.
    SetTopicConfig {
        topic: usize,
        key: &'static str,
        value: &'static str,
    },
    SetCleanupPolicy {
        topic: usize,
        policy: &'static str,
    },
    /// Lowers `max.message.bytes` of the internal topics, so that a batch holds only a few records.
    LimitInternalBatches,
    /// Sets a quota for the first client of a workload, until the faults are healed.
    SetQuota {
        workload: usize,
        key: &'static str,
        rate: f64,
    },
    /// Repeats the request until the cluster accepts it.
    LowerRetention {
        topic: usize,
    },
    /// Repeats the request until the cluster accepts it. The topic must have retention.
    SetRetentionMs {
        topic: usize,
        value: &'static str,
    },
    /// Changes the default for all brokers.
    SetBrokerConfig {
        key: &'static str,
        value: &'static str,
    },
    /// Disabling tiering deletes the remote segments, which advances the log start offset.
    SetTiering {
        topic: usize,
        is_enabled: bool,
    },
    SetDiskless {
        topic: usize,
        is_enabled: bool,
    },
    /// Adds the controller as a voter, after removing a voter with its ID and a former disk.
    AddVoter {
        node: i32,
    },
    RemoveVoter {
        node: i32,
    },
    UnregisterBroker {
        node: i32,
    },
    /// Sets the replication rates of one broker to [`OPERATOR_RATE`](super::OPERATOR_RATE).
    ThrottleBroker {
        node: i32,
    },
    /// Repeats the request until the cluster accepts it.
    Decommission {
        node: i32,
        cancel_after: Option<Duration>,
    },
}
