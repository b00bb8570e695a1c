//! The progress topic, in which an application stores what it knows about its source topics.
//!
//! Committed offsets cannot hold this knowledge. The brokers delete them with their topic and expire
//! them after a week without members, and a missing offset looks like a first start. Each
//! application therefore has a compacted topic with one partition:
//!
//! - Before it first joins the group, an instance applies the reset policy to all partitions of each
//!   source topic and stores the offsets with the topic ID. The policy is never applied again.
//! - With each commit that changes them, a task stores the topic ID, offset and times of its input
//!   partitions. Under exactly-once, the records are part of the transaction. Otherwise they are
//!   written after the output has been acknowledged.
//! - A task stores a gap before it commits an offset after the gap.
//! - Before a task starts, it stores the topic IDs of its changelogs. Another ID means that a store
//!   has lost its rows, which is reported as a gap.
//!
//! A committed offset always takes precedence, so tools can still move the application. The
//! topic's name ends like that of a changelog, so the reset tools delete it.

mod entry;
mod first_start;
mod history;

pub use entry::Entry;
pub(crate) use entry::LastCommit;
pub(crate) use history::{History, Start};

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec};
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::consumer::Discontinuity;
use ottla_client::{
    Consumer, Error as ClientError, ErrorCode, Producer, ProducerRecord, TopicPartition,
};
use ottla_streams_core::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::application::Application;
use crate::errors::client_error;
use crate::gaps::{InputGap, RecentGaps};
use crate::state_dir::TopicIds;
use crate::topics::{self, TOPIC_PROPAGATION_TIMEOUT};

/// Small segments let the log cleaner keep the topic short. This is the least that brokers accept.
const SEGMENT_BYTES: &str = "1048576";
const POLL_TIMEOUT: Duration = Duration::from_millis(10);

/// Returns the name of an application's progress topic.
pub fn topic_name(application_id: &str) -> String {
    format!("{application_id}-ottla-progress-changelog")
}

/// An instance's knowledge of the progress topic.
pub(crate) struct ProgressTopic {
    pub partition: TopicPartition,
    /// False until the topic is prepared, and if the cluster does not let the application use it.
    is_usable: AtomicBool,
    /// Becomes true when the first attempt to store the start offsets has an outcome.
    pub is_prepared: watch::Sender<bool>,
    /// Held while a thread adds entries that depend on the topic's contents.
    updating: tokio::sync::Mutex<()>,
    pub gaps: Mutex<RecentGaps>,
    /// The changelog IDs that the topic is known to contain.
    changelogs: Mutex<TopicIds>,
}

impl ProgressTopic {
    pub fn new(application_id: &str) -> Self {
        Self {
            partition: TopicPartition::new(topic_name(application_id), 0),
            is_usable: AtomicBool::new(false),
            is_prepared: watch::Sender::new(false),
            updating: tokio::sync::Mutex::default(),
            gaps: Mutex::default(),
            changelogs: Mutex::default(),
        }
    }

    /// Returns the topic's name, or `None` if the application cannot use the topic.
    pub fn usable_topic(&self) -> Option<&Arc<str>> {
        self.is_usable.load(Ordering::Relaxed).then_some(&self.partition.topic)
    }
}

/// Creates the topic if it is missing, and stores the start offsets of new source topics. An
/// application that lacks the permissions continues without the topic.
pub(crate) async fn prepare(application: &Application) -> Result<()> {
    let progress = &application.progress;
    let prepared = async {
        let _updating = progress.updating.lock().await;
        create(application).await?;
        first_start::register(application).await
    };
    match prepared.await {
        Ok(()) => progress.is_usable.store(true, Ordering::Relaxed),
        Err(error) if error.kind() == ErrorKind::Streams => {
            progress.is_usable.store(false, Ordering::Relaxed);
            tracing::warn!(
                topic = %progress.partition.topic, ?error,
                "cannot use the progress topic, so auto.offset.reset applies to source partitions \
                 that are created while the application is stopped; allow the application to \
                 create, read and write the topic"
            );
        }
        Err(error) => return Err(error),
    }
    progress.is_prepared.send_replace(true);
    Ok(())
}

/// Returns the committed contents of the topic, which are empty if the topic cannot be used.
pub(crate) async fn history(application: &Application) -> Result<History> {
    if application.progress.usable_topic().is_none() {
        return Ok(History::default());
    }
    // A pattern may match a new topic.
    prepare(application).await?;
    read(application, IsolationLevel::ReadCommitted).await
}

/// Adds the gaps that other instances have stored to those that this instance knows.
pub(crate) async fn load_gaps(application: &Application) -> Result<()> {
    if application.progress.usable_topic().is_some() {
        read(application, IsolationLevel::ReadUncommitted).await?;
    }
    Ok(())
}

/// Remembers gaps and stores them in the topic.
pub(crate) async fn store_gaps(application: &Application, gaps: &[InputGap]) -> Result<()> {
    let progress = &application.progress;
    // An entry replaces all gaps of its partition, including those that a previous owner found.
    load_gaps(application).await?;
    let entries: Vec<_> = {
        let mut known = progress.gaps.lock();
        gaps.iter().for_each(|gap| known.add(gap.clone()));
        let entry = |gap: &InputGap| {
            let partition = gap.cause.partition();
            let own = known.all().iter().rev().filter(|gap| gap.cause.partition() == partition);
            Entry::Gaps(partition.clone(), own.cloned().collect())
        };
        gaps.iter().map(entry).collect()
    };
    if progress.usable_topic().is_some() { write(application, &entries).await } else { Ok(()) }
}

/// Stores the IDs of changelog topics, and reports a gap for each one that has replaced another.
pub(crate) async fn check_changelogs(application: &Application, current: TopicIds) -> Result<()> {
    let progress = &application.progress;
    let is_stored = |(topic, id)| progress.changelogs.lock().get(topic) == Some(id);
    if progress.usable_topic().is_none() || current.iter().all(is_stored) {
        return Ok(());
    }
    let _updating = progress.updating.lock().await;
    let stored = read(application, IsolationLevel::ReadUncommitted).await?.changelogs;
    let mut entries = Vec::new();
    for (topic, &new_id) in current.iter().filter(|(topic, id)| stored.get(*topic) != Some(id)) {
        if let Some(&old_id) = stored.get(topic) {
            let partition = TopicPartition::new(Arc::clone(topic), 0);
            let cause = Discontinuity::Recreated { partition, old_id, new_id };
            tracing::error!("{cause}, so its state store has lost its rows");
            let gap = InputGap { time_ms: application.admin.cluster().now_ms(), cause };
            application.listeners.gap(&gap);
            store_gaps(application, &[gap]).await?;
        }
        entries.push(Entry::Changelog(Arc::clone(topic), new_id));
    }
    if !entries.is_empty() {
        write(application, &entries).await?;
    }
    progress.changelogs.lock().extend(current);
    Ok(())
}

async fn create(application: &Application) -> Result<()> {
    let settings = &application.settings;
    let cluster = application.admin.cluster();
    let names = [&*application.progress.partition.topic];
    let image = cluster.refresh(Topics::Named { names: &names, create: false }).await;
    let image = image.map_err(|error| client_error(&error))?;
    if let Some(refusal) = image.refusal(names.into_iter()) {
        return Err(client_error(&refusal.into()));
    }
    if image.topic(names[0]).is_some() {
        return Ok(());
    }
    let mut configs = settings.topic_configs.clone();
    configs.entry("segment.bytes".to_owned()).or_insert_with(|| SEGMENT_BYTES.to_owned());
    configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
    let mut topic = NewTopic {
        name: names[0].to_owned(),
        partitions: Some(1),
        replication_factor: settings.replication_factor,
        configs,
        ..NewTopic::default()
    };
    if topic.replication_factor.is_none() {
        topic.replication_factor = raised_replication_factor(application, &topic).await?;
    }
    topics::create(&application.admin, vec![topic], settings).await?;
    let known = cluster.metadata_once_known(&names, TOPIC_PROPAGATION_TIMEOUT).await;
    known.map(drop).map_err(|error| client_error(&error))
}

/// Returns the highest replication factor of the source topics, as far as there are brokers for it,
/// or `None` if the brokers' default is at least as high. Every commit writes to the progress topic,
/// so it must be as available as the input.
async fn raised_replication_factor(
    application: &Application,
    topic: &NewTopic,
) -> Result<Option<i16>> {
    let (image, sources) = first_start::source_topics(application).await?;
    let wanted = highest_replication_factor(&image, &sources);
    let Ok(wanted @ 2..) = i16::try_from(wanted) else { return Ok(None) };
    let options = CreateTopicsOptions { validate_only: true };
    let validated = application.admin.create_topics(std::slice::from_ref(topic), options).await;
    let validated = validated.map_err(|error| client_error(&error))?.pop();
    match validated.map(|(_, outcome)| outcome) {
        Some(Ok(default)) => Ok((default.replication_factor < wanted).then_some(wanted)),
        Some(Err(error)) if error.code == ErrorCode::PolicyViolation => Ok(Some(wanted)),
        Some(Err(error)) if error.code.is_retriable() => Err(client_error(&error.into())),
        // The creation reports any other error.
        _ => Ok(None),
    }
}

/// Returns the highest replication factor of the topics, limited to the number of running brokers.
fn highest_replication_factor(image: &MetadataImage, topics: &[Arc<str>]) -> usize {
    // A partition has additional replicas while it is reassigned.
    let factors = topics.iter().filter_map(|name| {
        image.topic(name)?.partitions.iter().map(|partition| partition.replicas.len()).min()
    });
    factors.max().unwrap_or(1).min(image.nodes.len())
}

/// Reads the whole topic and remembers its gaps. With `read_committed`, this waits for transactions
/// that are open.
async fn read(application: &Application, isolation: IsolationLevel) -> Result<History> {
    let partition = &application.progress.partition;
    let query = [(partition.clone(), OffsetSpec::Latest)];
    let found = topics::offsets(&application.admin, &query).await;
    let end = found.map_err(|error| inaccessible(application, &error))?.pop();
    let end = end.map_or(0, |(_, end)| end);
    let mut history = History::default();
    if end == 0 {
        return Ok(history);
    }
    let mut config = application.settings.restore_consumer.clone();
    config.client.client_id = format!("{}-progress-consumer", application.client_id);
    config.isolation = isolation;
    config.fetch_wait_max = POLL_TIMEOUT;
    let mut consumer = Consumer::new(config).map_err(|error| client_error(&error))?;
    let reading = async {
        consumer.assign(std::slice::from_ref(partition)).await?;
        while consumer.position(partition).await? < end {
            for record in consumer.poll(POLL_TIMEOUT).await? {
                let entry = record.key.zip(record.value);
                if let Some(entry) = entry.and_then(|(key, value)| Entry::decode(&key, &value)) {
                    history.apply(entry);
                }
            }
        }
        consumer.close(application.settings.admin.api_timeout).await
    };
    within_api_timeout(application, reading).await?;
    application.progress.changelogs.lock().clone_from(&history.changelogs);
    let mut known = application.progress.gaps.lock();
    history.gaps.all().iter().rev().for_each(|gap| known.add(gap.clone()));
    Ok(history)
}

/// Writes entries outside any transaction, and waits until they are acknowledged.
async fn write(application: &Application, entries: &[Entry]) -> Result<()> {
    let mut config = application.settings.producer.clone();
    config.client.client_id = format!("{}-progress-producer", application.client_id);
    config.create_topics = false;
    let writing = async {
        let producer = Producer::new(config)?;
        let mut deliveries = Vec::new();
        for (key, value) in entries.iter().map(Entry::encode) {
            let record = ProducerRecord::new(&*application.progress.partition.topic, value);
            deliveries.push(producer.send(record.with_key(key).with_partition(0)).await?);
        }
        producer.flush().await;
        for delivery in deliveries {
            delivery.await?;
        }
        producer.close(application.settings.admin.api_timeout).await
    };
    within_api_timeout(application, writing).await
}

async fn within_api_timeout(
    application: &Application,
    access: impl Future<Output = std::result::Result<(), ClientError>>,
) -> Result<()> {
    let limit = application.settings.admin.api_timeout;
    let error = match tokio::time::timeout(limit, access).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => client_error(&error),
        Err(_) => {
            Error::new(ErrorKind::Timeout, format!("timed out after {} ms", limit.as_millis()))
        }
    };
    Err(inaccessible(application, &error))
}

/// Adds the topic's name to an error.
fn inaccessible(application: &Application, error: &Error) -> Error {
    let topic = &application.progress.partition.topic;
    let message = format!("The progress topic {topic} is not accessible: {}", error.message());
    Error::new(error.kind(), message)
}

#[cfg(test)]
mod tests {
    use ottla_client::Uuid;
    use ottla_client::cluster::{PartitionMetadata, TopicMetadata};

    use super::*;

    #[test]
    fn replication_follows_the_sources_as_far_as_there_are_brokers() {
        let mut image = MetadataImage::default();
        for (name, counts) in [("single", [1, 1]), ("moving", [4, 3])] {
            let partitions = (0..).zip(counts).map(|(partition, count)| PartitionMetadata {
                partition,
                error: None,
                leader: Some(0),
                leader_epoch: 0,
                replicas: (0..count).collect(),
                in_sync: Vec::new(),
                offline: Vec::new(),
            });
            let topic = TopicMetadata {
                name: name.into(),
                topic_id: Uuid::ZERO,
                is_internal: false,
                partitions: partitions.collect(),
            };
            image.topics.insert(name.into(), topic);
        }
        let sources = ["single".into(), "moving".into()];
        for (brokers, factor) in [(4, 3), (2, 2)] {
            image.nodes = (0..brokers).map(|id| (id, image.node(id))).collect();
            assert_eq!(highest_replication_factor(&image, &sources), factor);
            assert_eq!(highest_replication_factor(&image, &sources[..1]), 1);
        }
    }
}
