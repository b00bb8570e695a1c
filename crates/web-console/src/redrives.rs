//! The redrives that this console is running, and the outcome of each group's last redrive.
//!
//! A redrive runs in its own task. If it ran in a request, a second click would cancel it between
//! sending a batch and storing the progress, and the next run would send that batch again. For the
//! same reason, each group has at most one running redrive.

use std::collections::HashMap;
use std::sync::Arc;

use axum::http::StatusCode;
use futures_util::FutureExt as _;
use ottla_client::{Admin, Cluster, Error, Uuid};
use ottla_cluster_view::queues::redrive::{Counts, Mode, Redrive, Scope};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::PageError;
use crate::sessions::Session;

/// Maximum number of concurrent redrives. Each holds a batch of records in memory.
const RUNNING_MAX: usize = 4;
/// Number of groups at which the outcomes of finished redrives are discarded.
const GROUPS_MAX: usize = 256;

/// The latest redrive of each group.
#[derive(Default)]
pub(crate) struct Redrives(Mutex<HashMap<String, Run>>);

/// The state of a redrive.
#[derive(Clone)]
pub(crate) enum State {
    Running(Counts),
    Finished { counts: Counts, at_ms: i64 },
    Failed { error: PageError, at_ms: i64 },
}

struct Run {
    scope: Scope,
    state: watch::Receiver<State>,
}

impl Redrives {
    /// Starts a redrive as the session's user. If the same redrive is already running, returns its
    /// state instead.
    pub(crate) fn start(
        &self,
        session: &Arc<Session>,
        group: &str,
        scope: Scope,
    ) -> Result<watch::Receiver<State>, PageError> {
        let mut runs = self.0.lock();
        if let Some(run) = runs.get(group).filter(|run| run.is_running()) {
            if run.scope == scope {
                return Ok(run.state.clone());
            }
            let message = "Nothing was sent: another redrive of this group is still running.";
            return Err(PageError::new(StatusCode::CONFLICT, message));
        }
        if runs.values().filter(|run| run.is_running()).count() >= RUNNING_MAX {
            let message = "Nothing was sent: too many redrives are running.";
            return Err(PageError::new(StatusCode::TOO_MANY_REQUESTS, message)
                .hint("Try again in a moment."));
        }
        if runs.len() >= GROUPS_MAX {
            runs.retain(|_, run| run.is_running());
        }
        let (sender, state) = watch::channel(State::Running(Counts::default()));
        tokio::spawn(run(Arc::clone(session), group.to_owned(), scope.clone(), sender));
        runs.insert(group.to_owned(), Run { scope, state: state.clone() });
        Ok(state)
    }

    /// Returns the ID of the dead-letter topic and the state of a group's latest redrive.
    pub(crate) fn latest(&self, group: &str) -> Option<(Uuid, State)> {
        self.0.lock().get(group).map(|run| (run.scope.topic_id, run.state.borrow().clone()))
    }

    /// Discards the outcome of a deleted group's last redrive.
    pub(crate) fn forget(&self, group: &str) {
        self.0.lock().retain(|known, run| known != group || run.is_running());
    }
}

impl Run {
    fn is_running(&self) -> bool {
        // The channel is also closed if the task has panicked.
        self.state.has_changed().is_ok() && matches!(*self.state.borrow(), State::Running(_))
    }
}

/// Returns a client with the session's credentials but separate connections, so that reading and
/// writing records does not delay the user's other pages.
pub(crate) fn separate_client(session: &Session) -> Result<Admin, Error> {
    Ok(Admin::new(Cluster::new(session.admin.cluster().config().clone())?))
}

async fn run(session: Arc<Session>, group: String, scope: Scope, state: watch::Sender<State>) {
    let outcome = send_all(&session, &group, &scope, &state).await;
    let at_ms = session.admin.cluster().now_ms();
    state.send_replace(match outcome {
        Ok(counts) => State::Finished { counts, at_ms },
        Err(error) => {
            tracing::warn!(
                ?group,
                topic = scope.topic,
                ?error,
                "a redrive from the console failed"
            );
            State::Failed { error, at_ms }
        }
    });
}

async fn send_all(
    session: &Session,
    group: &str,
    scope: &Scope,
    state: &watch::Sender<State>,
) -> Result<Counts, PageError> {
    let admin = separate_client(session)?;
    let mut redrive = Redrive::open(&admin, group, scope, Mode::Execute).await?;
    while !redrive.is_done() {
        // The user's credentials must not outlive the session.
        if session.ended().now_or_never().is_some() {
            return Err(PageError::forbidden(
                "The redrive stopped because its user's session ended.",
            )
            .hint("Start it again to send the remaining records."));
        }
        redrive.step().await?;
        state.send_replace(State::Running(redrive.total()));
    }
    Ok(redrive.total())
}
