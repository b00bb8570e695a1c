//! Traits that the node implements.
use async_trait::async_trait;
use futures_core::future::BoxFuture;
use ottla_log::{Log, LogLock};

use crate::error::MetadataError;
use crate::metadata::{PartitionId, SegmentEvent};

/// Write access to `__remote_log_metadata`. Its records are applied to the [`crate::Catalog`]
/// separately, in offset order.
///
/// Local segments are deleted once an event marks them as copied, so this topic must be at least as
/// durable as any other.
pub trait MetadataLog: Send + Sync {
    /// Appends the result of [`SegmentEvent::encode`], with no key, to
    /// [`PartitionId::metadata_partition`]. Returns once this node's catalog has applied the
    /// record. The caller enforces the timeout and may drop the future.
    fn append<'a>(&'a self, event: &'a SegmentEvent) -> BoxFuture<'a, Result<(), MetadataError>>;

    /// Waits until the catalog has applied all events for `partition` that were committed before
    /// the call. Returns immediately if the topic is known not to exist.
    fn catch_up<'a>(
        &'a self,
        partition: &'a PartitionId,
    ) -> BoxFuture<'a, Result<(), MetadataError>>;
}

/// Locked access to a replica's log.
pub trait LockedLog: Send + Sync {
    /// Runs `work` under the lock. Returns `None` if the log is closed or offline. For a
    /// [`crate::Leader`] or a follower's round, also returns `None` if the leader epoch has changed
    /// since this handle was created.
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T>;

    /// Like [`LockedLog::with_log`], but also in a later leader epoch. See
    /// [`LogLock::with_open_log`].
    fn with_open_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.with_log(work)
    }

    /// Called outside the lock after a leader advances the log start offset, so that followers can
    /// be notified.
    fn log_start_raised(&self) {}
}

/// Lets [`ottla_log::LogSteps`] take a [`LockedLog`] once per step.
#[derive(Debug)]
pub struct StepLock<'a, Locked>(pub &'a Locked);

impl<Locked: LockedLog> LogLock for StepLock<'_, Locked> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_log(step)
    }

    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_open_log(step)
    }
}

/// An operation counted in a topic's metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// `RemoteCopyRequestsPerSec`.
    CopyStarted,
    /// `RemoteCopyBytesPerSec`.
    Copied { bytes: u64 },
    /// `RemoteCopyErrorsPerSec`.
    CopyFailed,
    /// `RemoteDeleteRequestsPerSec`.
    DeleteStarted,
    /// `RemoteDeleteErrorsPerSec`.
    DeleteFailed,
}

/// Hooks for the copy quota and for metrics. Reads and follower bootstraps are counted by their
/// callers.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Waits until the quota allows copying `bytes` bytes, and charges them to the quota.
    async fn before_copy(&self, bytes: u64);

    /// Counts an operation.
    fn count(&self, partition: &PartitionId, activity: Activity);
}
