//! Waits for the effect of an operation.

use std::time::Duration;

use ottla_metadata::MetadataImage;

use super::Cluster;
use crate::error::Error;
use crate::poller::Poller;
use crate::process::Process;

/// How long a partition may take to recover from object storage.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

impl Cluster {
    /// Waits until the controller's metadata satisfies `condition`, and every running broker serves
    /// that metadata.
    pub(super) async fn wait_for_metadata(
        &self,
        subject: &str,
        condition: impl Fn(&MetadataImage) -> bool,
    ) -> Result<(), Error> {
        let mut poller = Poller::new(subject);
        while !condition(&*self.image()?) {
            poller.pause().await?;
        }
        self.propagation.wait().await?;
        running_controller(self.controller.as_ref()).map(drop)
    }

    /// Waits until the diskless partitions have failed over, and every leader has recovered its log
    /// from object storage. A test may have made that impossible on purpose, so a timeout only
    /// causes a warning.
    pub(super) async fn wait_for_recovery(&self) -> Result<(), Error> {
        let mut poller =
            Poller::new("partitions to recover from object storage").with_timeout(RECOVERY_TIMEOUT);
        while !self.has_recovered().await? {
            if let Err(error) = poller.pause().await {
                tracing::warn!("{error}; hint: run `ottla status`");
                break;
            }
        }
        Ok(())
    }

    async fn has_recovered(&self) -> Result<bool, Error> {
        let image = self.image()?;
        let has_leaders = image
            .diskless_topics()
            .all(|topic| topic.partitions.values().all(|partition| partition.has_leader()));
        self.propagation.wait().await?;
        // If no broker is running, there is nothing to wait for.
        for broker in self.running() {
            if !has_leaders || broker.run(|broker| async move { broker.is_recovering() }).await {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Runs `work`, which depends on the controller. Fails if the controller stops first, or if the
/// work takes too long.
pub(super) async fn supervise<T>(
    controller: Option<&Process>,
    subject: &str,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let mut work = std::pin::pin!(work);
    let mut poller = Poller::new(subject);
    loop {
        running_controller(controller)?;
        tokio::select! {
            biased;
            result = &mut work => return result,
            paused = poller.pause() => paused?,
        }
    }
}

/// Returns the controller, or the reason why it has stopped.
pub(super) fn running_controller(controller: Option<&Process>) -> Result<&Process, Error> {
    let cause = match controller {
        Some(controller) if controller.is_running() => return Ok(controller),
        Some(controller) => controller.failure().unwrap_or("see the log"),
        None => "the last reset did not complete",
    };
    Err(Error::Failed(format!("the controller has failed: {cause}")))
}
