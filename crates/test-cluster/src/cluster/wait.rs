//! Waits for the effect of an operation.

use std::time::Duration;

use ottla_metadata::MetadataImage;
use tokio::time::{Instant, sleep};

use super::Cluster;
use crate::error::Error;

/// How long an effect may take. It is generous, because test machines are often overloaded.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The first interval between checks. It doubles after each check, up to the maximum.
const INTERVAL_MIN: Duration = Duration::from_micros(250);
const INTERVAL_MAX: Duration = Duration::from_millis(10);

/// Paces the checks of a condition.
pub(super) struct Poller<'a> {
    /// The awaited event, such as "node 1 to be fenced".
    subject: &'a str,
    started_at: Instant,
    timeout: Duration,
    interval: Duration,
}

impl<'a> Poller<'a> {
    pub(super) fn new(subject: &'a str) -> Self {
        Self { subject, started_at: Instant::now(), timeout: TIMEOUT, interval: INTERVAL_MIN }
    }

    /// Replaces the default timeout.
    pub(super) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Waits until the next check is due, or fails after the timeout.
    pub(super) async fn pause(&mut self) -> Result<(), Error> {
        if self.started_at.elapsed() >= self.timeout {
            let seconds = self.timeout.as_secs();
            return Err(Error::Failed(format!("waited {seconds} seconds for {}", self.subject)));
        }
        sleep(self.interval).await;
        self.interval = (self.interval * 2).min(INTERVAL_MAX);
        Ok(())
    }
}

impl Cluster {
    /// Waits until the controller's metadata satisfies `condition`, and every running broker serves
    /// that metadata.
    pub(super) async fn wait_for_metadata(
        &self,
        subject: &str,
        condition: impl Fn(&MetadataImage) -> bool,
    ) -> Result<(), Error> {
        let mut poller = Poller::new(subject);
        let offset = loop {
            let image = self.image()?;
            if condition(&image) {
                break image.provenance.offset;
            }
            poller.pause().await?;
        };
        let mut poller = Poller::new("the brokers to receive the metadata");
        while self.running().any(|broker| broker.image().provenance.offset < offset) {
            poller.pause().await?;
        }
        Ok(())
    }
}
