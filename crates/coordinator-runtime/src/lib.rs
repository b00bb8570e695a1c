//! Runs the group, transaction and share coordinators on the partitions of their internal topics.
//!
//! A *shard* is the coordinator for one partition that this broker leads. It is a state machine
//! that is loaded from the partition's log and owned by one task, which takes requests from a
//! bounded queue.
//!
//! A *write* is a request that produces records. The records are applied to the shard immediately
//! and then appended to the log. A *read* produces no records, but may observe uncommitted state.
//! In both cases the response is *parked* until every record that it depends on is committed, so
//! clients never see state that could be lost. If an append fails, the shard is dropped and
//! reloaded from the log, so no change ever has to be rolled back.
//!
//! # Layout
//! - [`shard`]: the [`CoordinatorShard`] trait, which each coordinator type implements
//! - [`runtime`]: starts and stops the shards of one type as leadership changes, and routes
//!   requests to their queues
//! - `task`: a shard's task, which loads, decides, appends, waits for the commit and responds
//! - `loading`: replays a partition's log into a shard in bounded chunks
//! - `writes`, `batches`: collect records into batches and append them
//! - `commits`, `timer`: wait for the high watermark and for the next deadline
//! - [`groups`], [`transactions`], [`shares`]: the three coordinator types
//! - [`log_config`]: settings for reading and writing the logs
//! - `failures`: reports failed loads and writes to the job monitor
//! - [`batcher`]: batched requests to other brokers
//! - [`metrics`]: counters and histograms
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod batcher;
mod batches;
mod commits;
mod failures;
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

pub use batcher::{BatchedRequest, RequestBatcher};
pub use groups::{GroupCoordinators, GroupsSnapshot, OffsetSnapshot, consumer_lag};
pub use log_config::{CoordinatorLogConfig, Linger};
pub use ottla_share_coordinator::SHARE_STATE_TOPIC;
pub use runtime::CoordinatorRuntime;
pub(crate) use runtime::{RuntimeParts, ShardContext};
pub(crate) use shard::{BatchType, CoordinatorShard};
pub use shares::ShareCoordinators;
pub use transactions::{
    MarkerWriter, TransactionCoordinators, TransactionMarker, TransactionParts,
};

/// The internal topic that stores groups and their committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic that stores transaction state.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Maps a group, a transactional ID or a share partition key to its partition of
/// `__consumer_offsets`, `__transaction_state` or `__share_group_state`.
///
/// As in Kafka, the result is the absolute value of Java's `String.hashCode` modulo the partition
/// count.
///
/// # Panics
/// Panics if `partitions` is not positive.
#[must_use]
pub fn partition_for(name: &str, partitions: i32) -> i32 {
    assert!(partitions > 0, "the topic has at least one partition");
    // `i32::MIN` has no absolute value and maps to zero, as in Kafka.
    name.hash_code().checked_abs().unwrap_or(0) % partitions
}
