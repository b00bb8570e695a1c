//! Reports a shard's failures to the job monitor.

use std::fmt::Display;
use std::time::Duration;

use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use parking_lot::Mutex;

const LOAD: JobKind = JobKind {
    name: "coordinator-load",
    summary: "Coordinators cannot load their partitions",
    hint: "The groups and transactions of these partitions are unavailable. Check the log directory, or move the \
           leadership to another replica.",
    grace: JobKind::GRACE,
};

const WRITE: JobKind = JobKind {
    name: "coordinator-write",
    summary: "Coordinators cannot write to their partitions",
    hint: "Offset commits, rebalances, transactions or acknowledgements fail. Check the free disk space, and that \
           these partitions have enough in-sync replicas.",
    grace: JobKind::GRACE,
};

/// A shard is considered recovered after this long without a failed write. It cannot wait for a
/// successful write, because it does not retry and its clients may give up. This is shorter than
/// the grace period, so a single failure is never listed.
const RECOVERY_PERIOD: Duration = Duration::from_secs(12);

/// Reports a shard's failures.
pub(crate) struct ShardFailures {
    /// The partition, such as `__consumer_offsets-3`.
    subject: String,
    load: Job,
    write: Job,
    /// Monotonic time at which the last write failure is cleared.
    recovers_at: Mutex<Option<MonotonicTime>>,
}

impl ShardFailures {
    pub fn new(jobs: &JobMonitor, topic: &str, partition: i32) -> Self {
        Self {
            subject: format!("{topic}-{partition}"),
            load: jobs.job(&LOAD),
            write: jobs.job(&WRITE),
            recovers_at: Mutex::default(),
        }
    }

    pub fn report_load<T, E: Display>(&self, outcome: &Result<T, E>) {
        self.load.report(&self.subject, outcome);
    }

    pub fn write_failed(&self, code: ErrorCode, now: MonotonicTime) {
        self.write.failed(&self.subject, format_args!("{}: {}", code.name(), code.message()));
        *self.recovers_at.lock() = Some(now + RECOVERY_PERIOD);
    }

    /// Returns when [`ShardFailures::check_recovery`] should next be called.
    pub fn deadline(&self) -> Option<MonotonicTime> {
        *self.recovers_at.lock()
    }

    pub fn check_recovery(&self, now: MonotonicTime) {
        if self.recovers_at.lock().take_if(|at| *at <= now).is_some() {
            self.write.succeeded(&self.subject);
        }
    }
}
