//! Changes of the state.
//!
//! Writers share a transactional id, so that one that begins to write stops the one before. Decisions are therefore made
//! on all that was written, and no id is given twice, whatever other instances do.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::{Error, ErrorCode, ErrorKind, Producer, ProducerConfig};
use ottla_registry::state::{Entry, Registry, RequestError};

use crate::config::RegistryConfig;
use crate::error::{Refusal, Repeat};
use crate::store::Store;

/// Longest time for one change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Time without a change after which the producer is replaced by a new one. Brokers forget transactional ids and producers
/// that are silent for days.
const IDLE_MAX: Duration = Duration::from_mins(10);

/// An answer, and the records that have to be written before it is given.
pub(crate) type Decided<T> = Result<(T, Vec<Entry>), RequestError>;

pub(crate) struct Writer {
    store: Arc<Store>,
    config: ProducerConfig,
    /// The producer since this instance writes.
    active: Option<Active>,
    is_stopped: bool,
}

struct Active {
    producer: Producer,
    /// The term in which it began.
    term: u64,
    used: Instant,
}

impl Active {
    fn is_valid(&self, term: u64) -> bool {
        // In another term other instances may have written, among them some without transactions.
        self.term == term && self.used.elapsed() < IDLE_MAX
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
            // The topic would come back without compaction.
            create_topics: false,
            ..ProducerConfig::new("")
        };
        Self { store, config: producer, active: None, is_stopped: false }
    }

    /// Carries out a change. It is visible in the store when this returns.
    pub(crate) async fn write<T: Send + 'static>(
        &mut self,
        term: u64,
        decide: impl FnOnce(&Registry) -> Decided<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        if self.is_stopped {
            return Err(Refusal::unknown_leader());
        }
        if !self.active.as_ref().is_some_and(|active| active.is_valid(term)) {
            self.active = None;
            let producer =
                self.begin().await.map_err(|error| interrupted(error, Repeat::Always))?;
            self.active = Some(Active { producer, term, used: Instant::now() });
        }
        let (answer, entries) = self.decide(decide).await?;
        if !entries.is_empty() {
            // Put back once the store has the records: after a failure the next change begins with what was really
            // written.
            let active =
                self.active.take().expect("a producer is there before anything is written");
            self.append(&active.producer, &entries).await?;
            self.active = Some(Active { used: Instant::now(), ..active });
        }
        Ok(answer)
    }

    /// Closes the producer. Later changes are refused.
    pub(crate) async fn stop(&mut self) {
        self.is_stopped = true;
        if let Some(Active { producer, .. }) = self.active.take()
            && let Err(error) = producer.close(CHANGE_TIMEOUT).await
        {
            tracing::warn!(%error, "the producer of schemas could not be closed");
        }
    }

    /// Stops other writers, and reads what they wrote.
    async fn begin(&self) -> Result<Producer, Error> {
        let producer = Producer::new(self.config.clone())?;
        producer.init_transactions().await?;
        self.store.settle().await?;
        Ok(producer)
    }

    /// Schemas are compared on a thread where they keep no other request waiting.
    async fn decide<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> Decided<T> + Send + 'static,
    ) -> Result<(T, Vec<Entry>), Refusal> {
        let store = Arc::clone(&self.store);
        let decided = tokio::task::spawn_blocking(move || store.read(decide)).await;
        let decided =
            decided.map_err(|error| Refusal::of_store(format!("Error while deciding: {error}")))?;
        Ok(decided?)
    }

    async fn append(&self, producer: &Producer, entries: &[Entry]) -> Result<(), Refusal> {
        let records = self.store.read(|registry| {
            let ended = registry.unfinished_keys().into_iter().map(|key| (key, None));
            let written = entries.iter().flat_map(|entry| {
                let value = entry.encode().1;
                registry.keys_of(entry).into_iter().map(move |key| (key, value.clone()))
            });
            ended.chain(written).collect::<Vec<_>>()
        });
        let written = async {
            producer.begin_transaction()?;
            self.store.write(producer, records).await
        };
        let end = written.await.map_err(|error| interrupted(error, Repeat::Always))?;
        let committed = async {
            producer.commit_transaction().await?;
            self.store.applied_to(end).await
        };
        committed.await.map_err(|error| interrupted(error, Repeat::IfSame))
    }
}

/// Refusal of a change that another instance interrupted, or the cluster.
fn interrupted(error: Error, repeat: Repeat) -> Refusal {
    let is_too_large = error.kind() == ErrorKind::RecordTooLarge
        || error.code() == Some(ErrorCode::MessageTooLarge);
    if is_too_large {
        return Refusal::too_large();
    }
    if ottla_service::is_deleted(&error) {
        tracing::error!(%error, "a change of the schemas was rejected");
        return Refusal::from(error);
    }
    tracing::info!(%error, "a change of the schemas was interrupted");
    Refusal { repeat, ..Refusal::from(error) }
}
