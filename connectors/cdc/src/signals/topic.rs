//! Consumes signals from a topic: the records in partition 0 whose key equals `topic.prefix`.

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, Error, TopicPartition};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_warnings as warnings;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::signal::Signal;

/// Subject of the warning about a failed read.
const READING: &str = "reading signals";
/// Maximum number of signals queued for the reader.
const SIGNALS_MAX: usize = 16;
/// Poll timeout, and backoff after a failure.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Consumes the signal topic until dropped.
pub struct Topic {
    pub signals: mpsc::Receiver<Signal>,
    _background: JoinSet<()>,
}

impl Topic {
    /// Starts consuming after the offset `last`.
    ///
    /// # Errors
    /// Fails if the consumer's settings are invalid.
    pub fn start(
        settings: &Properties,
        topic: &str,
        key: &str,
        last: Option<i64>,
    ) -> Result<Topic, ConnectError> {
        let config_error =
            |error: String| ConnectError::config(format!("signal consumer: {error}"));
        let config = ConsumerConfig::from_properties(settings)
            .map_err(|error| config_error(error.to_string()))?;
        let consumer = Consumer::new(config.with_logged_warnings())
            .map_err(|error| config_error(error.to_string()))?;
        let (out, signals) = mpsc::channel(SIGNALS_MAX);
        let topic = topic.to_owned();
        let key = key.to_owned();
        let mut reader = Reader { consumer, topic, key, last, out };
        let mut background = JoinSet::new();
        background.spawn(warnings::inherit(async move {
            while let Err(error) = reader.read().await {
                let topic = reader.topic.as_str();
                warnings::retrying(
                    READING,
                    format!("cannot read signals from {topic}, will retry: {error}"),
                );
                sleep(POLL_INTERVAL).await;
            }
        }));
        Ok(Topic { signals, _background: background })
    }
}

struct Reader {
    consumer: Consumer,
    topic: String,
    key: String,
    /// Offset of the last record read.
    last: Option<i64>,
    out: mpsc::Sender<Signal>,
}

impl Reader {
    /// Consumes signals until the receiver is dropped.
    async fn read(&mut self) -> Result<(), Error> {
        if self.consumer.partitions_of(&self.topic).await?.len() > 1 {
            warnings::warn(
                "signal topic",
                "the signal topic has several partitions, but only partition 0 is read",
            );
        }
        let partition = TopicPartition::new(self.topic.as_str(), 0);
        self.consumer.assign(std::slice::from_ref(&partition)).await?;
        if let Some(last) = self.last {
            self.consumer.seek(&partition, last.saturating_add(1).max(0))?;
        }
        loop {
            let records = self.consumer.poll(POLL_INTERVAL).await?;
            warnings::resolve(READING);
            for record in records {
                self.last = Some(record.offset);
                if record.key_str() != Some(self.key.as_str()) {
                    tracing::info!(
                        connector = self.key,
                        offset = record.offset,
                        "signal skipped: its key is not the connector's topic.prefix"
                    );
                } else if let Some(value) = &record.value
                    && self.out.send(Signal::from_record(value, record.offset)).await.is_err()
                {
                    return Ok(());
                }
            }
        }
    }
}
