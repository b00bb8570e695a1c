//! The result of one run, as a child process reports it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Violation, coverage, exemptions, trace};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub hash: u64,
    pub simulated_time: Duration,
    pub cpu_time: Duration,
    pub branches: BTreeMap<String, u64>,
    pub exemptions: Vec<String>,
    pub failure: Option<Failure>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Failure {
    pub property: String,
    pub detail: String,
    /// Empty if the failure was detected from outside the run.
    pub events: Vec<String>,
}

impl Outcome {
    /// Describes the run on this thread.
    pub fn capture(violation: Option<Violation>) -> Self {
        Self {
            hash: trace::current_hash(),
            simulated_time: trace::now(),
            cpu_time: thread_cpu_time().unwrap_or_default(),
            branches: coverage::counts(),
            exemptions: exemptions::used(),
            failure: violation
                .map(|violation| Failure { events: trace::recent_events(), ..violation.into() }),
        }
    }

    /// Describes a run that could not report its own outcome.
    pub fn aborted(violation: Violation) -> Self {
        Self { failure: Some(violation.into()), ..Self::default() }
    }
}

impl From<Violation> for Failure {
    fn from(Violation { property, detail }: Violation) -> Self {
        Self { property: property.to_owned(), detail, events: Vec::new() }
    }
}

/// Returns `None` on systems other than Linux.
fn thread_cpu_time() -> Option<Duration> {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    statistics.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
