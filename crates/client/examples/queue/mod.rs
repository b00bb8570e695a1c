//! Shared setup for the queue examples: creates a topic and a share group, and enqueues jobs.

use std::error::Error;
use std::time::Duration;

use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, CreateTopicsOptions,
    NewTopic,
};
use ottla_client::{
    Admin, ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord, ShareConsumer,
    ShareConsumerConfig,
};

/// The result type used by the examples.
pub type ExampleResult<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// How long a poll waits for records.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Timeout for closing a client.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the broker address from the first argument, or the local default.
pub fn address() -> String {
    std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned())
}

/// A topic with one partition, and a share group of the same name.
pub struct Queue {
    pub name: String,
    address: String,
    admin: Admin,
}

impl Queue {
    /// Creates a queue with a unique name that starts with `prefix`, so that an example can be
    /// rerun.
    pub async fn create(address: &str, prefix: &str) -> ExampleResult<Queue> {
        let cluster = Cluster::new(ClientConfig::new(address))?;
        let name = format!("{prefix}-{}", cluster.now_ms());
        let queue = Queue { name, address: address.to_owned(), admin: Admin::new(cluster) };
        queue.create_topic(&queue.name, &[]).await?;
        // By default, a new share group starts at the latest offset and skips existing records.
        queue.configure(&[("share.auto.offset.reset", "earliest")]).await?;
        Ok(queue)
    }

    /// Creates a topic with one partition.
    pub async fn create_topic(&self, name: &str, settings: &[(&str, &str)]) -> ExampleResult {
        let configs = settings.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        let topic =
            NewTopic { name: name.into(), partitions: Some(1), configs, ..Default::default() };
        for (_, created) in
            self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?
        {
            created?;
        }
        Ok(())
    }

    /// Changes the group's settings, as `ottla configs --alter --entity-type groups` does.
    pub async fn configure(&self, settings: &[(&str, &str)]) -> ExampleResult {
        let resource = ConfigResource { kind: ConfigResourceKind::Group, name: self.name.clone() };
        let set = |&(key, value): &(&str, &str)| (key.into(), AlterConfigOp::Set(value.into()));
        let alteration = ConfigAlteration { resource, changes: settings.iter().map(set).collect() };
        for (_, altered) in self.admin.alter_configs(&[alteration], false).await? {
            altered?;
        }
        Ok(())
    }

    /// Produces jobs, given as key-value pairs.
    pub async fn send(&self, jobs: impl IntoIterator<Item = (String, String)>) -> ExampleResult {
        let producer = Producer::new(ProducerConfig::new(&self.address))?;
        for (key, value) in jobs {
            let key = Some(key.into());
            let record = ProducerRecord { key, ..ProducerRecord::new(self.name.as_str(), value) };
            producer.send(record).await?.await?;
        }
        Ok(producer.close(CLOSE_TIMEOUT).await?)
    }

    /// Creates a group member that fetches one job at a time and acknowledges it explicitly.
    pub async fn worker(&self) -> ExampleResult<ShareConsumer> {
        let mut consumer = ShareConsumer::new(ShareConsumerConfig::from_pairs([
            ("bootstrap.servers", self.address.as_str()),
            ("group.id", self.name.as_str()),
            ("share.acknowledgement.mode", "explicit"),
            ("share.acquire.mode", "record_limit"),
            ("max.poll.records", "1"),
        ])?)?;
        consumer.subscribe([&self.name]).await?;
        Ok(consumer)
    }
}
