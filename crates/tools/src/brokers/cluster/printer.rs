//! Progress output for commands that wait for the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;
use tokio::time::Instant;

/// How often progress is printed at most, and how often even if it has not changed.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Limits repeated output.
#[derive(Default)]
pub(super) struct Printer {
    last: Option<(String, Instant)>,
    obstacles: BTreeSet<String>,
}

impl Printer {
    pub(super) fn progress(&mut self, line: String) -> Result<(), EarlyExit> {
        let is_due = self.last.as_ref().is_none_or(|(last, at)| {
            at.elapsed()
                >= if *last == line { PROGRESS_INTERVAL_MAX } else { PROGRESS_INTERVAL_MIN }
        });
        if is_due {
            output::line(&line)?;
            self.last = Some((line, Instant::now()));
        }
        Ok(())
    }

    pub(super) fn obstacle(&mut self, text: String) {
        if !self.obstacles.contains(&text) {
            output::warn(&text);
            self.obstacles.insert(text);
        }
    }
}
