//! Helpers shared by the examples: creating topics, writing sample records, and printing results.

use std::error::Error;
use std::fmt::Debug;
use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{
    Admin, Bytes, ClientConfig, Consumer, ConsumerConfig, ErrorCode, Producer, ProducerConfig,
    ProducerRecord,
};
use ottla_streams::serde::SerdeRef;
use ottla_streams::{Data, StreamsConfig};

/// Result of a cluster operation.
pub type ExampleResult<T = ()> = Result<T, Box<dyn Error>>;

/// The cluster to connect to, and the application settings from the command line.
pub struct Cluster {
    /// Broker address.
    address: String,
    settings: Vec<String>,
}

impl Cluster {
    /// Reads the bootstrap server from the first argument, defaulting to `127.0.0.1:9092`. Further
    /// arguments are settings, such as `processing.guarantee=exactly_once_v2`.
    pub fn from_arguments() -> Self {
        let mut arguments = std::env::args().skip(1);
        let address = arguments.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
        Self { address, settings: arguments.collect() }
    }

    /// Returns the configuration for an application. The commit interval is one second, because
    /// results stay in the record caches until the next commit.
    pub fn config(&self, application_id: &str) -> StreamsConfig {
        let defaults = [
            ("application.id", application_id),
            ("bootstrap.servers", &self.address),
            ("commit.interval.ms", "1000"),
        ];
        let settings = self.settings.iter().filter_map(|setting| setting.split_once('='));
        StreamsConfig::new(defaults.into_iter().chain(settings))
    }

    /// Creates any missing topics.
    pub async fn create_topics(&self, names: &[&str]) -> ExampleResult {
        let admin = Admin::new(ottla_client::Cluster::new(ClientConfig::new(&self.address))?);
        let topic = |name: &&str| NewTopic {
            name: (*name).to_owned(),
            partitions: Some(3),
            ..NewTopic::default()
        };
        let topics: Vec<_> = names.iter().map(topic).collect();
        for (_, created) in admin.create_topics(&topics, CreateTopicsOptions::default()).await? {
            match created {
                Err(error) if error.code != ErrorCode::TopicAlreadyExists => {
                    return Err(error.into());
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// True if a topic has no records.
    #[allow(dead_code, reason = "most examples always write their own sample records")]
    pub async fn is_empty(&self, topic: &str) -> ExampleResult<bool> {
        let settings = [("bootstrap.servers", &self.address[..])];
        let mut consumer = Consumer::new(ConsumerConfig::from_pairs(settings)?)?;
        let partitions = consumer.partitions_for(topic).await?;
        let ends = consumer.end_offsets(&partitions).await?;
        Ok(ends.into_iter().all(|(_, end)| end == 0))
    }

    /// Writes records to a topic.
    pub async fn write<K: Data, V: Data>(
        &self,
        topic: &str,
        records: Vec<(K, V)>,
    ) -> ExampleResult {
        let producer = Producer::new(ProducerConfig::new(&self.address))?;
        for (key, value) in records {
            let key = serialize(topic, key)?;
            let value = serialize(topic, value)?;
            let topic = topic.to_owned();
            let record = ProducerRecord { topic, key, value, ..ProducerRecord::default() };
            producer.send(record).await?.await?;
        }
        Ok(producer.close(Duration::from_secs(30)).await?)
    }

    /// Prints the topics' records from the beginning, until Ctrl-C.
    #[allow(dead_code, reason = "an example uses this or `print_with`")]
    pub async fn print<K: Data + Debug, V: Data + Debug>(&self, topics: &[&str]) -> ExampleResult {
        self.print_with::<K, V>(topics, K::serde()).await
    }

    /// Like `print`, with an explicit key serde, which windowed keys require.
    pub async fn print_with<K: Data + Debug, V: Data + Debug>(
        &self,
        topics: &[&str],
        key_serde: SerdeRef,
    ) -> ExampleResult {
        let settings =
            [("bootstrap.servers", &self.address[..]), ("auto.offset.reset", "earliest")];
        let mut consumer = Consumer::new(ConsumerConfig::from_pairs(settings)?)?;
        let mut partitions = Vec::new();
        for topic in topics {
            partitions.extend(consumer.partitions_for(topic).await?);
        }
        consumer.assign(&partitions).await?;
        println!("results, until Ctrl-C:");
        loop {
            tokio::select! {
                record = consumer.recv() => {
                    let record = record?;
                    let key: K = deserialize(&key_serde, &record.topic, record.key)?;
                    let value: V = deserialize(&V::serde(), &record.topic, record.value)?;
                    println!("{}: {key:?} {value:?}", record.topic);
                }
                stopped = tokio::signal::ctrl_c() => return Ok(stopped?),
            }
        }
    }
}

fn serialize<T: Data>(topic: &str, value: T) -> ottla_streams::Result<Option<Bytes>> {
    value.into_value().map(|value| T::serde().serialize(topic, &value)).transpose()
}

fn deserialize<T: Data>(
    serde: &SerdeRef,
    topic: &str,
    bytes: Option<Bytes>,
) -> ottla_streams::Result<T> {
    T::from_value(bytes.map(|bytes| serde.deserialize(topic, &bytes)).transpose()?)
}
