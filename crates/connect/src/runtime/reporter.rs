//! Publishes one task's status: its state at once, and its warnings at a limited rate and size.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_warnings::{Kind, Warning, Warnings};
use ottla_time::ExponentialBackoff;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{Context, TaskSpec, TaskTarget};
use crate::redactor::Redactor;
use crate::store::{RunState, Status, TaskId};

/// The pause after publishing warnings, which doubles for as long as they keep changing.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Number of warnings of each kind that a status lists individually.
const LISTED_MAX: usize = 10;
const MESSAGE_BYTES_MAX: usize = 1500;

/// The writer of a task's status.
pub struct Reporter {
    pub warnings: Warnings,
    context: Arc<Context>,
    id: TaskId,
    class: String,
    redactor: Redactor,
    /// Locked during each write, so that an update of the warnings cannot restore an older state.
    state: Mutex<RunState>,
}

impl Reporter {
    /// Publishes a task as unassigned, which it is until it has started.
    pub fn start(context: Arc<Context>, id: TaskId, spec: &TaskSpec) -> Self {
        let reporter = Self {
            warnings: Warnings::new(&id.to_string()),
            class: spec.class().to_owned(),
            redactor: Redactor::new(&context.providers, &spec.config),
            state: Mutex::new(RunState::Unassigned),
            context,
            id,
        };
        reporter.context.statuses.set_task(&reporter.id, reporter.status(RunState::Unassigned));
        reporter
    }

    /// Publishes the task as running or paused.
    pub fn reached(&self, target: TaskTarget) {
        let mut state = self.state.lock();
        *state = if target == TaskTarget::Pause { RunState::Paused } else { RunState::Running };
        self.context.statuses.set_task(&self.id, self.status(*state));
    }

    /// Publishes the warnings whenever they change.
    pub async fn follow_warnings(&self) -> Infallible {
        let statuses = &self.context.statuses;
        let publish = || {
            if statuses.is_congested() {
                return false;
            }
            let state = self.state.lock();
            statuses.set_task_if_owned(&self.id, self.status(*state));
            true
        };
        throttle(&self.warnings, publish).await
    }

    /// Publishes the final status. A task has failed if there is a `trace`, and then keeps the
    /// warnings that still apply.
    pub fn end(&self, trace: Option<String>) {
        let has_failed = trace.is_some();
        let state = if has_failed { RunState::Failed } else { RunState::Unassigned };
        let mut status = Status { trace, ..self.status(state) };
        status.warnings.retain(|warning| has_failed && warning.kind != Kind::Retrying);
        self.context.statuses.set_task_if_owned(&self.id, status);
    }

    fn status(&self, state: RunState) -> Status {
        let warnings = abridge(&self.warnings.list(), &self.redactor);
        Status { warnings, ..self.context.status(&self.class, state, None) }
    }
}

/// Calls `publish` after the warnings have changed, and again later if it returns false.
async fn throttle(warnings: &Warnings, mut publish: impl FnMut() -> bool) -> Infallible {
    loop {
        warnings.changed().await;
        let mut pauses = ExponentialBackoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let is_published = publish();
            sleep(pauses.next_delay()).await;
            if is_published && timeout(PAUSE_MAX, warnings.changed()).await.is_err() {
                break;
            }
        }
    }
}

/// Limits the number and length of warnings that are sorted by kind. Each kind keeps its total
/// count.
fn abridge(warnings: &[Warning], redactor: &Redactor) -> Vec<Warning> {
    let mut abridged = Vec::new();
    for of_kind in warnings.chunk_by(|left, right| left.kind == right.kind) {
        let (listed, rest) = of_kind.split_at(of_kind.len().min(LISTED_MAX));
        for warning in listed {
            let mut message = redactor.redact(&warning.message);
            if message.len() > MESSAGE_BYTES_MAX {
                message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
                message.push_str("...");
            }
            abridged.push(Warning { message, ..*warning });
        }
        if let Some(oldest) = rest.iter().min_by_key(|warning| warning.since) {
            abridged.push(Warning {
                message: format!("{} more of this kind; see the worker's log", rest.len()),
                count: rest.iter().map(|warning| warning.count).sum(),
                ..*oldest
            });
        }
    }
    abridged
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use ottla_connect_warnings::{skipped, warn};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn writes_slow_down_while_warnings_change_and_stop_when_they_do_not() {
        let warnings = Warnings::new("task");
        let writes = Cell::new(0);
        let count = Cell::new(0);
        let publish = || {
            writes.set(writes.get() + 1);
            count.set(warnings.list()[0].count);
            true
        };
        let task = async {
            for _ in 0..600 {
                skipped("value", "bad value");
                sleep(Duration::from_secs(1)).await;
            }
            sleep(Duration::from_secs(3600)).await;
        };
        tokio::select! {
            () = warnings.scope(task) => {}
            never = throttle(&warnings, publish) => match never {},
        }
        assert!((60..70).contains(&writes.get()), "{writes:?}");
        assert_eq!(count.get(), 600);
    }

    #[tokio::test]
    async fn a_status_is_bounded_and_keeps_every_kind_and_count() {
        let warnings = Warnings::new("task");
        let task = async {
            (0..50).for_each(|column| skipped(&column.to_string(), "é".repeat(5000)));
            warn("table", "no key");
        };
        warnings.scope(task).await;
        let redactor = Redactor::new(&Default::default(), &Default::default());
        let listed = abridge(&warnings.list(), &redactor);
        assert_eq!(listed.len(), LISTED_MAX + 2);
        assert_eq!(listed[0].message.len(), MESSAGE_BYTES_MAX + 3);
        assert_eq!(listed.iter().map(|warning| warning.count).sum::<u64>(), 51);
    }
}
