//! Checkpoints log start offsets after DeleteRecords advances them.
//!
//! The leader responds only after every live replica has written its checkpoint, because any
//! replica may become the leader after a power failure.

use std::sync::Arc;

use ottla_replicas::ReplicaManager;
use ottla_world::worker::spawn_blocking;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Handle to the tasks, which are aborted on drop.
#[derive(Debug)]
pub(crate) struct LogStarts {
    _tasks: JoinSet<()>,
}

impl LogStarts {
    /// Starts a task for each log directory on the current runtime.
    pub(crate) fn start(partitions: Arc<ReplicaManager>) -> Self {
        let raised = watch::Sender::new(());
        let mut tasks = JoinSet::new();
        for directory in partitions.directory_indexes() {
            tasks.spawn(checkpoint(Arc::clone(&partitions), directory, raised.subscribe()));
        }
        tasks.spawn(async move {
            loop {
                partitions.log_start_raised().await;
                raised.send_replace(());
            }
        });
        Self { _tasks: tasks }
    }
}

async fn checkpoint(
    partitions: Arc<ReplicaManager>,
    directory: usize,
    mut raised: watch::Receiver<()>,
) {
    while raised.changed().await.is_ok() {
        let partitions = Arc::clone(&partitions);
        // Deletions that arrive in the meantime share the next checkpoint.
        let written = spawn_blocking(move || partitions.checkpoint_log_starts_in(directory)).await;
        if let Err(error) = written {
            tracing::error!(%error, "checkpointing log start offsets panicked");
        }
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
