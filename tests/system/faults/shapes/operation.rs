//! The operations in a run. An operation on a topic applies to its first, middle and last
//! partitions.

pub type TopicName = &'static str;

pub const OFFSETS_TOPIC: TopicName = "__consumer_offsets";
pub const TRANSACTIONS_TOPIC: TopicName = "__transaction_state";

/// A step in a run. Only `AwaitStartup` and `Verify` wait for the cluster to settle.
#[derive(Clone, Debug)]
pub enum Operation {
    Client(ClientOperation),
    /// Kills and restarts nodes while a client operation is in progress. The client retries until it succeeds.
    CrashDuring {
        operation: ClientOperation,
        nodes: Vec<i32>,
        after_ms: u64,
    },
    /// Starts the processes in this order.
    Start {
        nodes: Vec<i32>,
        gap_ms: u64,
    },
    /// Sends SIGTERM to all of these nodes at once, and waits for them to shut down cleanly.
    Stop {
        nodes: Vec<i32>,
    },
    /// Sends SIGKILL to all of these nodes at once.
    Kill {
        nodes: Vec<i32>,
    },
    /// Sends SIGSTOP. The node keeps its connections and, on resuming, does not know that it has
    /// been replaced as leader.
    Pause {
        node: i32,
    },
    Resume {
        node: i32,
    },
    /// Renames the listener on all brokers while they are down.
    RenameListener,
    /// Kills a broker and restarts it with an empty log directory, unless the broker has the only replica of a partition.
    ReplaceDisk {
        broker: i32,
        directory: usize,
    },
    /// Makes one of a broker's log directories unreadable while the broker is down.
    DetachDisk {
        broker: i32,
        directory: usize,
    },
    /// Restores the detached log directory with its contents, while the broker is down.
    ReattachDisk {
        broker: i32,
        directory: usize,
    },
    /// Waits until every running node is ready.
    AwaitStartup,
    /// Waits until the cluster has settled, and compares it with the model.
    Verify,
}

/// A client request, or a few related requests.
#[derive(Clone, Debug)]
pub enum ClientOperation {
    CreateTopic {
        topic: TopicName,
        partitions: i32,
        is_compacted: bool,
    },
    DeleteTopic {
        topic: TopicName,
    },
    AddPartitions {
        topic: TopicName,
        total: i32,
    },
    Produce {
        topic: TopicName,
        batches: usize,
        records: i32,
        is_idempotent: bool,
    },
    /// Begins a transaction that writes one batch to each partition, and commits offsets for the topic.
    BeginTransaction {
        topic: TopicName,
        records: i32,
    },
    EndTransaction(Ending),
    CommitOffsets {
        topic: TopicName,
    },
    /// Deletes this percentage of the acknowledged records. The new log start offset is often
    /// inside a batch.
    DeleteRecords {
        topic: TopicName,
        percent: i64,
    },
    Reassign {
        topic: TopicName,
        replicas: Vec<i32>,
    },
    MoveToDirectory {
        topic: TopicName,
        broker: i32,
        directory: usize,
    },
    ElectPreferredLeaders,
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Commit,
    Abort,
    /// A new producer with the same transactional ID aborts the transaction.
    Fence,
}

/// Returns the partitions to which operations apply, for a topic with `count` partitions.
pub fn active_partitions(count: i32) -> Vec<i32> {
    let mut partitions = vec![0, count / 2, count - 1];
    partitions.dedup();
    partitions
}
