//! Creates the application's repartition and changelog topics. All other topics must already exist.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{Admin, CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec};
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_streams_core::assignor::GroupedTasks;
use ottla_streams_core::topology::{InternalTopic, PartitionCounts, TaskPlan};
use ottla_streams_core::{Error, ErrorKind, Result};

use crate::application::Application;
use crate::errors::{client_error, streams_error};
use crate::settings::Settings;

/// Time allowed for a new topic's metadata to reach all brokers.
pub(crate) const TOPIC_PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for a missing output topic.
const SINK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The topic setting that keeps the windows of old events, whose timestamps would expire at once.
const RETENTION_FROM_APPEND: &str = "ottla.retention.from.append";

/// Creates any missing internal topics and returns all tasks.
pub(crate) async fn prepare(
    application: &Application,
    known: PartitionCounts,
) -> Result<GroupedTasks> {
    let Application { admin, settings, .. } = application;
    let subtopologies = application.topology.topics(&application.config)?;
    let (plan, existing) = plan(application, known).await?;
    let missing = plan.internal_topics.iter().filter(|topic| !existing.contains_key(&topic.name));
    let is_repartition = |topic: &&InternalTopic| {
        subtopologies.iter().any(|subtopology| subtopology.repartitions.contains_key(&topic.name))
    };
    let missing = missing.map(|topic| new_topic(topic, is_repartition(&topic), settings));
    create(admin, missing.collect(), settings).await?;
    Ok(GroupedTasks::of_plan(&plan))
}

/// Returns the tasks and internal topics, and the topics that exist. Fails if the partition counts
/// do not fit each other. The `known` counts take precedence over those of the admin client.
pub(crate) async fn plan(
    application: &Application,
    known: PartitionCounts,
) -> Result<(TaskPlan, PartitionCounts)> {
    let subtopologies = application.topology.topics(&application.config)?;
    let image = application.admin.cluster().metadata_of_all().await;
    let image = image.map_err(|error| client_error(&error))?;
    let mut existing = partition_counts(&image);
    existing.extend(known);
    // A source pattern must not match the progress topic.
    existing.remove(&application.progress.partition.topic);
    let plan = TaskPlan::new(&subtopologies, &existing).map_err(|error| match error.kind() {
        ErrorKind::Topology => with_repair(&error, application),
        _ => error,
    })?;
    for topic in &plan.internal_topics {
        if let Some(actual) = existing.get(&topic.name) {
            check_partitions(topic, *actual).map_err(|error| with_repair(&error, application))?;
        }
    }
    Ok((plan, existing))
}

/// Adds the command that repairs the application to an error about partition counts. The SQL server
/// replaces everything from "To repair it" with its own statements.
pub(crate) fn with_repair(error: &Error, application: &Application) -> Error {
    let topics = application.input_topics().unwrap_or_default();
    let topics: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
    let message = format!(
        "{}. State and joins depend on the partition counts of the source topics, and joined topics \
         must have equal counts. To repair it, stop all instances and run: ottla \
         streams-application-reset --bootstrap-server {} --application-id {} --input-topics {}",
        error.message().trim_end_matches('.'),
        application.config.get("bootstrap.servers").unwrap_or_default(),
        application.settings.application_id,
        if topics.is_empty() { "TOPICS".to_owned() } else { topics.join(",") },
    );
    Error::new(error.kind(), message)
}

pub(crate) fn partition_counts(image: &MetadataImage) -> PartitionCounts {
    let count = |partitions: usize| i32::try_from(partitions).unwrap_or(i32::MAX);
    let topics = image.topics.values();
    topics.map(|topic| (Arc::clone(&topic.name), count(topic.partitions.len()))).collect()
}

fn check_partitions(topic: &InternalTopic, actual: i32) -> Result<()> {
    if topic.partitions == actual {
        return Ok(());
    }
    Err(streams_error(format!(
        "Existing internal topic {} has invalid partitions: expected: {}; actual: {actual}.",
        topic.name, topic.partitions
    )))
}

/// Creates topics, tolerating concurrent creation by another instance. A topic that is still being
/// deleted is retried for half of `max.poll.interval.ms`, as in Kafka Streams.
pub(crate) async fn create(
    admin: &Admin,
    mut pending: Vec<NewTopic>,
    settings: &Settings,
) -> Result<()> {
    let limit = settings.consumer.poll_interval_max / 2;
    let deadline = tokio::time::Instant::now() + limit;
    while !pending.is_empty() {
        let created = admin.create_topics(&pending, CreateTopicsOptions::default()).await;
        let mut retries = Vec::new();
        for (mut topic, (name, outcome)) in
            pending.into_iter().zip(created.map_err(|error| client_error(&error))?)
        {
            match outcome {
                Ok(_) => {
                    tracing::info!(topic = %name, partitions = topic.partitions, "internal topic created")
                }
                Err(error) if error.code == ErrorCode::TopicAlreadyExists => {
                    if !exists(admin, &name).await? {
                        retries.push(topic);
                    }
                }
                Err(error) if error.code.is_retriable() => retries.push(topic),
                // Only Ottla's brokers know the setting. One that the user has set is not dropped.
                Err(error)
                    if matches!(
                        error.code,
                        ErrorCode::InvalidConfig | ErrorCode::PolicyViolation
                    ) && topic.configs.contains_key(RETENTION_FROM_APPEND)
                        && !settings.topic_configs.contains_key(RETENTION_FROM_APPEND) =>
                {
                    topic.configs.remove(RETENTION_FROM_APPEND);
                    retries.push(topic);
                }
                Err(error) => {
                    return Err(streams_error(format!("Could not create topic {name}."))
                        .caused_by(streams_error(error.to_string())));
                }
            }
        }
        pending = retries;
        if !pending.is_empty() && tokio::time::Instant::now() >= deadline {
            let message = format!(
                "Could not create topics within {} milliseconds. This can happen if the Kafka cluster is temporarily \
                 not available.",
                limit.as_millis()
            );
            return Err(Error::new(ErrorKind::Timeout, message));
        }
        if !pending.is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(())
}

/// Waits until the output topics exist, and reports a missing one as the retriable error.
pub(crate) async fn wait_for_sinks(application: &Application, sinks: &[Arc<str>]) -> Result<()> {
    let create = application.settings.producer.create_topics;
    for topic in sinks {
        tracing::warn!(%topic, "an output topic is missing; waiting until it is created");
        let names = [&**topic];
        loop {
            let image =
                application.admin.cluster().refresh(Topics::Named { names: &names, create }).await;
            if image.map_err(|error| client_error(&error))?.topic(topic).is_some() {
                break;
            }
            let message =
                format!("The output topic {topic} does not exist. Create it to continue.");
            application.set_retriable_error(Some(&Error::new(ErrorKind::Timeout, message)));
            tokio::time::sleep(SINK_CHECK_INTERVAL).await;
        }
    }
    Ok(())
}

/// Lists offsets with `read_uncommitted`, so the latest offset includes open transactions.
pub(crate) async fn offsets(
    admin: &Admin,
    queries: &[(TopicPartition, OffsetSpec)],
) -> Result<Vec<(TopicPartition, i64)>> {
    if queries.is_empty() {
        return Ok(Vec::new());
    }
    let found = admin
        .list_offsets(queries, IsolationLevel::ReadUncommitted)
        .await
        .map_err(|error| client_error(&error))?
        .into_iter();
    found
        .map(|(key, found)| Ok((key, found.map_err(|error| client_error(&error.into()))?.offset)))
        .collect()
}

async fn exists(admin: &Admin, topic: &str) -> Result<bool> {
    let image = admin.cluster().metadata_of_all().await.map_err(|error| client_error(&error))?;
    Ok(image.topic(topic).is_some())
}

/// Builds the creation request for a topic. `topic.` settings override a repartition topic's
/// defaults. A changelog's configuration already includes them.
fn new_topic(topic: &InternalTopic, is_repartition: bool, settings: &Settings) -> NewTopic {
    let mut configs = topic.configs.clone();
    if is_repartition {
        configs.extend(settings.topic_configs.clone());
    } else if configs.get("cleanup.policy").is_some_and(|policy| policy.contains("delete")) {
        configs.entry(RETENTION_FROM_APPEND.to_owned()).or_insert_with(|| "true".to_owned());
    }
    NewTopic {
        name: topic.name.to_string(),
        partitions: Some(topic.partitions),
        replication_factor: settings.replication_factor,
        configs,
        ..NewTopic::default()
    }
}
