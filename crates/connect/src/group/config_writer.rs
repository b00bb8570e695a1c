//! Writes to the config topic.
//!
//! With exactly-once source support, the leader writes in transactions, using a transactional ID
//! shared by the whole group. Initializing that producer fences any previous leader that has not
//! yet noticed it was replaced.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Producer, ProducerConfig};
use ottla_connect_api::{BoxFuture, ConnectError};
use tokio::sync::Mutex;

use super::logs::encode_record;
use crate::client_settings;
use crate::herder::ConfigLog;
use crate::settings::{ClusterConfig, ExactlyOnce, WorkerConfig};
use crate::store::{ConfigRecord, LogRecord, TopicLog};

/// Prefixes of the record keys that any worker may write.
const UNPRIVILEGED_KEY_PREFIXES: [&str; 2] = ["target-state-", "logger-cluster-"];

/// Writes to the config topic, and waits until the records are read back.
pub struct ConfigWriter {
    log: Arc<TopicLog>,
    /// The leader's producer settings, or `None` if it writes without transactions.
    leader: Option<ProducerConfig>,
    /// The leader's producer, set while this worker is the leader.
    producer: Mutex<Option<Producer>>,
}

impl ConfigWriter {
    /// Creates a writer for `log`.
    ///
    /// # Errors
    /// Fails if one of the worker's producer settings is invalid.
    pub fn new(
        worker: &WorkerConfig,
        cluster: &ClusterConfig,
        log: Arc<TopicLog>,
    ) -> Result<ConfigWriter, ConnectError> {
        let leader = match cluster.exactly_once {
            ExactlyOnce::Disabled => None,
            ExactlyOnce::Preparing | ExactlyOnce::Enabled => {
                let id = format!("connect-cluster-{}", cluster.group_id);
                let client_id = format!("{id}-configs-leader");
                Some(client_settings::transactional(worker, &client_id, &id, None)?)
            }
        };
        Ok(ConfigWriter { log, leader, producer: Mutex::default() })
    }

    /// Updates leadership after a rebalance. A new leader fences the previous leader's producer.
    pub async fn set_leading(&self, is_leader: bool) {
        let mut slot = self.producer.lock().await;
        if !is_leader {
            release_producer(&mut slot).await;
            return;
        }
        if let Err(error) = self.claim(&mut slot).await {
            tracing::warn!(%error, "cannot write to the config topic yet, will retry with the next change");
        }
    }

    async fn claim(&self, slot: &mut Option<Producer>) -> Result<Option<Producer>, ConnectError> {
        let Some(settings) = &self.leader else { return Ok(None) };
        if slot.is_none() {
            let failed = |error: ottla_client::Error| {
                ConnectError::connect(
                    "Failed to create and initialize fencable producer for config topic",
                )
                .caused_by(ConnectError::connect(error.to_string()))
            };
            let producer = Producer::new(settings.clone()).map_err(failed)?;
            producer.init_transactions().await.map_err(failed)?;
            *slot = Some(producer);
        }
        Ok(slot.clone())
    }

    async fn write_as_leader(&self, records: Vec<LogRecord>) -> Result<(), ConnectError> {
        let mut slot = self.producer.lock().await;
        let Some(producer) = self.claim(&mut slot).await? else {
            let written = self.log.write(records).await?;
            return self.log.wait_for(written).await;
        };
        let failed = |error: ottla_client::Error| ConnectError::connect(error.to_string());
        let written = async {
            producer.begin_transaction().map_err(failed)?;
            let written = self.log.write_with(&producer, records).await?;
            producer.commit_transaction().await.map_err(failed)?;
            Ok(written)
        };
        match written.await {
            Ok(written) => self.log.wait_for(written).await,
            Err(error) => {
                release_producer(&mut slot).await;
                let message = "Failed to write to config topic; this may be due to a transient error and the request \
                               can be safely retried";
                Err(ConnectError::connect(message).caused_by(error))
            }
        }
    }
}

async fn release_producer(slot: &mut Option<Producer>) {
    if let Some(producer) = slot.take() {
        // The next leader aborts any open transaction when it fences this producer.
        let _ = producer.close(Duration::ZERO).await;
    }
}

impl ConfigLog for ConfigWriter {
    fn write(&self, records: Vec<ConfigRecord>) -> BoxFuture<'_, Result<(), ConnectError>> {
        let is_unprivileged = |(key, _): &ConfigRecord| {
            UNPRIVILEGED_KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
        };
        let needs_leader = !records.iter().all(is_unprivileged);
        let records = records.into_iter().map(|(key, value)| encode_record(key, value)).collect();
        Box::pin(async move {
            if needs_leader {
                return self.write_as_leader(records).await;
            }
            let written = self.log.write(records).await?;
            self.log.wait_for(written).await
        })
    }

    fn read_to_end(&self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(self.log.read_to_end())
    }
}

impl ConfigLog for Arc<ConfigWriter> {
    fn write(&self, records: Vec<ConfigRecord>) -> BoxFuture<'_, Result<(), ConnectError>> {
        (**self).write(records)
    }

    fn read_to_end(&self) -> BoxFuture<'_, Result<(), ConnectError>> {
        (**self).read_to_end()
    }
}
