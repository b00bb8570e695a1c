//! Creates the topics that a connector needs.

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, Error, ErrorCode};

/// MirrorMaker creates most of these topics, so its logger controls the messages.
const LOG_TARGET: &str = "ottla_connectors::mirror::internal_topics";

/// Creates topics. If a replication factor exceeds the number of brokers, the cluster's default is
/// used instead.
pub async fn create(admin: &Admin, topics: Vec<NewTopic>) -> Result<(), Error> {
    let mut retries = Vec::new();
    for (name, outcome) in admin.create_topics(&topics, CreateTopicsOptions::default()).await? {
        match outcome {
            Ok(_) => tracing::info!(target: LOG_TARGET, topic = name, "topic created"),
            Err(error) if error.code == ErrorCode::TopicAlreadyExists => {}
            Err(error) if error.code == ErrorCode::InvalidReplicationFactor => {
                let Some(topic) = topics.iter().find(|topic| topic.name == name) else { continue };
                if topic.replication_factor.is_some() {
                    let factor = topic.replication_factor.unwrap_or_default();
                    tracing::warn!(
                        target: LOG_TARGET,
                        topic = name,
                        "the cluster has fewer than {factor} brokers: the topic gets the cluster's default number of replicas"
                    );
                    retries.push(NewTopic { replication_factor: None, ..topic.clone() });
                } else {
                    tracing::warn!(target: LOG_TARGET, topic = name, %error, "topic not created");
                }
            }
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, topic = name, %error, "topic not created")
            }
        }
    }
    if retries.is_empty() {
        return Ok(());
    }
    Box::pin(create(admin, retries)).await
}
