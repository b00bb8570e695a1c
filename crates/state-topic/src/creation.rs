//! Creates a service's topic, with defaults that protect its records.

use futures_core::future::BoxFuture;
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, ConfigSource,
    CreateTopicsOptions, DescribeClusterOptions, NewTopic,
};
use ottla_client::{Admin, Error, ErrorCode};

use crate::topic::describe_configs;

/// The default replication factor of a service's topic.
pub const REPLICAS: i16 = 3;

const FLUSH_MESSAGES: &str = "flush.messages";

/// How a new topic gets its replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// [`REPLICAS`], or one replica on each broker of a smaller cluster. With automatic replication,
    /// the topic then follows the size of the cluster.
    Default,
    /// The value in the [`NewTopic`].
    Requested,
}

/// Creates a topic. Returns false if it already exists.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn create(
    admin: &Admin,
    mut topic: NewTopic,
    replication: Replication,
) -> BoxFuture<'_, Result<bool, Error>> {
    Box::pin(async move {
        let created = match replication {
            Replication::Default => {
                topic.replication_factor = Some(cap_replication_factor(admin, REPLICAS).await?);
                admin.create_topics_with_default_replication(&[topic]).await?
            }
            Replication::Requested => {
                admin.create_topics(&[topic], CreateTopicsOptions::default()).await?
            }
        };
        match created.into_iter().next() {
            Some((_, Err(error))) if error.code == ErrorCode::TopicAlreadyExists => Ok(false),
            Some((_, Err(error))) => Err(error.into()),
            _ => Ok(true),
        }
    })
}

/// Like [`create`], for a topic whose records must be on disk before they are acknowledged. The
/// topic gets `flush.messages=1`, unless it has its own value or the cluster rejects that setting.
///
/// # Errors
/// Fails if the cluster is unreachable, or rejects the topic without that setting too.
pub fn create_synced(
    admin: &Admin,
    topic: NewTopic,
    replication: Replication,
) -> BoxFuture<'_, Result<bool, Error>> {
    Box::pin(async move {
        let name = topic.name.clone();
        let mut synced = topic.clone();
        synced.configs.entry(FLUSH_MESSAGES.to_owned()).or_insert_with(|| "1".to_owned());
        match create(admin, synced, replication).await {
            Ok(false) => {
                request_sync(admin, &name).await;
                Ok(false)
            }
            Err(error) if is_rejected_setting(&error) => {
                let is_new = create(admin, topic, replication).await?;
                warn_unsynced(&name, &error);
                Ok(is_new)
            }
            created => created,
        }
    })
}

/// Adds `flush.messages=1` to an existing topic that does not override it. A failure is only
/// logged, because the service works without the setting.
pub fn request_sync<'a>(admin: &'a Admin, topic: &'a str) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        if let Err(error) = add_flush_setting(admin, topic).await {
            warn_unsynced(topic, &error);
        }
    })
}

/// Caps a replication factor at the number of brokers, including those that are down.
///
/// # Errors
/// Fails if the cluster is unreachable.
pub fn cap_replication_factor(admin: &Admin, requested: i16) -> BoxFuture<'_, Result<i16, Error>> {
    Box::pin(async move {
        let describe = |include_fenced_brokers| {
            admin.describe_cluster(DescribeClusterOptions { include_fenced_brokers })
        };
        // Before Kafka 4.0, a cluster lists only its running brokers.
        let cluster = match describe(true).await {
            Err(Error::UnsupportedVersion { .. }) => describe(false).await?,
            cluster => cluster?,
        };
        Ok(requested.min(i16::try_from(cluster.nodes.len()).unwrap_or(i16::MAX).max(1)))
    })
}

async fn add_flush_setting(admin: &Admin, topic: &str) -> Result<(), Error> {
    let entries = describe_configs(admin, topic, &[FLUSH_MESSAGES]).await?;
    let mut own = entries.iter().filter(|entry| entry.source == ConfigSource::DynamicTopic);
    if own.any(|entry| entry.name == FLUSH_MESSAGES) {
        return Ok(());
    }
    let alteration = ConfigAlteration {
        resource: ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() },
        changes: vec![(FLUSH_MESSAGES.to_owned(), AlterConfigOp::Set("1".to_owned()))],
    };
    for (_, outcome) in admin.alter_configs(&[alteration], false).await? {
        outcome?;
    }
    tracing::info!(topic, "set {FLUSH_MESSAGES}=1, so that the topic survives a power failure");
    Ok(())
}

/// Returns true for the errors with which policies and hosted services reject a topic's setting.
fn is_rejected_setting(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::PolicyViolation | ErrorCode::InvalidConfig | ErrorCode::InvalidRequest)
    )
}

fn warn_unsynced(topic: &str, error: &Error) {
    tracing::warn!(
        topic,
        %error,
        "cannot ensure that the topic has {FLUSH_MESSAGES}=1, without which a power failure of all \
         its brokers can lose the latest changes; hint: ottla configs --alter --topic {topic} \
         --add-config {FLUSH_MESSAGES}=1"
    );
}
