//! Checkpoints log start offsets after DeleteRecords advances them.
//!
//! The leader responds only after every live replica has written its checkpoint, because any
//! replica may become the leader after a power failure.

use std::sync::Arc;

use ottla_replicas::ReplicaManager;
use ottla_world::worker::spawn_blocking;
use tokio::task::JoinHandle;

/// Handle to the task, which is aborted on drop.
#[derive(Debug)]
pub(crate) struct LogStarts(JoinHandle<()>);

impl LogStarts {
    /// Starts the task on the current runtime.
    pub(crate) fn start(partitions: Arc<ReplicaManager>) -> Self {
        Self(tokio::spawn(async move {
            loop {
                partitions.log_start_raised().await;
                let partitions = Arc::clone(&partitions);
                // Deletions that arrive in the meantime share the next checkpoint.
                let written = spawn_blocking(move || partitions.checkpoint_log_starts()).await;
                if let Err(error) = written {
                    tracing::error!(%error, "checkpointing log start offsets panicked");
                }
            }
        }))
    }
}

impl Drop for LogStarts {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_replicas::fixture::Fixture;

    use super::*;

    #[tokio::test]
    async fn task_ends_when_startup_fails() {
        let fixture = Fixture::new();
        let partitions = fixture.partitions();
        let holders = Arc::strong_count(partitions);
        drop(LogStarts::start(Arc::clone(partitions)));
        let ended = async {
            while Arc::strong_count(partitions) > holders {
                tokio::task::yield_now().await;
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(20), ended).await.is_ok());
    }
}
