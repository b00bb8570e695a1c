//! The schemas topic, which must be compacted and have a single partition.

use std::collections::BTreeMap;

use ottla_client::admin::{IsolationLevel, NewTopic};
use ottla_client::{Admin, Error};
use ottla_state_topic::StateTopic;

use crate::config::RegistryConfig;
use crate::error::StartError;

const POLICY: &str = "cleanup.policy";

/// Creates the topic if it does not exist. Rejects an existing topic whose configuration would lose
/// schemas.
pub(crate) async fn prepare(
    admin: &Admin,
    config: &RegistryConfig,
) -> Result<StateTopic, StartError> {
    let topic = &config.topic;
    let servers = config.client.bootstrap_servers.join(",");
    let unreachable = |error: Error| {
        StartError::new(format!("cannot create or read the topic {topic} at {servers}"), error)
            .hint("check kafkastore.bootstrap.servers, and that a broker runs there")
    };
    let replicas =
        ottla_state_topic::cap_replication_factor(admin, config.replication_factor).await;
    let new = NewTopic {
        name: topic.clone(),
        partitions: Some(1),
        replication_factor: Some(replicas.map_err(unreachable)?),
        configs: BTreeMap::from([(POLICY.to_owned(), "compact".to_owned())]),
        ..NewTopic::default()
    };
    let is_new = ottla_state_topic::create(admin, new).await.map_err(unreachable)?;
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
