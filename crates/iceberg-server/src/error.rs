//! Errors that stall a table, and the backoff and reporting for their retries.

use std::fmt::Display;
use std::time::Duration;

use ottla_client::cluster::Backoff;
use ottla_object_store::StoreError;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_world::{OsRandom, Random as _};
use tokio::time::{Instant, Sleep, sleep};

const BACKOFF_INITIAL: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Minimum interval between warnings about the same outage.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Reading a topic into its table. The subject is the topic.
pub(crate) const COMMIT: JobKind = JobKind {
    name: "iceberg-commit",
    summary: "Records cannot be committed to Iceberg tables",
    hint: "The tables lag, and will lack records once ottla.iceberg.hold.max.ms has passed. Check the bucket, the catalog \
           and the schema registry.",
    grace: JobKind::GRACE,
};

/// Merging files, expiring snapshots and deleting orphans. The subject is the topic. One round may lose a race with
/// another writer, so the grace period includes the next round.
pub(crate) const MAINTENANCE: JobKind = JobKind {
    name: "iceberg-upkeep",
    summary: "Iceberg tables cannot be maintained",
    hint: "Small files and old snapshots accumulate, so queries slow down and storage grows. Check the permissions on \
           the bucket and the catalog.",
    grace: Duration::from_mins(11),
};

/// Partitioning rows as configured for the topic. The subject is the topic.
pub(crate) const PARTITIONING: JobKind = JobKind {
    name: "iceberg-partitioning",
    summary: "Iceberg tables cannot be partitioned as configured",
    hint: "Their rows are written without partitions. Correct ottla.iceberg.partition.by.",
    grace: Duration::ZERO,
};

/// Reading the key subject of an upsert table that continues without it. The subject is the topic.
pub(crate) const KEY_SCHEMAS: JobKind = JobKind {
    name: "iceberg-key-schemas",
    summary: "The key schemas of Iceberg upsert tables cannot be read",
    hint: "Keys are compared as bytes, so a key gets a second row if its schema changes. Check the schema registry, and \
           let the writer read the subject TOPIC-key.",
    grace: JobKind::GRACE,
};

/// An error in a table task. No error is fatal: the failed step is always retried.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Table(#[from] ottla_iceberg::Error),
    #[error(transparent)]
    Cluster(#[from] ottla_client::Error),
    #[error("{0}")]
    Catalog(String),
    /// The uncommitted rows must be read and written again.
    #[error("{0}")]
    Outdated(&'static str),
}

/// Tracks consecutive failures of one step.
pub(crate) struct Outage<'a> {
    topic: &'a str,
    /// A description of the step, worded to follow "cannot".
    step: &'static str,
    failures: u32,
    warned_at: Option<Instant>,
    job: Job,
}

impl<'a> Outage<'a> {
    pub fn new(topic: &'a str, step: &'static str, jobs: &JobMonitor) -> Self {
        Self { topic, step, failures: 0, warned_at: None, job: jobs.job(&COMMIT) }
    }

    /// Records a failure, logs a rate-limited warning, and returns the backoff before the next
    /// attempt.
    pub fn back_off(&mut self, error: &impl Display) -> Sleep {
        self.failures = self.failures.saturating_add(1);
        self.job.failed(self.topic, format_args!("cannot {}: {error}", self.step));
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            let topic = self.topic;
            let step = self.step;
            tracing::warn!(topic, %error, "the Iceberg table is held up: cannot {step}, will retry");
        }
        sleep(Backoff::new(BACKOFF_INITIAL, BACKOFF_MAX).after(self.failures, OsRandom.next_u64()))
    }

    /// Records that the step succeeded.
    pub fn end(&mut self) {
        if std::mem::take(&mut self.failures) > 0 {
            self.job.succeeded(self.topic);
        }
        if self.warned_at.take().is_some() {
            let topic = self.topic;
            let step = self.step;
            tracing::info!(topic, "the Iceberg table has recovered: can {step} again");
        }
    }
}
