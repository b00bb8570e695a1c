//! State that follows its topic: records become visible in it when they are committed there.

use std::sync::Arc;
use std::time::Duration;

use futures_core::future::BoxFuture;
use ottla_client::admin::IsolationLevel;
use ottla_client::{Cluster, Consumer, ConsumerRecord, Error};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use crate::{Positions, StateTopic};

/// Time between looks at the position while a caller waits: a marker that ends a transaction comes without a record.
const HURRY: Duration = Duration::from_millis(2);
const IDLE: Duration = Duration::from_secs(30);
/// Wait before the topic is read again after a failure.
const AFTER_FAILURE: Duration = Duration::from_secs(1);

/// Takes records in, in the order of their partition.
pub type Apply = Box<dyn FnMut(&[ConsumerRecord]) + Send>;

/// The task that reads a topic, which ends with this.
pub struct Follower {
    pub topic: StateTopic,
    /// Connections of the reader.
    cluster: Cluster,
    positions: watch::Receiver<Positions>,
    /// Callers that wait hold it too, and the reader hurries for them.
    waiting: Arc<Notify>,
    reading: JoinHandle<()>,
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Follower {
    /// Begins to read the topic. Nothing of it is applied yet.
    ///
    /// # Errors
    /// The cluster can't be reached.
    pub fn start(topic: StateTopic, apply: Apply) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let consumer = topic.reader().await?;
            let cluster = consumer.cluster().clone();
            let (reached, positions) = watch::channel(Positions::new());
            let waiting = Arc::new(Notify::new());
            let reading = follow(consumer, topic.clone(), apply, reached, Arc::clone(&waiting));
            Ok(Self { topic, cluster, positions, waiting, reading: tokio::spawn(reading) })
        })
    }

    /// Positions up to which the topic was read.
    pub fn positions(&self) -> Positions {
        self.positions.borrow().clone()
    }

    /// Checks the topic's id as the reader has last seen it, without a request.
    ///
    /// # Errors
    /// The topic was deleted and created again.
    pub fn check_id(&self) -> Result<(), Error> {
        self.topic.check_id(&self.cluster.metadata())
    }

    /// Waits until everything is applied that is in the topic now. Uncommitted records are those of transactions that are
    /// open: their end is waited for, which for a dead writer comes when its successor fences it.
    ///
    /// # Errors
    /// The cluster can't be reached.
    pub fn read_to_end(&self, isolation: IsolationLevel) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.cluster.metadata_from_several(&[&self.topic.name]).await?;
            self.reach(self.topic.ends(isolation).await?).await
        })
    }

    /// Waits until the records below these positions are applied.
    ///
    /// # Errors
    /// The topic is not read any more.
    pub fn reach(&self, wanted: Positions) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let waiting = Arc::clone(&self.waiting);
            waiting.notify_one();
            let mut positions = self.positions.clone();
            let is_reached = |positions: &Positions| {
                let position = |partition| positions.get(partition).copied().unwrap_or_default();
                wanted.iter().all(|(partition, end)| position(partition) >= *end)
            };
            let reached = positions.wait_for(is_reached).await.map(drop);
            reached.or_else(|_| self.check_id().and(Err(Error::Closed)))
        })
    }

    /// Ends the reader.
    pub fn stop(&self) {
        self.reading.abort();
    }
}

async fn follow(
    mut consumer: Consumer,
    topic: StateTopic,
    mut apply: Apply,
    reached: watch::Sender<Positions>,
    waiting: Arc<Notify>,
) {
    loop {
        // One is that of the follower, one is here.
        let is_awaited = Arc::strong_count(&waiting) > 2;
        let polled = tokio::select! {
            biased;
            polled = consumer.poll(if is_awaited { HURRY } else { IDLE }) => polled,
            // The positions are told anew: callers that come often would put off the end of the poll.
            () = waiting.notified() => Ok(Vec::new()),
        };
        match topic.check_id(&consumer.cluster().metadata()) {
            Ok(()) => {}
            Err(error) if polled.as_ref().is_ok_and(|records| !records.is_empty()) => {
                tracing::error!(%error, "stopped reading the topic of a service's state");
                return;
            }
            // A broker that lags may still name an earlier topic. Positions in another topic are not published.
            Err(_) if polled.is_ok() => continue,
            Err(_) => {}
        }
        match polled {
            Ok(records) if records.is_empty() => {}
            Ok(records) => apply(&records),
            Err(error) => {
                let topic = topic.name.as_str();
                tracing::warn!(%error, topic, "cannot read the topic of a service's state, will retry");
                tokio::time::sleep(AFTER_FAILURE).await;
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
