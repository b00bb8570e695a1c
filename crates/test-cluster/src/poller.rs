//! Paces the checks of a condition, up to a timeout.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::Error;

/// How long an effect may take. It is generous, because test machines are often overloaded.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The first interval between checks. It doubles after each check, up to the maximum.
const INTERVAL_MIN: Duration = Duration::from_micros(250);
const INTERVAL_MAX: Duration = Duration::from_millis(10);

/// Paces the checks of a condition.
pub(crate) struct Poller<'a> {
    /// The awaited event, such as "node 1 to be fenced".
    subject: &'a str,
    started_at: Instant,
    timeout: Duration,
    interval: Duration,
}

impl<'a> Poller<'a> {
    pub(crate) fn new(subject: &'a str) -> Self {
        Self { subject, started_at: Instant::now(), timeout: TIMEOUT, interval: INTERVAL_MIN }
    }

    /// Replaces the default timeout.
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Waits until the next check is due, or fails after the timeout.
    pub(crate) async fn pause(&mut self) -> Result<(), Error> {
        if self.started_at.elapsed() >= self.timeout {
            let seconds = self.timeout.as_secs();
            return Err(Error::Failed(format!("waited {seconds} seconds for {}", self.subject)));
        }
        sleep(self.interval).await;
        self.interval = (self.interval * 2).min(INTERVAL_MAX);
        Ok(())
    }
}
