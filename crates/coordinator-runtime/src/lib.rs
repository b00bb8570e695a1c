//! Coordinator runtime: runs the group, transaction and share coordinators over the partitions of their internal topics.
//!
//! A *shard* is the coordinator of one partition that this broker leads: a state machine, loaded from the partition's
//! log and owned by one task, which takes requests from a bounded queue. A *write* is a request whose decision holds
//! records: they change the shard at once and are appended to the log. A *read* has none, but may have seen records
//! that are not committed. The answer of either is *parked* until everything that it depends on is committed. After a
//! failed append the shard is dropped and loaded again: nothing is undone.
//!
//! # Layout
//! - [`shard`]: the trait [`CoordinatorShard`], which each type of coordinator implements
//! - [`runtime`]: the shards of one type by partition, and their queues; starts and stops them by leader epoch
//! - `task`: the task of a shard: load, decide, append, wait for the commit, answer
//! - `loading`: replays a partition's log into a shard, a bounded number of bytes at a time
//! - `writes`, `batches`: decided records, gathered into batches of the partition
//! - `commits`, `timer`: waits for the high watermark, and for the next deadline
//! - [`groups`], [`transactions`], [`shares`]: the three types
//! - [`log_config`]: configuration of the topics' logs
//! - `failures`: failed loads and writes, for the job monitor
//! - [`gathered`]: requests to other brokers that many callers share
//! - [`metrics`]: counters and histograms
mod batches;
mod commits;
mod failures;
mod gathered;
mod groups;
mod loading;
mod log_config;
pub mod metrics;
mod runtime;
mod shard;
mod shares;
mod task;
mod timer;
mod transactions;
mod writes;

#[cfg(test)]
mod tests;

use ottla_java::order::HashCode;

pub use gathered::{GatheredRequest, GatheredRequests};
pub use groups::{GroupCoordinators, GroupsSnapshot, OffsetSnapshot, lag_behind};
pub use log_config::{CoordinatorLogConfig, Linger};
pub use ottla_share_coordinator::SHARE_STATE_TOPIC;
pub use runtime::CoordinatorRuntime;
pub(crate) use runtime::{RuntimeParts, ShardContext};
pub(crate) use shard::{BatchType, CoordinatorShard};
pub use shares::ShareCoordinators;
pub use transactions::{
    MarkerWriter, TransactionCoordinators, TransactionMarker, TransactionParts,
};

/// Topic of groups and their committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Topic of transactional ids and their transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Partition of `__consumer_offsets` that coordinates a group, of `__transaction_state` for a transactional id, or of
/// `__share_group_state` for a share partition.
///
/// The absolute value of Java's `String.hashCode`, modulo the number of partitions, as every client computes it.
///
/// # Panics
/// When `partitions` is not positive: the topic always has at least one.
#[must_use]
pub fn partition_for(name: &str, partitions: i32) -> i32 {
    assert!(partitions > 0, "the topic has at least one partition");
    // The one hash without an absolute value counts as zero, as in Java.
    name.hash_code().checked_abs().unwrap_or(0) % partitions
}
