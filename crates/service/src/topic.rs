//! The topic of a service's state.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_core::future::BoxFuture;
use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, CreateTopicsOptions, DescribeClusterOptions,
    DescribeConfigsOptions, IsolationLevel, NewTopic, OffsetSpec,
};
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ApiError, ClientConfig, Consumer, ConsumerConfig, Error, ErrorCode, Producer,
    ProducerRecord, TopicPartition, Uuid,
};

/// Time for the brokers to hear of a topic that was just created; as in Kafka.
const CREATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for which brokers are asked again for a topic that they do not know, before it counts as deleted.
const MISSING_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the topic's id. After that, the producer's own timeouts decide how long a write waits for brokers.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);
/// Duration of a write after which the topic's id is verified again.
const VERIFIED_FOR: Duration = Duration::from_secs(1);

/// Records that are applied at once. More of them would only take memory while a long topic is read.
const RECORDS_MAX: usize = 100;
/// Size of a response with them.
const BYTES_MAX: i32 = 262_144;

/// Next offset to read of each partition.
pub type Positions = BTreeMap<i32, i64>;

/// Creates a topic. Returns false if it is there already.
///
/// # Errors
/// The cluster can't be reached or refuses the topic.
pub fn create(admin: &Admin, topic: NewTopic) -> BoxFuture<'_, Result<bool, Error>> {
    Box::pin(async move {
        let created = admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
        match created.into_iter().next() {
            Some((_, Err(refusal))) if refusal.code == ErrorCode::TopicAlreadyExists => Ok(false),
            Some((_, Err(refusal))) => Err(refusal.into()),
            _ => Ok(true),
        }
    })
}

/// Number of replicas that a topic can have: fewer than wanted where there are fewer brokers.
///
/// # Errors
/// The cluster can't be reached.
pub fn replicas(admin: &Admin, wanted: i16) -> BoxFuture<'_, Result<i16, Error>> {
    Box::pin(async move {
        let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
        Ok(wanted.min(i16::try_from(cluster.nodes.len()).unwrap_or(i16::MAX).max(1)))
    })
}

/// Values of a topic's configuration.
///
/// # Errors
/// The cluster can't be reached, or refuses to tell them.
pub fn configs<'a>(
    admin: &'a Admin,
    topic: &'a str,
    keys: &'a [&'a str],
) -> BoxFuture<'a, Result<BTreeMap<String, String>, Error>> {
    Box::pin(async move {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
        let options = DescribeConfigsOptions {
            keys: Some(keys.iter().map(|key| (*key).to_owned()).collect()),
            ..DescribeConfigsOptions::default()
        };
        let mut retry = admin.cluster().retry("DescribeConfigs");
        loop {
            let resource = std::slice::from_ref(&resource);
            match admin.describe_configs(resource, &options).await?.into_iter().next() {
                // Another instance may just have created the topic, and the broker not heard of it yet.
                Some((_, Err(refusal))) => retry.again(refusal.into()).await?,
                described => {
                    let entries = described.and_then(|(_, entries)| entries.ok()).into_iter();
                    let values = entries.flatten().map(|entry| Some((entry.name, entry.value?)));
                    return Ok(values.flatten().collect());
                }
            }
        }
    })
}

/// Returns true for the error of a state topic that was deleted. Only a restart of the service resolves it.
#[must_use]
pub fn is_deleted(error: &Error) -> bool {
    error.code() == Some(ErrorCode::InconsistentTopicId)
}

/// A topic that is there.
#[derive(Clone)]
pub struct StateTopic {
    pub name: String,
    pub partitions: Vec<TopicPartition>,
    /// Zero if the brokers are too old to have topic ids.
    id: Uuid,
    admin: Admin,
    client: ClientConfig,
    isolation: IsolationLevel,
}

impl StateTopic {
    /// Asks for the partitions of a topic. `client` has the settings of its readers, which see records by `isolation`.
    ///
    /// # Errors
    /// The cluster can't be reached, or no broker knows the topic.
    pub fn find<'a>(
        admin: &'a Admin,
        name: &'a str,
        client: ClientConfig,
        isolation: IsolationLevel,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let known = admin.cluster().metadata_once_known(&[name], CREATION_TIMEOUT).await?;
            if let Some(refusal) = known.refusal([name].into_iter()) {
                return Err(refusal.into());
            }
            let partitions = known.partitions_of(name);
            if partitions.is_empty() {
                return Err(ErrorCode::UnknownTopicOrPartition.into());
            }
            let id = known.topic(name).map(|topic| topic.topic_id).unwrap_or_default();
            Ok(Self {
                name: name.to_owned(),
                partitions,
                id,
                admin: admin.clone(),
                client,
                isolation,
            })
        })
    }

    /// Checks the topic's id in a client's metadata, without a request.
    ///
    /// # Errors
    /// The metadata has another topic of this name.
    pub fn check_id(&self, image: &MetadataImage) -> Result<(), Error> {
        let id = image.topic(&self.name).map(|topic| topic.topic_id).unwrap_or_default();
        if id == self.id || id.is_zero() || self.id.is_zero() {
            return Ok(());
        }
        Err(self.deleted("was deleted and created again"))
    }

    /// Checks with the brokers that the topic still exists. Brokers that do not answer in time are no error.
    async fn verify(&self) -> Result<(), Error> {
        let cluster = self.admin.cluster();
        let names = [self.name.as_str()];
        let asking = async {
            let image = cluster.refresh(Topics::Named { names: &names, create: false }).await?;
            if image.topic(&self.name).is_some() {
                return Ok(image);
            }
            cluster.metadata_once_known(&names, MISSING_TIMEOUT).await
        };
        let Ok(Ok(image)) = tokio::time::timeout(VERIFY_TIMEOUT, asking).await else {
            return Ok(());
        };
        if image.refused.get(self.name.as_str()) == Some(&ErrorCode::UnknownTopicOrPartition) {
            return Err(self.deleted("was deleted"));
        }
        self.check_id(&image)
    }

    fn deleted(&self, event: &str) -> Error {
        let message = format!(
            "topic {} {event}, so the state that it held exists only in memory; hint: save that state, then restart \
             the service",
            self.name
        );
        ApiError { code: ErrorCode::InconsistentTopicId, message: Some(message) }.into()
    }

    /// A consumer that reads the topic from its beginning.
    ///
    /// # Errors
    /// The cluster can't be reached.
    pub fn reader(&self) -> BoxFuture<'_, Result<Consumer, Error>> {
        Box::pin(async move {
            // With connections of its own: others would wait behind the broker's answer, which comes with the next record.
            let mut consumer = Consumer::new(ConsumerConfig {
                client: self.client.clone(),
                offset_reset: OffsetReset::Earliest,
                isolation: self.isolation,
                poll_records_max: RECORDS_MAX,
                partition_bytes_max: BYTES_MAX,
                create_topics: false,
                ..ConsumerConfig::new("", None)
            })?;
            consumer.cluster().metadata_from_several(&[&self.name]).await?;
            consumer.assign(&self.partitions).await?;
            Ok(consumer)
        })
    }

    /// Positions behind the last records, as the brokers tell that lead by what is known.
    ///
    /// # Errors
    /// The cluster can't be reached.
    pub fn known_ends(&self, isolation: IsolationLevel) -> BoxFuture<'_, Result<Positions, Error>> {
        Box::pin(async move {
            let latest = self.partitions.iter().map(|one| (one.clone(), OffsetSpec::Latest));
            let ends = self.admin.list_offsets(&latest.collect::<Vec<_>>(), isolation).await?;
            ends.into_iter().map(|(one, end)| Ok((one.partition, end?.offset))).collect()
        })
    }

    /// Positions behind the last records. Several brokers are asked who leads: a leader that was replaced and has not heard
    /// of it would name an end that is none any more.
    ///
    /// # Errors
    /// The cluster can't be reached, or the topic was created again.
    pub fn ends(&self, isolation: IsolationLevel) -> BoxFuture<'_, Result<Positions, Error>> {
        Box::pin(async move {
            let image = self.admin.cluster().metadata_from_several(&[&self.name]).await?;
            self.check_id(&image)?;
            self.known_ends(isolation).await
        })
    }

    /// Sends records and waits until the brokers have them. Returns the positions behind them.
    ///
    /// # Errors
    /// One of them could not be written, or the topic was deleted.
    pub fn write<'a>(
        &'a self,
        producer: &'a Producer,
        records: Vec<ProducerRecord>,
    ) -> BoxFuture<'a, Result<Positions, Error>> {
        self.verified(self.send(producer, records))
    }

    /// Runs a write, unless the topic was deleted.
    ///
    /// # Errors
    /// The write has failed, or the topic was deleted before or during it.
    pub fn verified<'a, T: Send + 'a>(
        &'a self,
        write: BoxFuture<'a, Result<T, Error>>,
    ) -> BoxFuture<'a, Result<T, Error>> {
        Box::pin(async move {
            let begun = Instant::now();
            self.verify().await?;
            let written = write.await?;
            if begun.elapsed() >= VERIFIED_FOR {
                self.verify().await?;
            }
            Ok(written)
        })
    }

    fn send<'a>(
        &'a self,
        producer: &'a Producer,
        records: Vec<ProducerRecord>,
    ) -> BoxFuture<'a, Result<Positions, Error>> {
        Box::pin(async move {
            let mut deliveries = Vec::with_capacity(records.len());
            for record in records {
                deliveries.push(producer.send(record).await?);
            }
            let mut written = pin!(async {
                let mut written = Positions::new();
                for delivery in deliveries {
                    let metadata = delivery.await?;
                    let partition = metadata.partition.partition;
                    let position = match metadata.offset {
                        // The response to a repeated batch has no offset.
                        -1 => {
                            let ends = self.ends(IsolationLevel::ReadUncommitted).await?;
                            ends.get(&partition).copied().unwrap_or_default()
                        }
                        offset => offset + 1,
                    };
                    written.insert(partition, position);
                }
                Ok(written)
            });
            // Without a flush the records would wait for the end of their transaction, and elsewhere for others to join
            // them. It also waits for what other callers have sent, to brokers that may be absent.
            tokio::select! {
                biased;
                written = &mut written => written,
                () = producer.flush() => written.await,
            }
        })
    }
}
