//! The warnings of a running Kafka Connect task: what it cannot deliver, what it is retrying, and
//! what it has skipped. This crate knows nothing about connectors or about how warnings are shown.
//!
//! The worker runs each task inside [`Warnings::scope`]. Code at any depth of the task then calls
//! [`warn`], [`retrying`], [`skipped`] and [`resolve`], as it would call a logger. A future that
//! the task spawns must be wrapped in [`inherit`]. Outside a scope, warnings are only logged.
//!
//! Each warning has a subject, such as `key of public.orders`, which is not shown. A later warning
//! of the same kind and subject replaces it. Everyone who may read the task's status can read the
//! messages, so they must not contain secrets or the contents of records.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;

/// Number of subjects that a task keeps. Further subjects share one warning of each kind.
const SUBJECTS_MAX: usize = 1000;

tokio::task_local! {
    static CURRENT: Warnings;
}

/// What a warning means for the data, from the most to the least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An operation fails and is retried, so data is delayed.
    Retrying,
    /// Records or values were left out.
    Skipped,
    /// The configuration or the external system needs attention.
    Condition,
}

/// The latest report about one subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub kind: Kind,
    pub message: String,
    /// Number of reports. A condition that is reported again unchanged counts once.
    pub count: u64,
    /// Time of the first report.
    pub since: SystemTime,
}

/// One task's warnings. Clones share them.
#[derive(Clone, Debug)]
pub struct Warnings {
    task: Arc<str>,
    entries: watch::Sender<BTreeMap<(Kind, String), Warning>>,
}

impl Warnings {
    /// Creates an empty set. `task` identifies the task in the log.
    pub fn new(task: &str) -> Self {
        Self { task: task.into(), entries: watch::Sender::default() }
    }

    /// Runs `future`, and collects the warnings that it reports.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    /// Returns the warnings, the most urgent kind first.
    pub fn list(&self) -> Vec<Warning> {
        self.entries.borrow().values().cloned().collect()
    }

    /// Stores a report, and returns whether it changed anything.
    fn add(&self, kind: Kind, subject: &str, message: &str) -> bool {
        self.entries.send_if_modified(|entries| {
            let mut key = (kind, subject.to_owned());
            if entries.len() >= SUBJECTS_MAX && !entries.contains_key(&key) {
                key.1.clear();
            }
            let warning = entries.entry(key).or_insert_with(|| Warning {
                kind,
                message: String::new(),
                count: 0,
                since: SystemTime::now(),
            });
            if kind == Kind::Condition && warning.message == message {
                return false;
            }
            message.clone_into(&mut warning.message);
            warning.count += 1;
            true
        })
    }
}

/// Reports a condition that lasts until it is [resolved](resolve) or the task stops. It is logged
/// once.
pub fn warn(subject: &str, message: impl Display) {
    report(Kind::Condition, subject, &message);
}

/// Reports a failure that will be retried. Call [`resolve`] when the operation succeeds.
pub fn retrying(subject: &str, message: impl Display) {
    report(Kind::Retrying, subject, &message);
}

/// Reports that a record or value was left out. The warning stays until the task stops.
pub fn skipped(subject: &str, message: impl Display) {
    report(Kind::Skipped, subject, &message);
}

/// Removes the subject's condition and retried failure. It is cheap enough to call for each batch.
pub fn resolve(subject: &str) {
    // Outside a scope, there is nothing to remove.
    let _ = CURRENT.try_with(|warnings| {
        warnings.entries.send_if_modified(|entries| {
            let count = entries.len();
            entries.retain(|(kind, other), _| *kind == Kind::Skipped || other != subject);
            entries.len() < count
        })
    });
}

/// Makes a future that is about to be spawned report to the current task.
pub fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    current().scope(future)
}

fn current() -> Warnings {
    CURRENT.try_with(Warnings::clone).unwrap_or_else(|_| Warnings::new(""))
}

fn report(kind: Kind, subject: &str, message: &dyn Display) {
    let warnings = current();
    let message = message.to_string();
    if warnings.add(kind, subject, &message) {
        tracing::warn!(task = %warnings.task, "{message}");
    }
}
