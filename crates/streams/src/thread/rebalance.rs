//! The rebalance listener, which commits and closes tasks as the consumer's partitions are revoked
//! or lost.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::{Cluster, Consumer, RebalanceListener, TopicPartition};
use ottla_streams_core::task::TaskId;
use ottla_streams_core::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ThreadHandle;
use super::membership::{Membership, current_group};
use super::output::{CommitOffsets, RecordCollector};
use super::tasks::TaskManager;
use crate::application::Application;
use crate::state_dir::LeaderEpochs;

/// Tasks share the rounds of their atomic commits until their changes reach this size. Flushing all
/// caches before the first round would need several times the memory of the caches.
const SHARED_ROUNDS_BYTES: usize = 8 * 1024 * 1024;

/// State shared between a thread and its rebalance listener.
pub(super) struct Shared {
    pub tasks: Arc<Mutex<TaskManager>>,
    pub output: tokio::sync::Mutex<RecordCollector>,
    /// The main consumer's view of the cluster, once it exists.
    pub input_cluster: Mutex<Option<Cluster>>,
    pub exactly_once: bool,
    pub membership: Membership,
    pub thread: Arc<ThreadHandle>,
    /// The name of the progress topic, if the application can use it.
    pub progress_topic: Mutex<Option<Arc<str>>>,
    pub repartition_topics: BTreeSet<Arc<str>>,
    /// Notified when the assignment has changed.
    pub assigned: Notify,
    /// The first error in the listener, for the thread to handle.
    pub error: Mutex<Option<Error>>,
}

impl Shared {
    /// Commits everything the tasks have processed. Under at-least-once, flushes the output and
    /// returns the offsets for the caller to commit. `consumer` is `None` inside the listener.
    pub async fn commit(&self, mut consumer: Option<&mut Consumer>) -> Result<CommitOffsets> {
        let mut output = self.output.lock().await;
        let running = self.tasks.lock().running_ids();
        let mut offsets = CommitOffsets::new();
        if running.is_empty() {
            // Before the first assignment there is no membership to commit with.
            return Ok(offsets);
        }
        if let Some(error) = self.error.lock().clone() {
            // An earlier commit has lost records, or the tasks belong to another member.
            return Err(error);
        }
        let mut journaled = Vec::new();
        let mut journaled_bytes = 0;
        for task in running {
            // One task at a time, so its records are in flight before the next task flushes its
            // caches.
            let (mut produced, read) = self.tasks.lock().prepare_commit(task)?;
            output.send(&mut produced).await?;
            offsets.extend(read);
            if let Some(local) = self.tasks.lock().get_mut(task)
                && local.task.has_rounds()
            {
                journaled.push(task);
                journaled_bytes += local.task.unwritten_bytes();
            }
            if journaled_bytes >= SHARED_ROUNDS_BYTES {
                self.write_rounds(&journaled, &mut output, consumer.as_deref_mut()).await?;
                journaled.clear();
                journaled_bytes = 0;
            }
        }
        if !journaled.is_empty() {
            self.write_rounds(&journaled, &mut output, consumer.as_deref_mut()).await?;
        }
        let progress_topic = self.progress_topic.lock().clone();
        if let Some(topic) = progress_topic {
            if !self.exactly_once {
                // A stored offset must not be ahead of the output.
                output.flush().await?;
            }
            let mut progress = self.tasks.lock().take_progress(&topic);
            output.send(&mut progress).await?;
        }
        if !self.exactly_once {
            output.flush().await?;
            return Ok(offsets);
        }
        self.commit_transaction(offsets, &mut output, consumer).await?;
        Ok(Vec::new())
    }

    async fn commit_transaction(
        &self,
        mut offsets: CommitOffsets,
        output: &mut RecordCollector,
        consumer: Option<&mut Consumer>,
    ) -> Result<()> {
        let to_list = self.tasks.lock().topic_to_list();
        let listed = match &to_list {
            Some(topic) => output.list_ends(topic).await?,
            None => Vec::new(),
        };
        if offsets.is_empty() && (output.is_in_transaction() || to_list.is_some()) {
            // Only an offset lets the group reject the commit of a former owner.
            offsets.extend(self.tasks.lock().committed_batch_offset());
        }
        let group = current_group(&self.thread, consumer.as_deref())?;
        output.commit(&offsets, &group).await?;
        let mut tasks = self.tasks.lock();
        tasks.save(&output.take_written(), &self.leader_epochs(output))?;
        tasks.mark_committed();
        tasks.on_transaction(|| output.take_ends(listed))
    }

    /// Writes the rounds of the tasks' atomic commits, each after all earlier records have been
    /// acknowledged. Under at-least-once, then writes the tasks' stores to disk.
    async fn write_rounds(
        &self,
        tasks: &[TaskId],
        output: &mut RecordCollector,
        mut consumer: Option<&mut Consumer>,
    ) -> Result<()> {
        let has_rounds = |id: &TaskId| {
            self.tasks.lock().get_mut(*id).is_some_and(|local| local.task.has_rounds())
        };
        output.flush().await?;
        while tasks.iter().any(has_rounds) {
            for id in tasks {
                let round =
                    self.tasks.lock().get_mut(*id).and_then(|local| local.task.take_next_round());
                let mut round = round.unwrap_or_default();
                while !round.is_empty() {
                    let deadline = if self.exactly_once {
                        None
                    } else {
                        Some(self.membership.confirm(&self.thread, consumer.as_deref_mut()).await?)
                    };
                    output.send_until(&mut round, deadline).await?;
                }
            }
            output.flush().await?;
        }
        if self.exactly_once {
            return Ok(());
        }
        for id in tasks {
            if let Some(local) = self.tasks.lock().get_mut(*id) {
                local.save(output.written(), &self.leader_epochs(output))?;
            }
        }
        Ok(())
    }

    /// Writes the running tasks' stores to disk. Their changelogs must have been flushed.
    pub async fn save(&self) -> Result<()> {
        let mut output = self.output.lock().await;
        self.tasks.lock().save(&output.take_written(), &self.leader_epochs(&output))
    }

    /// Includes the consumer's epochs, because a source topic may double as a changelog.
    fn leader_epochs(&self, output: &RecordCollector) -> LeaderEpochs {
        LeaderEpochs::known_to(self.input_cluster.lock().iter().chain([output.cluster()]))
    }

    fn record_error(&self, error: Error) {
        self.error.lock().get_or_insert(error);
    }
}

/// Notifies the thread when its consumer's assignment changes.
pub(super) struct Listener {
    pub shared: Arc<Shared>,
    pub application: Arc<Application>,
}

impl Listener {
    /// Blocks on a future. This needs a helper thread, because the callback runs in the runtime's
    /// context, where `block_on` is not allowed.
    fn block_on<T: Send>(&self, future: impl Future<Output = Result<T>> + Send) -> Result<T> {
        let future = self.application.abort.guard(future);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| self.application.runtime.block_on(future));
            waiting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

impl RebalanceListener for Listener {
    fn assigned(&mut self, _partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        self.shared.assigned.notify_one();
        Vec::new()
    }

    fn revoked_with_topic_ids(&mut self, partitions: &[TopicPartition]) -> CommitOffsets {
        let committed = self.block_on(async {
            let offsets = self.shared.commit(None).await?;
            // The state on disk may get ahead of the committed offsets. At-least-once allows this:
            // records are reprocessed after a failure.
            if !self.shared.exactly_once {
                self.shared.save().await?;
            }
            Ok(offsets)
        });
        self.shared.tasks.lock().revoke(partitions);
        // The output of retained tasks was flushed too, so their offsets are included. This commit
        // may fail, so the thread's next commit includes those offsets again.
        committed.unwrap_or_else(|error| {
            self.shared.record_error(error);
            Vec::new()
        })
    }

    fn lost(&mut self, partitions: &[TopicPartition]) {
        self.shared.tasks.lock().revoke(partitions);
        // The open transaction and the producer's records belong to the lost membership.
        let message = "the thread was removed from the group";
        self.shared.record_error(Error::new(ErrorKind::TaskMigrated, message));
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use ottla_client::{Cluster, ProducerConfig};
    use ottla_streams_core::StreamsConfig;

    use super::*;

    /// Joining a group for the first time may take longer than `commit.interval.ms`.
    #[tokio::test]
    async fn threads_without_tasks_have_nothing_to_commit() {
        let broker = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = broker.local_addr().expect("bound").to_string();
        for exactly_once in [true, false] {
            let config = ProducerConfig {
                transactional_id: exactly_once.then(|| "thread".to_owned()),
                ..ProducerConfig::new(&address)
            };
            let cluster = Cluster::new(config.client.clone()).expect("valid");
            let thread = Arc::new(ThreadHandle::new("thread".to_owned(), 1, 0));
            let output = RecordCollector::new(
                config,
                &StreamsConfig::new([("application.id", "app")]),
                Arc::clone(&thread),
            );
            let shared = Shared {
                tasks: Arc::clone(&thread.tasks),
                output: tokio::sync::Mutex::new(output.expect("valid")),
                input_cluster: Mutex::default(),
                exactly_once,
                membership: Membership::new(cluster, Duration::from_secs(45), false),
                thread,
                progress_topic: Mutex::default(),
                repartition_topics: BTreeSet::new(),
                assigned: Notify::new(),
                error: Mutex::default(),
            };
            assert_eq!(shared.commit(None).await.expect("an empty commit should succeed"), []);
        }
    }
}
