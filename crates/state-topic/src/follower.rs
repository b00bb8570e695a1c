//! Consumes a state topic in the background, and applies records as they are committed.

use std::sync::Arc;
use std::time::Duration;

use futures_core::future::BoxFuture;
use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Cluster, Consumer, ConsumerRecord, Error, ErrorCode, ErrorKind};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use crate::{Positions, StateTopic};

/// Poll timeout while a caller is waiting. It is short because a transaction marker advances the
/// position without returning a record.
const FAST_POLL_TIMEOUT: Duration = Duration::from_millis(2);
const IDLE_POLL_TIMEOUT: Duration = Duration::from_secs(30);
/// Backoff after a failed poll.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A callback that applies records, in offset order within each partition.
pub type ApplyFn = Box<dyn FnMut(&[ConsumerRecord]) + Send>;

/// A callback that runs after the topic has been truncated, before its records are applied again.
pub type RewindFn = Box<dyn FnMut() -> BoxFuture<'static, ()> + Send>;

/// A handle to the task that consumes a topic. Dropping it stops the task.
pub struct Follower {
    pub topic: StateTopic,
    /// The consumer's cluster connections.
    cluster: Cluster,
    positions: watch::Receiver<Positions>,
    /// Each waiting caller holds a clone, and the task polls more often while any clone exists.
    waiting: Arc<Notify>,
    task: JoinHandle<()>,
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Follower {
    /// Starts consuming the topic, without waiting for any records to be applied.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub fn start(topic: StateTopic, apply: ApplyFn) -> BoxFuture<'static, Result<Self, Error>> {
        Self::start_with_rewind(topic, apply, None)
    }

    /// Like [`Self::start`]. With `rewind`, the topic is read again from the beginning whenever it
    /// has lost records that were already applied.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub fn start_with_rewind(
        topic: StateTopic,
        apply: ApplyFn,
        rewind: Option<RewindFn>,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            // A consumer with a reset policy continues after a truncation without reporting it.
            let reset = if rewind.is_some() { OffsetReset::None } else { OffsetReset::Earliest };
            let consumer = topic.reader_with(reset).await?;
            let cluster = consumer.cluster().clone();
            let (reached, positions) = watch::channel(Positions::new());
            let waiting = Arc::new(Notify::new());
            let task =
                follow(consumer, topic.clone(), apply, rewind, reached, Arc::clone(&waiting));
            Ok(Self { topic, cluster, positions, waiting, task: tokio::spawn(task) })
        })
    }

    /// Returns the offsets up to which the topic has been applied.
    pub fn positions(&self) -> Positions {
        self.positions.borrow().clone()
    }

    /// Checks the topic ID in the consumer's cached metadata, without sending a request.
    ///
    /// # Errors
    /// Fails if the topic was deleted and recreated.
    pub fn check_id(&self) -> Result<(), Error> {
        self.topic.check_id(&self.cluster.metadata())
    }

    /// Waits until everything currently in the topic has been applied. With `ReadUncommitted`, this
    /// also waits for open transactions to complete. A dead writer's transaction completes when its
    /// successor fences it.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub fn read_to_end(&self, isolation: IsolationLevel) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let mut reached = self.wait_for(self.topic.end_offsets(isolation).await?);
            // The consumer may be fetching from a deposed leader. Its metadata request queues behind
            // a long-polling fetch, so a reader that has caught up does not wait for it.
            let topics = [self.topic.name.as_str()];
            tokio::select! {
                biased;
                result = &mut reached => return result,
                refreshed = self.cluster.metadata_from_several(&topics) => refreshed?,
            };
            reached.await
        })
    }

    /// Waits until all records before these offsets have been applied.
    ///
    /// # Errors
    /// Fails if the consumer task has stopped.
    pub fn wait_for(&self, target: Positions) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let waiting = Arc::clone(&self.waiting);
            waiting.notify_one();
            let mut positions = self.positions.clone();
            let is_reached = |positions: &Positions| {
                let position = |partition| positions.get(partition).copied().unwrap_or_default();
                target.iter().all(|(partition, end)| position(partition) >= *end)
            };
            let reached = positions.wait_for(is_reached).await.map(drop);
            reached.or_else(|_| self.check_id().and(Err(Error::Closed)))
        })
    }

    /// Stops the consumer task.
    pub fn stop(&self) {
        self.task.abort();
    }
}

async fn follow(
    mut consumer: Consumer,
    topic: StateTopic,
    mut apply: ApplyFn,
    mut rewind: Option<RewindFn>,
    reached: watch::Sender<Positions>,
    waiting: Arc<Notify>,
) {
    loop {
        // The `Follower` and this task hold one reference each.
        let is_awaited = Arc::strong_count(&waiting) > 2;
        let polled = tokio::select! {
            biased;
            polled = consumer.poll(if is_awaited { FAST_POLL_TIMEOUT } else { IDLE_POLL_TIMEOUT }) => polled,
            // Publish the positions here too. Otherwise frequent callers could keep restarting the
            // poll and never see progress.
            () = waiting.notified() => Ok(Vec::new()),
        };
        match topic.check_reader(&consumer) {
            Ok(()) => {}
            Err(error) if polled.as_ref().is_ok_and(|records| !records.is_empty()) => {
                tracing::error!(%error, "stopped reading the service's state topic");
                return;
            }
            // A lagging broker may still report an earlier topic ID. Never publish positions from a
            // different topic.
            Err(_) if polled.is_ok() => continue,
            Err(_) => {}
        }
        match polled {
            Ok(records) if records.is_empty() => {}
            Ok(records) => apply(&records),
            Err(error) if is_position_lost(&error) => {
                if let Some(rewind) = &mut rewind
                    && topic.check_reader(&consumer).is_ok()
                {
                    reached.send_replace(Positions::new());
                    rewind().await;
                }
                consumer.seek_to_beginning(&topic.partitions).expect("the partitions are assigned");
                continue;
            }
            Err(error) => {
                let topic = topic.name.as_str();
                tracing::warn!(%error, topic, "cannot read the service's state topic, will retry");
                tokio::time::sleep(RETRY_BACKOFF).await;
                continue;
            }
        }
        let mut positions = reached.borrow().clone();
        for partition in &topic.partitions {
            if let Ok(position) = consumer.position(partition).await {
                positions.insert(partition.partition, position);
            }
        }
        reached.send_if_modified(|known| {
            let is_changed = *known != positions;
            *known = positions;
            is_changed
        });
    }
}

fn is_position_lost(error: &Error) -> bool {
    error.kind() == ErrorKind::NoPosition || error.code() == Some(ErrorCode::OffsetOutOfRange)
}
