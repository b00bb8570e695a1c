//! Waits for the effect of an operation.

use ottla_metadata::MetadataImage;

use super::Cluster;
use crate::error::Error;
use crate::poller::Poller;
use crate::process::Process;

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
