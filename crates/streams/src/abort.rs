//! Interrupts stream threads that are waiting for the cluster.

use ottla_streams_core::{Error, ErrorKind, Result};
use tokio::sync::watch;

#[derive(Clone, Default)]
pub(crate) struct AbortSignal(watch::Sender<bool>);

impl AbortSignal {
    pub fn raise(&self) {
        self.0.send_replace(true);
    }

    /// Runs `work`. Once the signal is raised, drops `work` and fails.
    pub async fn guard<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut signal = self.0.subscribe();
        tokio::select! {
            biased;
            _ = signal.wait_for(|is_raised| *is_raised) => {
                Err(Error::new(ErrorKind::Timeout, "the instance did not close in time"))
            }
            outcome = work => outcome,
        }
    }
}
