//! Faults that hold up a table, and the waiting for their end.

use std::fmt::Display;
use std::time::Duration;

use ottla_client::cluster::Backoff;
use ottla_object_store::StoreError;
use ottla_world::{OsRandom, Random as _};
use tokio::time::{Instant, Sleep, sleep};

const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// Time between two warnings about one outage.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// A fault. None is final: the step is tried again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Table(#[from] ottla_tables::Error),
    #[error(transparent)]
    Cluster(#[from] ottla_client::Error),
    #[error("{0}")]
    Catalog(String),
    /// The rows that wait for a commit must be read and written again.
    #[error("{0}")]
    Outdated(&'static str),
}

/// Failures of one step in a row.
pub(crate) struct Outage<'a> {
    topic: &'a str,
    /// The step, as it reads after "cannot".
    step: &'static str,
    failures: u32,
    warned_at: Option<Instant>,
}

impl<'a> Outage<'a> {
    pub fn new(topic: &'a str, step: &'static str) -> Self {
        Self { topic, step, failures: 0, warned_at: None }
    }

    /// Warns, unless it did so lately, and returns the pause before the next try.
    pub fn pause(&mut self, error: &impl Display) -> Sleep {
        self.failures = self.failures.saturating_add(1);
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            let (topic, step) = (self.topic, self.step);
            tracing::warn!(topic, %error, "the Iceberg table is held up: cannot {step}, will retry");
        }
        sleep(Backoff::new(PAUSE_FIRST, PAUSE_MAX).after(self.failures, OsRandom.next_u64()))
    }

    /// Notes that the step has succeeded.
    pub fn end(&mut self) {
        self.failures = 0;
        if self.warned_at.take().is_some() {
            let (topic, step) = (self.topic, self.step);
            tracing::info!(topic, "the Iceberg table goes on: can {step} again");
        }
    }
}
