//! Verifies and writes to a service's state topic.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_core::future::BoxFuture;
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, DescribeConfigsOptions, IsolationLevel,
    OffsetSpec,
};
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ApiError, ClientConfig, Consumer, ConsumerConfig, Error, ErrorCode, Producer,
    ProducerRecord, TopicPartition, Uuid,
};

/// How long to wait for a new topic to appear in the brokers' metadata. The value is the same as in
/// Kafka.
const CREATION_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an unknown topic is retried before it is considered deleted.
const MISSING_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for verifying the topic ID. After that, the producer's own timeouts determine how long a
/// write waits for brokers.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);
/// If a write takes at least this long, the topic ID is verified again afterward.
const REVERIFY_AFTER: Duration = Duration::from_secs(1);

/// Maximum number of records per poll. Larger batches would only use more memory while a large
/// topic is loaded.
const RECORDS_MAX: usize = 100;
/// Maximum fetch size per partition.
const BYTES_MAX: i32 = 262_144;

/// The next offset to read in each partition.
pub type Positions = BTreeMap<i32, i64>;

/// Returns the values of the topic settings named in `keys`.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn configs<'a>(
    admin: &'a Admin,
    topic: &'a str,
    keys: &'a [&'a str],
) -> BoxFuture<'a, Result<BTreeMap<String, String>, Error>> {
    Box::pin(async move {
        let entries = describe_configs(admin, topic, keys).await?.into_iter();
        Ok(entries.filter_map(|entry| Some((entry.name, entry.value?))).collect())
    })
}

pub(crate) async fn describe_configs(
    admin: &Admin,
    topic: &str,
    keys: &[&str],
) -> Result<Vec<ConfigEntry>, Error> {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    let options = DescribeConfigsOptions {
        keys: Some(keys.iter().map(|key| (*key).to_owned()).collect()),
        ..DescribeConfigsOptions::default()
    };
    let mut retry = admin.cluster().retry("DescribeConfigs");
    loop {
        let resource = std::slice::from_ref(&resource);
        match admin.describe_configs(resource, &options).await?.into_iter().next() {
            // Another instance may have just created the topic, and this broker may not know about
            // it yet.
            Some((_, Err(error))) => retry.again(error.into()).await?,
            described => {
                return Ok(described.and_then(|(_, entries)| entries.ok()).unwrap_or_default());
            }
        }
    }
}

/// Returns true if the error means that a state topic was deleted. Only restarting the service
/// resolves it.
#[must_use]
pub fn is_deleted(error: &Error) -> bool {
    error.code() == Some(ErrorCode::InconsistentTopicId)
}

/// An existing state topic.
#[derive(Clone)]
pub struct StateTopic {
    pub name: String,
    pub partitions: Vec<TopicPartition>,
    /// Zero if the brokers are too old to support topic IDs.
    id: Uuid,
    admin: Admin,
    client: ClientConfig,
    isolation: IsolationLevel,
}

impl StateTopic {
    /// Looks up a topic's ID and partitions. `client` and `isolation` configure its consumers.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or the topic does not exist.
    pub fn find<'a>(
        admin: &'a Admin,
        name: &'a str,
        client: ClientConfig,
        isolation: IsolationLevel,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let known = admin.cluster().metadata_once_known(&[name], CREATION_TIMEOUT).await?;
            if let Some(error) = known.refusal([name].into_iter()) {
                return Err(error.into());
            }
            let partitions = known.partitions_of(name);
            if partitions.is_empty() {
                return Err(ErrorCode::UnknownTopicOrPartition.into());
            }
            let id = known.topic_id(name);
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

    /// Checks the topic ID in a client's cached metadata, without sending a request.
    ///
    /// # Errors
    /// Fails if the metadata has a different topic with this name.
    pub fn check_id(&self, image: &MetadataImage) -> Result<(), Error> {
        self.check(image.topic_id(&self.name))
    }

    /// Checks that a [reader](Self::reader)'s positions, and so its latest records, are in this
    /// topic, and that its metadata has no other.
    ///
    /// # Errors
    /// Fails if the reader has found a different topic with this name.
    pub fn check_reader(&self, reader: &Consumer) -> Result<(), Error> {
        let mut ids = self.partitions.iter().filter_map(|partition| reader.topic_id(partition));
        ids.try_for_each(|id| self.check(id))?;
        self.check_id(&reader.cluster().metadata())
    }

    fn check(&self, id: Uuid) -> Result<(), Error> {
        if id == self.id || id.is_zero() || self.id.is_zero() {
            return Ok(());
        }
        Err(self.deleted_error("was deleted and created again"))
    }

    /// Checks with the brokers that the topic still exists. The check passes if they do not respond
    /// in time.
    async fn verify(&self) -> Result<(), Error> {
        let cluster = self.admin.cluster();
        let names = [self.name.as_str()];
        let lookup = async {
            let image = cluster.refresh(Topics::Named { names: &names, create: false }).await?;
            if image.topic(&self.name).is_some() {
                return Ok(image);
            }
            cluster.metadata_once_known(&names, MISSING_TIMEOUT).await
        };
        let Ok(Ok(image)) = tokio::time::timeout(VERIFY_TIMEOUT, lookup).await else {
            return Ok(());
        };
        if image.refused.get(self.name.as_str()) == Some(&ErrorCode::UnknownTopicOrPartition) {
            return Err(self.deleted_error("was deleted"));
        }
        self.check_id(&image)
    }

    fn deleted_error(&self, event: &str) -> Error {
        let message = format!(
            "topic {} {event}, so the state that it held exists only in memory; hint: save that state, then restart \
             the service",
            self.name
        );
        ApiError { code: ErrorCode::InconsistentTopicId, message: Some(message) }.into()
    }

    /// Creates a consumer that reads the topic from the beginning.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub fn reader(&self) -> BoxFuture<'_, Result<Consumer, Error>> {
        self.reader_with(OffsetReset::Earliest)
    }

    /// Like [`Self::reader`], with a policy for positions that the log no longer has.
    pub(crate) fn reader_with(
        &self,
        offset_reset: OffsetReset,
    ) -> BoxFuture<'_, Result<Consumer, Error>> {
        Box::pin(async move {
            // Use dedicated connections, or other requests would be blocked by a long-polling
            // fetch.
            let mut consumer = Consumer::new(ConsumerConfig {
                client: self.client.clone(),
                offset_reset,
                isolation: self.isolation,
                poll_records_max: RECORDS_MAX,
                partition_bytes_max: BYTES_MAX,
                create_topics: false,
                ..ConsumerConfig::new("", None)
            })?;
            consumer.cluster().metadata_from_several(&[&self.name]).await?;
            consumer.assign(&self.partitions).await?;
            consumer.seek_to_beginning(&self.partitions)?;
            Ok(consumer)
        })
    }

    /// Fetches the end offsets from the leaders in the cached metadata.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub fn end_offsets_from_cached_leaders(
        &self,
        isolation: IsolationLevel,
    ) -> BoxFuture<'_, Result<Positions, Error>> {
        Box::pin(async move {
            let latest = self.partitions.iter().map(|one| (one.clone(), OffsetSpec::Latest));
            let ends = self.admin.list_offsets(&latest.collect::<Vec<_>>(), isolation).await?;
            ends.into_iter().map(|(one, end)| Ok((one.partition, end?.offset))).collect()
        })
    }

    /// Fetches the end offsets after refreshing the metadata from several brokers. A deposed leader
    /// that is unaware of its successor would report a stale end offset.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or the topic was recreated.
    pub fn end_offsets(
        &self,
        isolation: IsolationLevel,
    ) -> BoxFuture<'_, Result<Positions, Error>> {
        Box::pin(async move {
            let image = self.admin.cluster().metadata_from_several(&[&self.name]).await?;
            self.check_id(&image)?;
            self.end_offsets_from_cached_leaders(isolation).await
        })
    }

    /// Sends records and waits for their acknowledgment. Returns the offset after the last record
    /// in each partition.
    ///
    /// # Errors
    /// Fails if a record cannot be written or the topic was deleted.
    pub fn write<'a>(
        &'a self,
        producer: &'a Producer,
        records: Vec<ProducerRecord>,
    ) -> BoxFuture<'a, Result<Positions, Error>> {
        self.with_verification(self.send(producer, records))
    }

    /// Runs a write, unless the topic was deleted.
    ///
    /// # Errors
    /// Returns an error if the write fails, or if the topic was deleted before or during the write.
    pub fn with_verification<'a, T: Send + 'a>(
        &'a self,
        write: BoxFuture<'a, Result<T, Error>>,
    ) -> BoxFuture<'a, Result<T, Error>> {
        Box::pin(async move {
            let started_at = Instant::now();
            self.verify().await?;
            let written = write.await?;
            if started_at.elapsed() >= REVERIFY_AFTER {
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
                        // The response to a duplicate batch has no offset.
                        -1 => {
                            let ends = self.end_offsets(IsolationLevel::ReadUncommitted).await?;
                            ends.get(&partition).copied().unwrap_or_default()
                        }
                        offset => offset + 1,
                    };
                    written.insert(partition, position);
                }
                Ok(written)
            });
            // Without a flush, the records would wait for their transaction to end or for the batch
            // to fill. Do not wait for the flush to finish, because it also covers other callers'
            // records, whose brokers may be unavailable.
            tokio::select! {
                biased;
                written = &mut written => written,
                () = producer.flush() => written.await,
            }
        })
    }
}
