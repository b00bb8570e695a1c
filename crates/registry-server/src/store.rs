//! The in-memory state, built by consuming the topic. Records become visible once they are
//! committed.
//!
//! Only a write creates the topic, so that a cluster mirror can create it instead. Until the topic
//! exists, the state is empty and every request checks for the topic.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::group::BoxFuture;
use ottla_client::{Admin, ConsumerRecord, Error, ErrorCode, Producer, ProducerRecord};
use ottla_registry::state::{Config, Entry, Registry};
use ottla_state_topic::{Follower, Positions, RewindFn};
use parking_lot::RwLock;
use tokio::sync::OnceCell;

use crate::config::RegistryConfig;
use crate::error::StartError;
use crate::shared_query::SharedQuery;
use crate::topic;

/// Timeout for reading records that are already committed.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Subjects, schemas and settings, as of the last consumed record.
pub(crate) struct Store {
    registry: Arc<RwLock<Registry>>,
    admin: Admin,
    config: RegistryConfig,
    /// Set once the topic exists.
    follower: OnceCell<Follower>,
    /// Set once the topic has been read to its end.
    loaded: OnceCell<()>,
    end_query: SharedQuery<Positions>,
}

/// The behavior of [`Store::load`] if the topic does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfMissing {
    Create,
    StayEmpty,
}

impl Store {
    pub(crate) fn new(admin: Admin, config: &RegistryConfig) -> Self {
        Self {
            registry: Arc::new(RwLock::new(empty_registry(config))),
            admin,
            config: config.clone(),
            follower: OnceCell::new(),
            loaded: OnceCell::new(),
            end_query: SharedQuery::default(),
        }
    }

    /// Validates the topic and reads it to the end, unless that has been done.
    pub(crate) async fn load(&self, if_missing: IfMissing) -> Result<(), StartError> {
        if self.loaded.initialized() {
            return Ok(());
        }
        let config = &self.config;
        let loading = Box::pin(async {
            if if_missing == IfMissing::StayEmpty && topic::is_missing(&self.admin, config).await? {
                return Ok(());
            }
            self.follower.get_or_try_init(|| self.follow()).await?;
            let loaded = self.loaded.get_or_try_init(|| self.catch_up()).await;
            loaded.copied().map_err(|error| topic::unreadable(config, error))
        });
        tokio::time::timeout(config.start_timeout, loading).await.unwrap_or_else(|_| {
            let limit = config.start_timeout.as_millis();
            let detail = format!("not done within kafkastore.init.timeout.ms={limit}");
            Err(topic::unreadable(config, detail))
        })
    }

    /// Starts consuming the topic, without waiting for any records to be applied.
    async fn follow(&self) -> Result<Follower, StartError> {
        let topic = topic::prepare(&self.admin, &self.config).await?;
        let registry = Arc::clone(&self.registry);
        let apply = Box::new(move |records: &[ConsumerRecord]| apply(&registry, records));
        let started = Follower::start_with_rewind(topic, apply, Some(self.rewind())).await;
        started.map_err(|error| topic::unreadable(&self.config, error))
    }

    /// Returns the handler for a truncated topic. A mirror removes the schemas that its source lacks,
    /// whose IDs the source may have given to other schemas, so they must be forgotten. Any other
    /// truncation is data loss, after which memory holds the only copy.
    fn rewind(&self) -> RewindFn {
        let registry = Arc::clone(&self.registry);
        let cluster = self.admin.cluster().clone();
        let config = self.config.clone();
        Box::new(move || {
            let registry = Arc::clone(&registry);
            let cluster = cluster.clone();
            let topic = config.topic.clone();
            let empty = empty_registry(&config);
            Box::pin(async move {
                if ottla_state_topic::may_have_been_mirrored(&cluster, &topic).await {
                    tracing::warn!(topic, "the schemas topic was truncated, reloading all schemas");
                    *registry.write() = empty;
                } else {
                    tracing::error!(
                        topic,
                        "the schemas topic has lost records, so some schemas may exist only in \
                         memory; hint: save them before you restart the registry"
                    );
                }
            })
        })
    }

    fn follower(&self) -> Result<&Follower, Error> {
        self.follower.get().ok_or_else(|| ErrorCode::UnknownTopicOrPartition.into())
    }

    /// Runs a query on the state.
    pub(crate) fn read<T>(&self, query: impl FnOnce(&Registry) -> T) -> T {
        query(&self.registry.read())
    }

    /// Returns the offset up to which the topic has been applied.
    pub(crate) fn position(&self) -> Positions {
        self.follower.get().map(Follower::positions).unwrap_or_default()
    }

    /// Waits until all records committed before this call have been applied.
    pub(crate) async fn catch_up(&self) -> Result<(), Error> {
        self.wait_until_applied(self.committed_end().await?).await
    }

    /// Waits until the store has reached the current end of the topic, which requires all open
    /// transactions to complete.
    pub(crate) async fn read_to_end(&self) -> Result<(), Error> {
        self.with_timeout(self.follower()?.read_to_end(IsolationLevel::ReadUncommitted)).await
    }

    /// Like `committed_end`, but concurrent callers share requests, whose rate is limited.
    pub(crate) async fn shared_committed_end(&self) -> Result<Positions, Error> {
        self.end_query.run(self.committed_end()).await
    }

    /// Returns the topic's last stable offset.
    async fn committed_end(&self) -> Result<Positions, Error> {
        let Some(follower) = self.follower.get() else { return Ok(Positions::new()) };
        follower.topic.end_offsets_from_cached_leaders(IsolationLevel::ReadCommitted).await
    }

    /// Waits until the records below `end` are applied.
    pub(crate) async fn wait_until_applied(&self, end: Positions) -> Result<(), Error> {
        let Some(follower) = self.follower.get() else { return Ok(()) };
        self.with_timeout(follower.wait_for(end)).await
    }

    async fn with_timeout(&self, reading: BoxFuture<'_, Result<(), Error>>) -> Result<(), Error> {
        tokio::time::timeout(READ_TIMEOUT, reading).await.unwrap_or_else(|_| {
            Err(Error::Timeout {
                operation: format!("reading {}", self.config.topic),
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
        let topic = &self.follower()?.topic;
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

fn empty_registry(config: &RegistryConfig) -> Registry {
    Registry::new(Config {
        compatibility_level: Some(config.compatibility_level.unwrap_or_default()),
        ..Config::default()
    })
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
        // A tombstone repeats the key of an earlier record.
        if value.is_some() && registry.has_lost_race(key, record.offset) {
            continue;
        }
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
