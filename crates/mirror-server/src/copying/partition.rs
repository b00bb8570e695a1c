//! The work on one partition in one leader epoch.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::Offsets;
use ottla_metadata::config::broker::MIRROR_FAILED_RETRY_MAX_ATTEMPTS;
use ottla_mirror::command::{Event, StopDetails};
use ottla_mirror::state::{MirrorPartition, Notice};
use ottla_replicas::{Partition, PartitionAppendError};
use ottla_time::ExponentialBackoff;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::link::Link;
use crate::source::{MirrorError, SourceLeader, SourceMetadata};

/// The backoff while a cluster is unavailable.
const UNAVAILABLE_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_millis(50), Duration::from_secs(2));

/// The backoff after a failure that uses an attempt.
const FAILED_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_millis(200), Duration::from_secs(10));

/// How long a task that serves many partitions waits for one partition's disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

const UNRESPONSIVE_DISK: &str = "The destination's log directory does not respond.";

/// A mirrored partition that this broker leads.
pub(crate) struct PartitionCopy {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    pub stored: MirrorPartition,
    pub source_topic_id: Uuid,
    /// Never held while waiting for the partition's lock or disk, because requests take it too.
    pub progress: Mutex<Progress>,
}

/// The leader's knowledge beyond the stored state.
#[derive(Clone, Default)]
pub(crate) struct Progress {
    pub step: Step,
    /// The source's last known high watermark.
    pub source_end: Option<i64>,
    /// The source's log start offset, as of the last exact probe.
    pub source_start: Option<i64>,
    /// See [`Cutoff::changed_ms`](ottla_mirror::cutoff::Cutoff::changed_ms).
    pub changed_ms: Option<i64>,
    /// See [`Cutoff::complete_ms`](ottla_mirror::cutoff::Cutoff::complete_ms).
    pub complete_ms: Option<i64>,
    /// The failure that was being retried when the stop began.
    pub unresolved_failure: Option<String>,
    /// Accompanies the report of a stop.
    pub stop: Option<StopDetails>,
    /// When the log last had all of the source's records, if this broker has seen that.
    pub caught_up_ms: Option<i64>,
    /// The source leader from which a fetch has last succeeded.
    pub fetched_from: Option<Arc<SourceLeader>>,
    pub error: Option<MirrorError>,
    /// The number of errors since the last successful fetch.
    pub errors: u32,
    /// How many of them have used an attempt.
    pub attempts: u32,
}

/// The task that is responsible for a partition.
#[derive(Clone, Default)]
pub(crate) enum Step {
    /// The partition is paused, failed or stopped, or the leader epoch has ended.
    #[default]
    Idle,
    /// The router looks for the source's leader at this time.
    Routing(Instant),
    /// A fetcher copies from this leader. Only the holder of this very `Arc` may append.
    Fetching(Arc<SourceLeader>),
    /// The partition is being truncated or stopped, which does not involve the source.
    Local,
    Reporting(Event, Option<Notice>),
}

/// Why a fetcher or the router gives up a partition.
#[derive(Clone)]
pub(super) enum Interruption {
    Error(MirrorError),
    Report(Event, Option<Notice>),
}

impl PartitionCopy {
    /// Returns the name for messages, such as `orders-0`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.partition.topic(), self.partition.index())
    }

    pub(super) fn offsets(&self) -> Result<Offsets, MirrorError> {
        Ok(self.partition.log_offsets().map_err(PartitionAppendError::from_code)?)
    }

    /// Returns the leader epoch of the last record, if it is known.
    pub(super) fn last_epoch(&self) -> Option<i32> {
        self.partition.latest_log_epoch().map(|epoch| epoch.0)
    }

    /// Fails if another broker takes over, or if the disk has timed out and still hangs. Retries
    /// then cost the other partitions no time.
    pub(super) fn check_responsive(&self) -> Result<(), MirrorError> {
        let has_timed_out = matches!(
            &self.progress.lock().error,
            Some(MirrorError::Unavailable(message)) if message == UNRESPONSIVE_DISK
        );
        if self.partition.is_replaced() || (has_timed_out && self.partition.is_lock_stuck()) {
            return Err(unresponsive_disk());
        }
        Ok(())
    }

    /// Runs `work`, which locks the partition, after all earlier such work. Fails if the disk hangs,
    /// and `work` may then still complete.
    pub(super) async fn access<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, MirrorError> {
        let copy = Arc::clone(self);
        let accessing = self.partition.write_unless_replaced(move |_| work(&copy));
        let outcome = timeout(DISK_TIMEOUT, accessing).await.map_err(|_| unresponsive_disk())?;
        Ok(outcome.map_err(PartitionAppendError::from_code)?)
    }

    /// Runs `work`, which may take long on a healthy disk. Fails if the partition is replaced first.
    pub(super) async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, MirrorError> {
        self.check_responsive()?;
        let copy = Arc::clone(self);
        let outcome = self.partition.unless_replaced(blocking(move || work(&copy))).await;
        outcome.map_err(PartitionAppendError::from_code)?
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.partition.settings().log.cleanup_policy.compact
    }

    pub(super) fn source_leader(
        &self,
        source: &SourceMetadata,
    ) -> Result<SourceLeader, MirrorError> {
        source.leader(self.partition.topic(), self.source_topic_id, self.partition.index())
    }

    /// Passes the partition to the reporter, or back to the router after a backoff.
    pub(super) fn interrupt(&self, link: &Link, progress: &mut Progress, cause: Interruption) {
        progress.step = match cause {
            Interruption::Report(event, notice) => Step::Reporting(event, notice),
            Interruption::Error(error) => self.step_after(link, progress, error),
        };
        let mirror = link.name.as_str();
        match &progress.step {
            Step::Reporting(Event::Failed(error), _) => {
                tracing::error!(
                    mirror,
                    partition = self.name(),
                    error,
                    "a mirrored partition has failed"
                );
            }
            Step::Reporting(_, Some(notice)) => {
                tracing::warn!(mirror, partition = self.name(), "{notice}")
            }
            _ => {}
        }
        link.copies.signal();
    }

    fn step_after(&self, link: &Link, progress: &mut Progress, error: MirrorError) -> Step {
        progress.errors = progress.errors.saturating_add(1);
        let delay = match &*progress.error.insert(error) {
            MirrorError::Unavailable(error) => {
                tracing::debug!(
                    mirror = link.name,
                    partition = self.name(),
                    error,
                    "mirroring is interrupted"
                );
                UNAVAILABLE_BACKOFF.delay_after(progress.errors)
            }
            MirrorError::Failed(error) => {
                let attempts_max = link.host.broker.values().long(MIRROR_FAILED_RETRY_MAX_ATTEMPTS);
                if i64::from(progress.attempts) >= attempts_max {
                    return Step::Reporting(Event::Failed(error.clone()), None);
                }
                if progress.attempts == 0 {
                    tracing::warn!(
                        mirror = link.name,
                        partition = self.name(),
                        error,
                        "cannot mirror a partition, will retry"
                    );
                }
                progress.attempts += 1;
                FAILED_BACKOFF.delay_after(progress.attempts)
            }
        };
        Step::Routing(Instant::now() + delay)
    }
}

impl Progress {
    /// Returns true if the source's current leader has confirmed that its log continues this log.
    pub fn is_aligned(&self) -> bool {
        matches!(&self.step, Step::Fetching(leader) if self.fetched_from.as_ref() == Some(leader))
    }
}

impl Interruption {
    /// Creates a failure that is not retried until `--recover`.
    pub fn permanent(reason: String) -> Self {
        Self::Report(Event::Failed(reason), None)
    }
}

impl From<MirrorError> for Interruption {
    fn from(error: MirrorError) -> Self {
        Self::Error(error)
    }
}

impl From<PartitionAppendError> for MirrorError {
    fn from(error: PartitionAppendError) -> Self {
        let message = format!("The destination's log cannot be written: {}", error.message);
        match error.code {
            ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => {
                Self::Unavailable(message)
            }
            _ => Self::Failed(message),
        }
    }
}

fn unresponsive_disk() -> MirrorError {
    MirrorError::Unavailable(UNRESPONSIVE_DISK.to_owned())
}

/// Runs work that waits for the disk.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, MirrorError> {
    let finished = ottla_world::worker::spawn_blocking(work).await;
    finished.map_err(|error| MirrorError::Unavailable(error.to_string()))
}
