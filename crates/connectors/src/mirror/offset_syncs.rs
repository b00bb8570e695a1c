//! Writes offset syncs, the pairs of source and target offsets from which group checkpoints are
//! computed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Admin, Producer, ProducerRecord, TopicPartition};
use ottla_connect_api::ConnectError;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::formats::OffsetSync;
use super::internal_topics;
use super::settings::MirrorConfig;
use super::translation::SyncState;

const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The maximum number of queued syncs per partition. Beyond this, a new sync replaces the last
/// queued sync.
const QUEUED_MAX: usize = 100;

#[derive(Default)]
struct Queue {
    states: BTreeMap<TopicPartition, SyncState>,
    /// Syncs to write immediately, in order.
    due: BTreeMap<TopicPartition, Vec<(i64, i64)>>,
    /// The latest sync for each partition, to be written at the next offset commit.
    deferred: BTreeMap<TopicPartition, (i64, i64)>,
}

impl Queue {
    fn add_due(&mut self, partition: TopicPartition, pair: (i64, i64)) {
        let waiting = self.due.entry(partition).or_default();
        if waiting.len() >= QUEUED_MAX {
            waiting.pop();
        }
        waiting.push(pair);
    }
}

struct Writer {
    queue: Mutex<Queue>,
    is_due: Notify,
    admin: Admin,
    producer: Producer,
    topic: String,
    replication_factor: i64,
    lag_max: i64,
    /// Held while writing, to keep syncs in order. The value is whether the topic has been created.
    writing: tokio::sync::Mutex<bool>,
}

/// Queues offset syncs and writes them to the offset-syncs topic.
pub struct OffsetSyncs(Arc<Writer>);

impl OffsetSyncs {
    /// Starts the background writer.
    pub fn start(
        config: &MirrorConfig,
        background: &mut JoinSet<()>,
    ) -> Result<Self, ConnectError> {
        let (side, topic) = config.offset_syncs();
        let number = |key: &str| config.settings.number(key);
        let writer = Arc::new(Writer {
            queue: Mutex::default(),
            is_due: Notify::new(),
            admin: config.admin(side, "offset-syncs-admin")?,
            producer: config.producer(side, "offset-syncs-producer")?,
            topic,
            replication_factor: number("offset-syncs.topic.replication.factor").unwrap_or(-1),
            lag_max: number("offset.lag.max").unwrap_or(100),
            writing: tokio::sync::Mutex::new(false),
        });
        let in_background = Arc::clone(&writer);
        background.spawn(async move {
            loop {
                in_background.is_due.notified().await;
                while !in_background.write_due().await {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        });
        Ok(Self(writer))
    }

    /// Records the offsets of a record that the target cluster has acknowledged.
    pub fn add(&self, partition: TopicPartition, upstream: i64, downstream: i64) {
        let mut queue = self.0.queue.lock();
        let state = queue.states.entry(partition.clone());
        let state = state.or_insert_with(|| SyncState::new(self.0.lag_max));
        if state.update(upstream, downstream) {
            queue.deferred.remove(&partition);
            queue.add_due(partition, (upstream, downstream));
            self.0.is_due.notify_one();
        } else {
            queue.deferred.insert(partition, (upstream, downstream));
        }
    }

    /// Writes all queued syncs, including deferred syncs.
    pub async fn write_all(&self) {
        {
            let mut queue = self.0.queue.lock();
            for (partition, pair) in std::mem::take(&mut queue.deferred) {
                queue.add_due(partition, pair);
            }
        }
        self.0.write_due().await;
    }
}

impl Writer {
    /// Writes the syncs that are due. Returns `false` if any must be retried.
    async fn write_due(&self) -> bool {
        let mut is_created = self.writing.lock().await;
        if !*is_created {
            if let Err(error) =
                internal_topics::ensure(&self.admin, &self.topic, self.replication_factor).await
            {
                tracing::warn!(topic = self.topic, %error, "topic cannot be created, will retry");
                return false;
            }
            *is_created = true;
        }
        let due = std::mem::take(&mut self.queue.lock().due);
        let mut sent = Vec::new();
        for (partition, pairs) in due {
            for (upstream, downstream) in pairs {
                let sync = OffsetSync { partition: partition.clone(), upstream, downstream };
                let (key, value) = sync.encode();
                let record =
                    ProducerRecord::new(self.topic.as_str(), value).with_key(key).with_partition(0);
                sent.push((sync, self.producer.send(record).await));
            }
        }
        let mut failed: BTreeMap<TopicPartition, Vec<(i64, i64)>> = BTreeMap::new();
        for (sync, sent) in sent {
            let written = match sent {
                Ok(delivery) => delivery.await.map(drop),
                Err(error) => Err(error),
            };
            if let Err(error) = written {
                tracing::warn!(topic = self.topic, %error, "offset sync not written, will retry");
                failed.entry(sync.partition).or_default().push((sync.upstream, sync.downstream));
            }
        }
        let is_done = failed.is_empty();
        let mut queue = self.queue.lock();
        for (partition, mut pairs) in failed {
            // Requeue the failed syncs ahead of any that arrived in the meantime.
            let waiting = queue.due.entry(partition).or_default();
            pairs.append(waiting);
            *waiting = pairs;
        }
        is_done
    }
}
