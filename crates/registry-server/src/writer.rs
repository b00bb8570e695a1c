//! Writes changes to the schemas topic.
//!
//! All instances use the same transactional ID. Before its first write, an instance initializes
//! transactions, which fences the previous writer, and then reads the topic to the end. It
//! evaluates each request against that state, writes the records in one transaction, and waits for
//! them to be applied before evaluating the next request.
//!
//! If another instance starts writing in the meantime, this instance is fenced and its commit
//! fails. Every committed decision is therefore based on all earlier writes, and no ID is assigned
//! twice, even if several instances believe that they are the leader. After a failed write or a
//! leader change, the producer is discarded and the next write starts over with fencing.
//!
//! A cluster mirror writes to the topic without fencing anyone. A write therefore commits only if its
//! records directly follow those on which it was decided.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::{Error, ErrorCode, ErrorKind, Producer, ProducerConfig};
use ottla_registry::state::{self, Entry, Registry, RegistryError, RequestError};
use ottla_state_topic::Positions;

use crate::config::RegistryConfig;
use crate::error::{RestError, RetryPolicy};
use crate::store::Store;

/// Timeout for a single write.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Idle time after which the producer is recreated. Brokers expire transactional IDs and producers
/// that have been inactive for days.
const IDLE_MAX: Duration = Duration::from_mins(10);

/// A response, and the records that must be committed before it is sent.
pub(crate) type DecisionResult<T> = Result<(T, Vec<Entry>), RequestError>;

pub(crate) struct Writer {
    store: Arc<Store>,
    config: ProducerConfig,
    /// The producer, once this instance has started writing.
    active: Option<ActiveProducer>,
    is_stopped: bool,
}

struct ActiveProducer {
    producer: Producer,
    /// The term in which the producer was created.
    term: u64,
    last_used_at: Instant,
}

impl ActiveProducer {
    fn is_valid(&self, term: u64) -> bool {
        // If the term has changed, other instances may have written, possibly without transactions.
        self.term == term && self.last_used_at.elapsed() < IDLE_MAX
    }
}

impl Writer {
    pub(crate) fn new(store: Arc<Store>, config: &RegistryConfig) -> Self {
        let producer = ProducerConfig {
            client: config.client.clone(),
            linger: Duration::ZERO,
            max_block: CHANGE_TIMEOUT,
            delivery_timeout: CHANGE_TIMEOUT,
            transactional_id: Some(format!("{}-{}", config.group_id, config.topic)),
            transaction_timeout: CHANGE_TIMEOUT,
            // Auto-creation would recreate a deleted topic without compaction.
            create_topics: false,
            ..ProducerConfig::new("")
        };
        Self { store, config: producer, active: None, is_stopped: false }
    }

    /// Evaluates and commits a write. The change is visible in the store when this returns.
    pub(crate) async fn write<T: Send + 'static>(
        &mut self,
        term: u64,
        decide: impl FnOnce(&Registry) -> DecisionResult<T> + Send + 'static,
    ) -> Result<T, RestError> {
        if self.is_stopped {
            return Err(RestError::unknown_leader());
        }
        if !self.active.as_ref().is_some_and(|active| active.is_valid(term)) {
            self.active = None;
            let producer =
                self.begin().await.map_err(|error| write_error(error, RetryPolicy::Always))?;
            self.active = Some(ActiveProducer { producer, term, last_used_at: Instant::now() });
        }
        let decided_at = offset(&self.store.position());
        let (response, entries) = self.decide(decide).await?;
        if !entries.is_empty() {
            // The producer is put back only after the store has applied the records. After a
            // failure, the next write therefore first reads what was actually written.
            let active =
                self.active.take().expect("the producer is created before the first write");
            self.append(&active.producer, &entries, decided_at).await?;
            self.active = Some(ActiveProducer { last_used_at: Instant::now(), ..active });
        }
        Ok(response)
    }

    /// Closes the producer. Later writes are rejected.
    pub(crate) async fn stop(&mut self) {
        self.is_stopped = true;
        if let Some(ActiveProducer { producer, .. }) = self.active.take()
            && let Err(error) = producer.close(CHANGE_TIMEOUT).await
        {
            tracing::warn!(%error, "cannot close the producer for the schemas topic");
        }
    }

    /// Fences other writers and catches up with their writes.
    async fn begin(&self) -> Result<Producer, Error> {
        let producer = Producer::new(self.config.clone())?;
        producer.init_transactions().await?;
        self.store.read_to_end().await?;
        Ok(producer)
    }

    /// Runs `decide` on a blocking thread, so that schema comparisons do not delay other requests.
    async fn decide<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> DecisionResult<T> + Send + 'static,
    ) -> Result<(T, Vec<Entry>), RestError> {
        let store = Arc::clone(&self.store);
        let decided = tokio::task::spawn_blocking(move || store.read(decide))
            .await
            .map_err(|error| RestError::store(format!("Error while deciding: {error}")))?;
        Ok(decided?)
    }

    async fn append(
        &self,
        producer: &Producer,
        entries: &[Entry],
        decided_at: i64,
    ) -> Result<(), RestError> {
        let records = self.store.read(|registry| {
            let ended = registry.unfinished_keys().into_iter().map(|key| (key, None));
            let written = entries.iter().flat_map(|entry| {
                let value = entry.encode().1;
                registry.keys_of(entry).into_iter().map(move |key| (key, value.clone()))
            });
            ended.chain(written).collect::<Vec<_>>()
        });
        let count = records.len() as i64;
        let written = async {
            producer.begin_transaction()?;
            self.store.write(producer, records).await
        };
        let end = written.await.map_err(|error| write_error(error, RetryPolicy::Always))?;
        // The marker of the previous transaction may not have been read yet.
        if !(decided_at..=decided_at + 1).contains(&(offset(&end) - count)) {
            producer
                .abort_transaction()
                .await
                .map_err(|error| write_error(error, RetryPolicy::Always))?;
            let error =
                RestError::store("Error while writing: the schemas topic has another writer");
            return Err(RestError { retry: RetryPolicy::Always, ..error });
        }
        let committed = async {
            producer.commit_transaction().await?;
            self.store.wait_until_applied(end).await
        };
        committed.await.map_err(|error| write_error(error, RetryPolicy::IfIdempotent))
    }
}

/// Returns the offset in the topic's only partition.
fn offset(positions: &Positions) -> i64 {
    positions.get(&0).copied().unwrap_or_default()
}

/// Converts a write failure, caused by fencing or by the cluster, to an error response.
fn write_error(error: Error, retry: RetryPolicy) -> RestError {
    let is_too_large = error.kind() == ErrorKind::RecordTooLarge
        || error.code() == Some(ErrorCode::MessageTooLarge);
    if is_too_large {
        return RestError::too_large();
    }
    if error.code() == Some(ErrorCode::PolicyViolation) {
        let message = format!("The registry is in read-only mode: {error}");
        return RegistryError { code: state::ErrorCode::OperationNotPermitted, message }.into();
    }
    if ottla_state_topic::is_deleted(&error) {
        tracing::error!(%error, "a write to the schemas topic was rejected");
        return RestError::from(error);
    }
    tracing::info!(%error, "a write to the schemas topic was interrupted");
    RestError { retry, ..RestError::from(error) }
}
