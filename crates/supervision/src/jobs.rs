//! Background jobs that keep failing.
//!
//! Each background loop holds a [`Job`] and reports the outcome of every attempt for a *subject*,
//! such as a partition or a group. [`JobMonitor::failing`] lists a subject once it has failed
//! continuously for the grace period of its [`JobKind`]. Dropping the [`Job`] clears its failures,
//! so a job that has ended is never listed.
//!
//! A healthy job stores nothing here. This module does not log: callers log errors where they
//! handle them.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_clock::Clock;
use ottla_time::MonotonicTime;
use parking_lot::Mutex;

/// Maximum length of a stored error message, in bytes.
const ERROR_BYTES_MAX: usize = 1000;

/// Describes a kind of background work. Each kind is defined as a constant next to the code that
/// does the work.
#[derive(Debug, PartialEq, Eq)]
pub struct JobKind {
    /// The value of the metric's `job_name` label, such as `remote-copy`.
    pub name: &'static str,
    /// A summary of the failure for operators, such as "Segments cannot be copied to object
    /// storage".
    pub summary: &'static str,
    /// The consequence and the next step, in complete sentences.
    pub hint: &'static str,
    /// How long a subject may keep failing before it is listed.
    pub grace: Duration,
}

impl JobKind {
    /// The usual grace period. It covers a leader election or a few retries.
    pub const GRACE: Duration = Duration::from_secs(15);
}

/// The failures for one kind of job, across all its subjects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingJob {
    pub kind: &'static JobKind,
    /// The failing subjects, sorted. The list is empty for a job that reports without a subject.
    pub subjects: Vec<String>,
    /// Time since the oldest unresolved failure.
    pub failing_for: Duration,
    /// Number of failed attempts since each subject last succeeded.
    pub attempts: u64,
    /// The most recent error.
    pub last_error: String,
}

/// Tracks failures across all of a node's background jobs. Clones share the same state.
#[derive(Clone)]
pub struct JobMonitor(Arc<Shared>);

struct Shared {
    clock: Arc<dyn Clock>,
    next_job_id: AtomicU64,
    /// Each job's failing subjects, by job ID.
    failures: Mutex<BTreeMap<u64, BTreeMap<String, Failure>>>,
}

struct Failure {
    kind: &'static JobKind,
    first_at: MonotonicTime,
    last_at: MonotonicTime,
    attempts: u64,
    error: String,
    /// When the failure is forgotten, if no later attempt can resolve it.
    expires_at: Option<MonotonicTime>,
}

impl JobMonitor {
    /// Creates a monitor with no recorded failures.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Shared { clock, next_job_id: AtomicU64::new(0), failures: Mutex::default() }))
    }

    /// Returns a handle for reporting outcomes. Any number of jobs may have the same kind.
    #[must_use]
    pub fn job(&self, kind: &'static JobKind) -> Job {
        let id = self.0.next_job_id.fetch_add(1, Ordering::Relaxed);
        Job { monitor: self.clone(), id, kind }
    }

    /// Lists the job kinds that have been failing for longer than their grace period, sorted by
    /// name.
    #[must_use]
    pub fn failing(&self) -> Vec<FailingJob> {
        let now = self.0.clock.monotonic_time();
        let mut failures = self.0.failures.lock();
        failures.retain(|_, subjects| {
            subjects.retain(|_, failure| failure.expires_at.is_none_or(|expiry| now < expiry));
            !subjects.is_empty()
        });
        let mut overdue: Vec<(&String, &Failure)> = failures
            .values()
            .flatten()
            .filter(|(_, failure)| now.duration_since(failure.first_at) >= failure.kind.grace)
            .collect();
        overdue.sort_by_key(|(_, failure)| failure.last_at);

        let mut jobs = BTreeMap::new();
        for (subject, failure) in overdue {
            let job = jobs.entry(failure.kind.name).or_insert_with(|| FailingJob {
                kind: failure.kind,
                subjects: Vec::new(),
                failing_for: Duration::ZERO,
                attempts: 0,
                last_error: String::new(),
            });
            if !subject.is_empty() {
                job.subjects.push(subject.clone());
            }
            job.failing_for = job.failing_for.max(now.duration_since(failure.first_at));
            job.attempts += failure.attempts;
            job.last_error.clone_from(&failure.error);
        }
        for job in jobs.values_mut() {
            job.subjects.sort();
            job.subjects.dedup();
        }
        jobs.into_values().collect()
    }
}

impl fmt::Debug for JobMonitor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JobMonitor")
    }
}

/// A running background job. A job that has only one thing to do reports with an empty subject.
#[derive(Debug)]
pub struct Job {
    monitor: JobMonitor,
    id: u64,
    kind: &'static JobKind,
}

impl Job {
    /// Records a failed attempt.
    pub fn failed(&self, subject: impl Display, error: impl Display) {
        self.record_failure(subject.to_string(), error.to_string(), None);
    }

    /// Records a failure that is not retried. It is forgotten after `lifetime`, unless the subject
    /// fails again.
    pub fn gave_up(&self, subject: impl Display, error: impl Display, lifetime: Duration) {
        self.record_failure(subject.to_string(), error.to_string(), Some(lifetime));
    }

    fn record_failure(&self, subject: String, mut error: String, lifetime: Option<Duration>) {
        error.truncate(error.floor_char_boundary(ERROR_BYTES_MAX));
        let now = self.monitor.0.clock.monotonic_time();

        let mut failures = self.monitor.0.failures.lock();
        let failure = failures.entry(self.id).or_default().entry(subject).or_insert(Failure {
            kind: self.kind,
            first_at: now,
            last_at: now,
            attempts: 0,
            error: String::new(),
            expires_at: None,
        });
        failure.last_at = now;
        failure.expires_at = lifetime.map(|lifetime| now + lifetime);
        failure.attempts += 1;
        failure.error = error;
    }

    /// Returns true if the last attempt for this subject failed.
    pub fn has_failed(&self, subject: impl Display) -> bool {
        let failures = self.monitor.0.failures.lock();
        failures.get(&self.id).is_some_and(|subjects| subjects.contains_key(&subject.to_string()))
    }

    /// Records a successful attempt. The subject is not formatted unless this job has failures.
    pub fn succeeded(&self, subject: impl Display) {
        let mut failures = self.monitor.0.failures.lock();
        if let Some(subjects) = failures.get_mut(&self.id) {
            subjects.remove(&subject.to_string());
            if subjects.is_empty() {
                failures.remove(&self.id);
            }
        }
    }

    /// Records the outcome of an attempt.
    pub fn report<T, E: Display>(&self, subject: impl Display, outcome: &Result<T, E>) {
        match outcome {
            Ok(_) => self.succeeded(subject),
            Err(error) => self.failed(subject, error),
        }
    }

    /// Clears failures for subjects that this job no longer works on, such as deleted partitions.
    /// `is_current` runs under the monitor's lock and must not report to a job.
    pub fn retain(&self, mut is_current: impl FnMut(&str) -> bool) {
        let mut failures = self.monitor.0.failures.lock();
        if let Some(subjects) = failures.get_mut(&self.id) {
            subjects.retain(|subject, _| is_current(subject));
            if subjects.is_empty() {
                failures.remove(&self.id);
            }
        }
    }

    /// Records a full pass over all subjects. Only those in `errors` count as failed.
    pub fn finish_round<S: Display, E: Display>(&self, errors: impl IntoIterator<Item = (S, E)>) {
        let errors: BTreeMap<String, E> =
            errors.into_iter().map(|(subject, error)| (subject.to_string(), error)).collect();
        self.retain(|subject| errors.contains_key(subject));
        for (subject, error) in errors {
            self.failed(subject, error);
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.monitor.0.failures.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use ottla_clock::ManualClock;

    use super::*;

    const COPY: JobKind =
        JobKind { name: "copy", summary: "Copying fails", hint: "", grace: JobKind::GRACE };

    fn monitor() -> (JobMonitor, Arc<ManualClock>) {
        let clock = Arc::new(ManualClock::new(0));
        (JobMonitor::new(clock.clone()), clock)
    }

    #[test]
    fn failure_is_listed_only_after_the_grace_period() {
        let (monitor, clock) = monitor();
        let job = monitor.job(&COPY);
        job.failed("t-0", "first");
        assert_eq!(monitor.failing(), []);

        clock.advance(JobKind::GRACE);
        job.failed("t-0", "second");
        let expected = FailingJob {
            kind: &COPY,
            subjects: vec!["t-0".to_owned()],
            failing_for: JobKind::GRACE,
            attempts: 2,
            last_error: "second".to_owned(),
        };
        assert_eq!(monitor.failing(), [expected]);
    }

    #[test]
    fn success_restarts_the_grace_period_of_its_subject_only() {
        let (monitor, clock) = monitor();
        let job = monitor.job(&COPY);
        job.failed("t-0", "denied");
        job.failed("t-1", "denied");
        clock.advance(JobKind::GRACE);
        job.succeeded("t-0");
        job.failed("t-0", "denied");
        assert_eq!(monitor.failing()[0].subjects, ["t-1"]);
    }

    #[test]
    fn jobs_of_one_kind_are_listed_together_until_they_are_dropped() {
        let (monitor, clock) = monitor();
        let first = monitor.job(&COPY);
        let second = monitor.job(&COPY);
        second.failed("t-1", "older");
        clock.advance(Duration::from_secs(1));
        first.failed("t-0", "newer");
        clock.advance(JobKind::GRACE);
        assert_eq!(monitor.failing()[0].subjects, ["t-0", "t-1"]);
        assert_eq!(monitor.failing()[0].last_error, "newer");

        drop(first);
        assert_eq!(monitor.failing()[0].last_error, "older");
        drop(second);
        assert_eq!(monitor.failing(), []);
    }

    #[test]
    fn round_withdraws_subjects_that_did_not_fail_again() {
        let (monitor, clock) = monitor();
        let job = monitor.job(&COPY);
        job.finish_round([("t-0", "denied"), ("t-1", "denied")]);
        clock.advance(JobKind::GRACE);
        job.finish_round([("t-1", "denied"), ("t-2", "denied")]);
        assert_eq!(monitor.failing()[0].subjects, ["t-1"]);
    }

    #[test]
    fn failure_without_a_retry_expires() {
        let (monitor, clock) = monitor();
        let job = monitor.job(&COPY);
        for _ in 0..2 {
            job.gave_up("t-0", "lost", 2 * JobKind::GRACE);
            clock.advance(JobKind::GRACE);
            assert_eq!(monitor.failing()[0].subjects, ["t-0"]);
        }
        clock.advance(JobKind::GRACE);
        assert_eq!(monitor.failing(), []);
    }

    #[test]
    fn long_error_is_cut_at_a_character_boundary() {
        let (monitor, clock) = monitor();
        let job = monitor.job(&COPY);
        job.failed("", "€".repeat(ERROR_BYTES_MAX));
        clock.advance(JobKind::GRACE);
        assert_eq!(monitor.failing()[0].last_error, "€".repeat(ERROR_BYTES_MAX / 3));
        assert!(monitor.failing()[0].subjects.is_empty());
    }
}
