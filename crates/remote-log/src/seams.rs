//! Traits that the node implements. The two with futures take `#[async_trait]`.
use async_trait::async_trait;
use ottla_log::Log;

use crate::error::MetadataError;
use crate::metadata::{Event, PartitionId};

/// The topic `__remote_log_metadata`. Its records reach the [`crate::Catalogue`] by another way, in their order.
///
/// Local segments are deleted once an event says that they are copied, so the topic has to be as durable as any other.
#[async_trait]
pub trait MetadataLog: Send + Sync {
    /// Appends [`Event::encode`], without a key, to [`PartitionId::metadata_partition`]. Returns once this node's
    /// catalogue has applied the record. The caller sets a deadline, and may drop the future.
    async fn append(&self, event: &Event) -> Result<(), MetadataError>;

    /// Returns once the catalogue has applied all events of `partition` that were committed before the call; at once
    /// if the topic is known not to exist.
    async fn catch_up(&self, partition: &PartitionId) -> Result<(), MetadataError>;
}

/// The log of one replica behind its lock.
pub trait LockedLog: Send + Sync {
    /// Runs `work` under the lock. `None` once the log is closed or offline, and for a [`crate::Leader`] or a follower's
    /// round once the partition has left the leader epoch that this value was made for.
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T>;

    /// Takes note, without the lock, that a leader has raised the log start: followers should hear of it.
    fn log_start_raised(&self) {}
}

/// An operation for the metrics of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// `RemoteCopyRequestsPerSec`.
    CopyBegun,
    /// `RemoteCopyBytesPerSec`.
    Copied { bytes: u64 },
    /// `RemoteCopyErrorsPerSec`.
    CopyFailed,
    /// `RemoteDeleteRequestsPerSec`.
    DeleteBegun,
    /// `RemoteDeleteErrorsPerSec`.
    DeleteFailed,
}

/// The copy quota and the counters. Reads and starts from the store are counted by their callers.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Waits until the quota lets a segment of so many bytes be copied, and counts them.
    async fn before_copy(&self, bytes: u64);

    /// Counts an operation.
    fn count(&self, partition: &PartitionId, activity: Activity);
}
