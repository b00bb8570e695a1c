//! The in-memory state, built by consuming the topic. Records become visible once they are
//! committed.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::group::BoxFuture;
use ottla_client::{ConsumerRecord, Error, Producer, ProducerRecord};
use ottla_registry::state::{Config, Entry, Registry};
use ottla_state_topic::{Follower, Positions, StateTopic};
use parking_lot::RwLock;

use crate::config::RegistryConfig;
use crate::shared_query::SharedQuery;

/// Timeout for reading records that are already committed.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Subjects, schemas and settings, as of the last consumed record.
pub(crate) struct Store {
    registry: Arc<RwLock<Registry>>,
    follower: Follower,
    end_query: SharedQuery<Positions>,
}

impl Store {
    /// Starts consuming the topic, without waiting for any records to be applied.
    pub(crate) async fn follow(topic: StateTopic, config: &RegistryConfig) -> Result<Self, Error> {
        let defaults =
            Config { compatibility_level: Some(config.compatibility_level), ..Config::default() };
        let registry = Arc::new(RwLock::new(Registry::new(defaults)));
        let followed = Arc::clone(&registry);
        let apply = Box::new(move |records: &[ConsumerRecord]| apply(&followed, records));
        Ok(Self {
            registry,
            follower: Follower::start(topic, apply).await?,
            end_query: SharedQuery::default(),
        })
    }

    /// Runs a query on the state.
    pub(crate) fn read<T>(&self, query: impl FnOnce(&Registry) -> T) -> T {
        query(&self.registry.read())
    }

    /// Returns the offset up to which the topic has been applied.
    pub(crate) fn position(&self) -> Positions {
        self.follower.positions()
    }

    /// Waits until all records committed before this call have been applied.
    pub(crate) async fn catch_up(&self) -> Result<(), Error> {
        self.wait_until_applied(self.committed_end().await?).await
    }

    /// Waits until the store has reached the current end of the topic, which requires all open
    /// transactions to complete.
    pub(crate) async fn read_to_end(&self) -> Result<(), Error> {
        self.with_timeout(self.follower.read_to_end(IsolationLevel::ReadUncommitted)).await
    }

    /// Like `committed_end`, but concurrent callers share requests, whose rate is limited.
    pub(crate) async fn shared_committed_end(&self) -> Result<Positions, Error> {
        self.end_query.run(self.committed_end()).await
    }

    /// Returns the topic's last stable offset.
    async fn committed_end(&self) -> Result<Positions, Error> {
        self.follower.topic.end_offsets_from_cached_leaders(IsolationLevel::ReadCommitted).await
    }

    /// Waits until the records below `end` are applied.
    pub(crate) async fn wait_until_applied(&self, end: Positions) -> Result<(), Error> {
        self.with_timeout(self.follower.wait_for(end)).await
    }

    async fn with_timeout(&self, reading: BoxFuture<'_, Result<(), Error>>) -> Result<(), Error> {
        tokio::time::timeout(READ_TIMEOUT, reading).await.unwrap_or_else(|_| {
            Err(Error::Timeout {
                operation: format!("reading {}", self.follower.topic.name),
                timeout_ms: u64::try_from(READ_TIMEOUT.as_millis()).unwrap_or(u64::MAX),
                last: None,
            })
        })
    }

    /// Produces records in the current transaction. They stay invisible until it commits. Returns
    /// the offset after the last record.
    pub(crate) async fn write(
        &self,
        producer: &Producer,
        records: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<Positions, Error> {
        let topic = &self.follower.topic;
        let record = |(key, value): (Vec<u8>, Option<Vec<u8>>)| ProducerRecord {
            topic: topic.name.clone(),
            partition: Some(0),
            timestamp: None,
            key: Some(key.into()),
            value: value.map(Into::into),
            headers: Vec::new(),
        };
        topic.write(producer, records.into_iter().map(record).collect()).await
    }
}

fn apply(registry: &RwLock<Registry>, records: &[ConsumerRecord]) {
    let decoded: Vec<_> = records
        .iter()
        .map(|record| {
            let key = record.key.as_deref().unwrap_or_default();
            let value = record.value.as_deref();
            (key, value, record, Entry::decode(key, value))
        })
        .collect();
    let mut registry = registry.write();
    for (key, value, record, entry) in &decoded {
        match entry {
            Ok(Some(entry)) => registry.apply_written(key, entry, record.timestamp),
            Ok(None) => {}
            Err(error) => {
                let offset = record.offset;
                tracing::warn!(%error, topic = %record.topic, offset, "skipped a record");
                registry.apply_unread(key, *value);
            }
        }
    }
}
