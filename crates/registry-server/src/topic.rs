//! The schemas topic, which must be compacted and have a single partition.

use std::collections::BTreeMap;

use ottla_client::admin::{IsolationLevel, NewTopic};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_state_topic::{REPLICAS, Replication, StateTopic};

use crate::config::RegistryConfig;
use crate::error::StartError;

const POLICY: &str = "cleanup.policy";

/// Returns true if the brokers report that the topic does not exist.
pub(crate) async fn is_missing(admin: &Admin, config: &RegistryConfig) -> Result<bool, StartError> {
    let topic = config.topic.as_str();
    let image = admin.cluster().metadata_from_several(&[topic]).await;
    let image = image.map_err(|error| unreachable(config, error))?;
    Ok(image.refused.get(topic) == Some(&ErrorCode::UnknownTopicOrPartition))
}

/// Creates the topic if it does not exist. Rejects an existing topic whose configuration would lose
/// schemas.
pub(crate) async fn prepare(
    admin: &Admin,
    config: &RegistryConfig,
) -> Result<StateTopic, StartError> {
    let topic = &config.topic;
    let servers = config.client.bootstrap_servers.join(",");
    let unreachable = |error| unreachable(config, error);
    let factor = config.replication_factor;
    let replicas =
        ottla_state_topic::cap_replication_factor(admin, factor.unwrap_or(REPLICAS)).await;
    let new = NewTopic {
        name: topic.clone(),
        partitions: Some(1),
        replication_factor: Some(replicas.map_err(unreachable)?),
        configs: BTreeMap::from([(POLICY.to_owned(), "compact".to_owned())]),
        ..NewTopic::default()
    };
    let replication = factor.map_or(Replication::Default, |_| Replication::Requested);
    let created = ottla_state_topic::create_synced(admin, new, replication).await;
    let is_new = created.map_err(unreachable)?;
    let client = config.client.clone();
    let found = StateTopic::find(admin, topic, client, IsolationLevel::ReadCommitted)
        .await
        .map_err(unreachable)?;
    if is_new {
        tracing::info!(topic, "created the topic for schemas");
        return Ok(found);
    }
    let count = found.partitions.len();
    if count > 1 {
        let problem = format!("the topic {topic} has {count} partitions");
        return Err(StartError::new(
            problem,
            "changes cannot be ordered across several partitions",
        )
        .hint("set kafkastore.topic to another topic, or delete this one if it is empty"));
    }
    let configs = ottla_state_topic::configs(admin, topic, &[POLICY]).await.map_err(unreachable)?;
    let policy = configs.get(POLICY).map_or("", String::as_str);
    if policy == "compact" {
        return Ok(found);
    }
    Err(StartError::new(
        format!("the topic {topic} is not compacted"),
        format!("with {POLICY}={policy} it would lose schemas"),
    )
    .hint(format!(
        "ottla configs --bootstrap-server {servers} --alter --entity-type topics --entity-name {topic} \
         --add-config {POLICY}=compact"
    )))
}

fn unreachable(config: &RegistryConfig, error: Error) -> StartError {
    let servers = config.client.bootstrap_servers.join(",");
    StartError::new(format!("cannot create or read the topic {} at {servers}", config.topic), error)
        .hint("check kafkastore.bootstrap.servers, and that a broker runs there")
}

/// Returns the error for a topic whose records cannot be loaded.
pub(crate) fn unreadable(config: &RegistryConfig, detail: impl std::fmt::Display) -> StartError {
    StartError::new(format!("cannot read the topic {}", config.topic), detail)
}
