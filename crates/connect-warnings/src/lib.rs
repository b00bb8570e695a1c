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

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Number of subjects that a task keeps for each kind.
const SUBJECTS_MAX: usize = 1000;
/// The subject that all further subjects share. It is resolved when all the others are.
const OVERFLOW: &str = "";

tokio::task_local! {
    static CURRENT: Warnings;
}

/// The effect of a warning on the data, from the most to the least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An operation fails and is retried, so data is delayed.
    Retrying,
    /// Records or values were left out.
    Skipped,
    /// The configuration or the external system needs attention.
    Condition,
}

impl Kind {
    /// All kinds, in order.
    pub const ALL: [Kind; 3] = [Kind::Retrying, Kind::Skipped, Kind::Condition];

    /// Returns the name used in statuses and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Retrying => "retrying",
            Kind::Skipped => "skipped",
            Kind::Condition => "condition",
        }
    }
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
pub struct Warnings(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    task: String,
    /// The warnings by kind and subject.
    entries: Mutex<BTreeMap<Kind, BTreeMap<String, Warning>>>,
    changed: Notify,
}

impl Warnings {
    /// Creates an empty set. `task` identifies the task in the log.
    pub fn new(task: &str) -> Self {
        Self(Arc::new(Shared { task: task.to_owned(), ..Shared::default() }))
    }

    /// Runs `future`, and collects the warnings that it reports.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    /// Returns the warnings, the most urgent kind first.
    pub fn list(&self) -> Vec<Warning> {
        self.0.entries.lock().values().flat_map(BTreeMap::values).cloned().collect()
    }

    /// Waits until the warnings have changed since the last call. Only one caller may wait.
    pub async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// Stores a report, and returns whether its message is new.
    fn add(&self, kind: Kind, subject: &str, message: &str) -> bool {
        let mut entries = self.0.entries.lock();
        let subjects = entries.entry(kind).or_default();
        let has_room = subjects.len() < SUBJECTS_MAX || subjects.contains_key(subject);
        let subject = if has_room { subject } else { OVERFLOW };
        let warning = subjects.entry(subject.to_owned()).or_insert_with(|| Warning {
            kind,
            message: String::new(),
            count: 0,
            since: SystemTime::now(),
        });
        let is_new = warning.message != message;
        if is_new || kind != Kind::Condition {
            message.clone_into(&mut warning.message);
            warning.count += 1;
            self.0.changed.notify_one();
        }
        is_new
    }

    fn remove(&self, subject: &str) {
        for (kind, subjects) in self.0.entries.lock().iter_mut() {
            if *kind != Kind::Skipped && subjects.remove(subject).is_some() {
                if subjects.len() == 1 {
                    subjects.remove(OVERFLOW);
                }
                self.0.changed.notify_one();
            }
        }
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

/// Reports that a record or value was left out. The warning stays until the task stops. A repeated
/// message is counted, but not logged again.
pub fn skipped(subject: &str, message: impl Display) {
    report(Kind::Skipped, subject, &message);
}

/// Removes the subject's condition and retried failure. It is cheap enough to call for each batch.
pub fn resolve(subject: &str) {
    // Outside a scope, there is nothing to remove.
    let _ = CURRENT.try_with(|warnings| warnings.remove(subject));
}

/// Makes a future that is about to be spawned report to the current task.
pub fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    current().scope(future)
}

/// Makes a closure that is about to run on another thread report to the current task.
pub fn inherit_blocking<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let warnings = current();
    move || CURRENT.sync_scope(warnings, work)
}

fn current() -> Warnings {
    CURRENT.try_with(Warnings::clone).unwrap_or_else(|_| Warnings::new(""))
}

fn report(kind: Kind, subject: &str, message: &dyn Display) {
    let warnings = current();
    let message = message.to_string();
    let is_new = warnings.add(kind, subject, &message);
    let task = &warnings.0.task;
    // The log limits the rate of each statement, so a flood of one kind does not hide the others.
    match kind {
        Kind::Retrying => tracing::warn!(%task, "{message}"),
        Kind::Skipped if is_new => tracing::warn!(%task, "{message}"),
        Kind::Condition if is_new => tracing::warn!(%task, "{message}"),
        Kind::Skipped | Kind::Condition => {}
    }
}

#[cfg(test)]
mod tests;
