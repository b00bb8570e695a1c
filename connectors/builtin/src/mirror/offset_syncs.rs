//! Writes offset syncs, the pairs of source and target offsets from which group checkpoints are
//! computed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Admin, Producer, ProducerRecord, TopicPartition};
use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::formats::{OffsetSync, TOPIC_ID_HEADER};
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
    due: BTreeMap<TopicPartition, Vec<OffsetSync>>,
    /// The latest sync for each partition, to be written at the next offset commit.
    deferred: BTreeMap<TopicPartition, OffsetSync>,
}

impl Queue {
    fn add_due(&mut self, sync: OffsetSync) {
        let waiting = self.due.entry(sync.partition.clone()).or_default();
        if waiting.len() >= QUEUED_MAX {
            waiting.pop();
        }
        waiting.push(sync);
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
        background.spawn(warnings::inherit(async move {
            loop {
                in_background.is_due.notified().await;
                while !in_background.write_due().await {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }));
        Ok(Self(writer))
    }

    /// Records the offsets of a record that the target cluster has acknowledged.
    pub fn add(&self, sync: OffsetSync) {
        let mut queue = self.0.queue.lock();
        let state = queue.states.entry(sync.partition.clone());
        let state = state.or_insert_with(|| SyncState::new(self.0.lag_max));
        if state.update(sync.upstream, sync.downstream) {
            queue.deferred.remove(&sync.partition);
            queue.add_due(sync);
            self.0.is_due.notify_one();
        } else {
            queue.deferred.insert(sync.partition.clone(), sync);
        }
    }

    /// Writes all queued syncs, including deferred syncs.
    pub async fn write_all(&self) {
        {
            let mut queue = self.0.queue.lock();
            for sync in std::mem::take(&mut queue.deferred).into_values() {
                queue.add_due(sync);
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
                warnings::retrying(
                    &self.topic,
                    format_args!("cannot create topic {}: {error}", self.topic),
                );
                return false;
            }
            *is_created = true;
        }
        let due = std::mem::take(&mut self.queue.lock().due);
        let mut sent = Vec::new();
        for sync in due.into_values().flatten() {
            let (key, value) = sync.encode();
            let record = ProducerRecord::new(self.topic.as_str(), value)
                .with_key(key)
                .with_header(TOPIC_ID_HEADER, sync.topic_id.as_bytes().to_vec())
                .with_partition(0);
            sent.push((sync, self.producer.send(record).await));
        }
        let mut failed: BTreeMap<TopicPartition, Vec<OffsetSync>> = BTreeMap::new();
        for (sync, sent) in sent {
            let written = match sent {
                Ok(delivery) => delivery.await.map(drop),
                Err(error) => Err(error),
            };
            if let Err(error) = written {
                warnings::retrying(
                    &self.topic,
                    format_args!("cannot write an offset sync to {}: {error}", self.topic),
                );
                failed.entry(sync.partition.clone()).or_default().push(sync);
            }
        }
        let is_done = failed.is_empty();
        if is_done {
            warnings::resolve(&self.topic);
        }
        let mut queue = self.queue.lock();
        for (partition, mut syncs) in failed {
            // Requeue the failed syncs ahead of any that arrived in the meantime.
            let waiting = queue.due.entry(partition).or_default();
            syncs.append(waiting);
            *waiting = syncs;
        }
        is_done
    }
}
